"""Upstream Kubernetes, the distribution of local nodes."""
