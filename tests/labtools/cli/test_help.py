"""The help of each tool fits the terminal, and its examples are valid."""

import pytest

from lab.cli.main import COMMANDS
from tests.cli.help_checks import (
    NAMES,
    check_a_paragraph_fills_its_lines,
    check_each_subcommand_names_its_own_default_provider,
    check_help_fits_and_breaks_no_word,
    check_the_examples_are_valid_command_lines,
    read_help,  # noqa: F401
)


@pytest.mark.parametrize(("name", "default"), [("try", "Default: local, even if a DigitalOcean token is set.")])
def test_each_subcommand_names_its_own_default_provider(read_help, name, default):
    check_each_subcommand_names_its_own_default_provider(read_help, name, default)


@pytest.mark.parametrize("name", ["try", "why", "scan"])
def test_the_examples_are_valid_command_lines(read_help, name):
    check_the_examples_are_valid_command_lines(read_help, name)


@pytest.mark.parametrize("name", [name for commands in COMMANDS.values() for name in commands if name not in NAMES])
def test_help_fits_and_fills_its_lines(read_help, name):
    check_help_fits_and_breaks_no_word(read_help, name)
    check_a_paragraph_fills_its_lines(read_help, name)
