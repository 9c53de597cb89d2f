"""Like the commands' tests, these do not see the user's token and cache."""

from tests.cli.conftest import no_cloud

__all__ = ["no_cloud"]
