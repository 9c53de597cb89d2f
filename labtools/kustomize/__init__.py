"""Kustomizations: building them, and what can be said without a build."""
