"""Write and check ``summary.md``."""
