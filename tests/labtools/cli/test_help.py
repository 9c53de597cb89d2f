"""The help of each tool fits the terminal, and its examples are valid."""

import pytest

from lab.cli.main import COMMANDS
from tests.cli import test_help as harness
from tests.cli.test_help import (
    NAMES,
    read_help,  # noqa: F401
)


@pytest.mark.parametrize(("name", "default"), [("try", "Default: local, even if a DigitalOcean token is set.")])
def test_each_subcommand_names_its_own_default_provider(read_help, name, default):
    harness.test_each_subcommand_names_its_own_default_provider(read_help, name, default)


@pytest.mark.parametrize("name", ["try", "why", "scan"])
def test_the_examples_are_valid_command_lines(read_help, name):
    harness.test_the_examples_are_valid_command_lines(read_help, name)


@pytest.mark.parametrize("name", [name for commands in COMMANDS.values() for name in commands if name not in NAMES])
def test_help_fits_and_fills_its_lines(read_help, name):
    harness.test_help_fits_and_breaks_no_word(read_help, name)
    harness.test_a_paragraph_fills_its_lines(read_help, name)
