"""Print the answers of `lab try`."""
