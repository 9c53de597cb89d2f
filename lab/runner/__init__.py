"""Plans and their execution on nodes."""
