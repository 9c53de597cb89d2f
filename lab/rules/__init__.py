"""The resource rules of Kubernetes and the kernel, as pure functions."""
