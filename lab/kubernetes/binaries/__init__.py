"""Resolve versions, and obtain their binaries."""
