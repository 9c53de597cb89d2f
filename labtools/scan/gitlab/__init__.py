"""Diagnose GitLab Runner configurations, whose job pods exist in no manifest."""
