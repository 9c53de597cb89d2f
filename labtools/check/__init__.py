"""`lab check`: have the API servers of several versions judge the objects of an input. Start with `steps.py`."""
