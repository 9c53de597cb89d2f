"""What an attempt measured, and whether two attempts are comparable.

Each module imports only later ones: ``stored``, ``earlier``, ``compare``, ``revisions``, ``node_setup``, ``recorded``.
"""
