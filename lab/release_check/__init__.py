"""The check of a release: run every experiment of a clone on it, and list failed claims and changed values."""
