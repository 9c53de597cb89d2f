"""The fixtures of whole runs."""

from tests.e2e.conftest import load_lab  # noqa: F401
