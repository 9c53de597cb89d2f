"""Work out what an attempt measured, and whether two attempts are comparable.

Each of these modules may import only those listed after it: ``stored``, ``compare``, ``node_setup``,
``eviction_threshold``.
"""
