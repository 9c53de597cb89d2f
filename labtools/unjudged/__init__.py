"""The input that a command has not judged: its record, what --exclude leaves out, and how both are listed."""
