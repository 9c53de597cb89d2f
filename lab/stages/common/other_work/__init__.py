"""Measure how much CPU other programs on this machine use, and wait until that is low enough for a stage."""
