"""Stored attempts: writing, migrating and reading them."""
