"""Work out what an attempt (one stored measurement of a stage) measured, and whether two attempts are comparable.

In this list, a module may import only the modules after it: ``stored``, ``earlier``, ``compare``, ``revisions``,
``node_setup``, ``recorded``.
"""
