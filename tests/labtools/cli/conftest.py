"""The fixtures of the command line."""

from tests.cli.conftest import experiment, no_cloud, node, only_class  # noqa: F401
