"""`make experiments`: run every experiment of a clone on some versions, and list failed claims and changed values."""
