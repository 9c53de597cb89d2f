"""Render stored attempts as a summary, HTML report, diff, CSV or JUnit XML."""
