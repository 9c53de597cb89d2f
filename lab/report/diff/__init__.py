"""`lab diff`: two sides, what differs between them, and its text."""
