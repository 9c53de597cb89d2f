"""The sources and releases of Argo CD and Flux."""
