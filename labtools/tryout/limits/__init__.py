"""The watch of `lab try --real-images`: memory over time, and the search for a limit."""
