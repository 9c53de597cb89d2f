"""Declare the names and units of the values that a stage measures, and lay the values out in tables."""
