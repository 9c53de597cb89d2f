"""The list of changes that `lab diff`, `make experiments` and `lab try` print, under headings that say the effect."""
