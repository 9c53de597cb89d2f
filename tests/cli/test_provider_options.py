"""A new provider needs only its module and its entry in the registry."""

import pytest

from tests.cli.extra_provider import check_a_shared_flag_has_the_help_of_each_provider, lab  # noqa: F401


def test_a_field_becomes_a_flag_with_its_type(lab):
    code, output = lab("plan --versions 1.37 --stage class --provider servers --rack 7 --size tall")
    assert code == 0, output
    assert "warning: rack 7, size tall" in output


def test_another_provider_refuses_the_flag(lab):
    code, output = lab("plan --versions 1.37 --provider local --size tall")
    assert code == 2
    assert "--size has no effect with provider local: remove it, or use --provider digitalocean or servers" in output


@pytest.mark.matrix
@pytest.mark.parametrize("subcommand", ["run", "bisect", "doctor"])
def test_a_shared_flag_has_the_help_of_each_provider(lab, subcommand):
    check_a_shared_flag_has_the_help_of_each_provider(lab, subcommand)
