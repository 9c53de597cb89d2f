"""What a stage does on its node: start and delete pods, run node scripts, and save raw output."""
