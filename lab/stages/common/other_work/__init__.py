"""Measure the CPU usage of other programs on the lab's machine, and wait until it is low enough to run a stage."""
