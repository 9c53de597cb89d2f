"""`make experiments`: run every experiment of a clone on some versions, and list the claims that do not hold."""
