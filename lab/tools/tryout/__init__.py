"""`lab try`: turn the user's workloads into an experiment, run it, and answer from its results."""
