"""Container images: references, the cache on this machine, and the import on a node."""
