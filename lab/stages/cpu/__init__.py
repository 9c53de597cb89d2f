"""The CPU contention stage."""
