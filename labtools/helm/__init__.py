"""Helm charts: running helm, and reading templates to tell what its output does not show."""
