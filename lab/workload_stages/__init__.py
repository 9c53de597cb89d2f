"""The stages for the user's own workloads. The harness loads one only for an experiment that uses it."""
