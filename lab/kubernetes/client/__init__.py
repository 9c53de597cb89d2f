"""The client of the lab's own cluster, and the typed answers of its API server."""
