"""The LimitRanges, quotas and other policies for a stage's pods, and the API server's responses to those pods."""
