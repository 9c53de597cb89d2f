"""Verify a node and its components, and explain their failures."""
