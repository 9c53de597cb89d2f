"""Output on a terminal or in a pipe, for the commands and for `lab try`."""
