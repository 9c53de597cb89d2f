"""The stage that runs pods with their own images."""
