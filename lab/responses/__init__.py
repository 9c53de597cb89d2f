"""Compare all that two clusters returned for the same requests, whether or not a stage declares it as a value."""
