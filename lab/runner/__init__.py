"""Validate the plan of a run (the Kubernetes versions and stages to measure), and execute it on throw-away nodes."""
