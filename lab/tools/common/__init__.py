"""What the readers of all kinds of input share: signs of pods, exclusions, and running helm and kubectl."""
