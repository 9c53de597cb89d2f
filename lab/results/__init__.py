"""Write, migrate and read attempts; :class:`lab.results.store.Attempt` defines one."""
