"""Write, migrate and read attempts: the stored output of one measurement stage on one Kubernetes version."""
