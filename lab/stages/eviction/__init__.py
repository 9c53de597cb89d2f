"""The eviction stages."""
