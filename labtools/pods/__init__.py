"""Find the workloads in what the reader yields, and place each in its namespace."""
