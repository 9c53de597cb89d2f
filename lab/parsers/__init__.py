"""Parsers of the raw output of nodes and API servers."""
