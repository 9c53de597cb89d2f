"""The policies that apply to a stage's pods, and what the API server has said about those pods."""
