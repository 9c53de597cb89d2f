"""The rules of the API server that only the tools apply, as pure functions. :mod:`lab.rules` has the others."""
