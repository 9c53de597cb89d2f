"""The kubelet's configuration, and its view of the node's memory."""
