"""The fixture that runs the node scripts on this machine."""

from tests.stages.conftest import scripts  # noqa: F401
