"""Records, errors and helpers shared by all packages."""
