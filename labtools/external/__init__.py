"""Run helm and kubectl, and make their errors fit to print."""
