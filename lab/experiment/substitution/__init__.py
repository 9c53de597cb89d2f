"""What the lab changes in a pod so that it can run on a lab node."""
