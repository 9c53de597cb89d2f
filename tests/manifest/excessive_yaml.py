"""YAML that exceeds the limits of the reader."""

DEEP = "[" * 5000 + "]" * 5000
CIRCULAR = "a: &a [*a]"
