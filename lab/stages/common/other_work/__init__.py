"""Other work on this machine: measure it, and wait until it leaves the CPUs to a stage."""
