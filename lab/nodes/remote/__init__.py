"""SSH to droplets and SSH hosts, whose connection can be lost at any moment."""
