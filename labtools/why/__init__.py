"""The computed QoS class and cgroup settings of a pod, for `lab why`."""
