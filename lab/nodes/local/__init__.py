"""Local nodes under KVM or User-Mode Linux."""
