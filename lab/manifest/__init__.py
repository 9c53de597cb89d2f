"""The reader of Kubernetes manifests."""
