"""An experiment: a folder with ``CLAIM.md``, ``manifests/`` and ``results/``."""
