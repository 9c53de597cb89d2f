"""The values over time that ``sample = true`` adds to the steps stage, from the node to their chart."""
