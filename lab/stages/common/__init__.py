"""What the stages share: their interface, their context, and the creation of pods."""
