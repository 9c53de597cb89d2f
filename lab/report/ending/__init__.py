"""What the terminal shows when a stage or a command ends."""
