"""`lab try`: check the user's objects, and run their pods on real nodes. Start with `steps.py`."""
