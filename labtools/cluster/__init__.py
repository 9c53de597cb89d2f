"""Read-only access to the user's cluster, for ``--live`` and `lab cure`."""
