"""Declare the values of a stage, and lay them out in tables."""
