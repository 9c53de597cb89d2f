"""What the reports make of the samples of steps: their chart, and their rows in `lab export`."""
