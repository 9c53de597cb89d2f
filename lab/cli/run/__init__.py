"""`lab run` and `lab plan`: from the flags to the ending."""
