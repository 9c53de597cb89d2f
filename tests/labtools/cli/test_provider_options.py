"""`lab try` has the flags of every provider."""

import pytest

from tests.cli import test_provider_options as harness
from tests.cli.test_provider_options import lab  # noqa: F401


@pytest.mark.matrix
@pytest.mark.parametrize("subcommand", ["try"])
def test_a_shared_flag_has_the_help_of_each_provider(lab, subcommand):
    harness.test_a_shared_flag_has_the_help_of_each_provider(lab, subcommand)
