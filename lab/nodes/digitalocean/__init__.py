"""DigitalOcean droplets."""
