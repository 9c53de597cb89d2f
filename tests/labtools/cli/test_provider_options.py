"""`lab try` has the flags of every provider."""

import pytest

from tests.cli.extra_provider import check_a_shared_flag_has_the_help_of_each_provider, lab  # noqa: F401


@pytest.mark.matrix
@pytest.mark.parametrize("subcommand", ["try"])
def test_a_shared_flag_has_the_help_of_each_provider(lab, subcommand):
    check_a_shared_flag_has_the_help_of_each_provider(lab, subcommand)
