"""Recognize typing mistakes, and say what was meant."""
