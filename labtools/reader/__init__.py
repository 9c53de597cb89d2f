"""The one reader of `lab check`, `lab try`, `lab why` and `lab scan`. Start with :func:`.stream.read_parts`."""
