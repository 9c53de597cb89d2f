"""A pod that needs nearly every substitution."""

from pathlib import Path

AWKWARD = Path(__file__).with_name("awkward.yaml")
