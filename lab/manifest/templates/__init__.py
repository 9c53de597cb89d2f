"""Read the templates of a Helm chart without rendering them, to tell what the rendered output does not show."""
