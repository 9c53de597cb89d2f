"""The help of every subcommand in an 80-column terminal."""

import re

import pytest

from lab.cli.main import format_description
from tests.cli.help_checks import (
    NAMES,
    check_a_paragraph_fills_its_lines,
    check_each_subcommand_names_its_own_default_provider,
    check_help_fits_and_breaks_no_word,
    check_the_examples_are_valid_command_lines,
    read_help,  # noqa: F401
)


@pytest.mark.parametrize("name", NAMES)
def test_help_fits_and_breaks_no_word(read_help, name):
    check_help_fits_and_breaks_no_word(read_help, name)


@pytest.mark.parametrize("name", ["--help", "run"])
def test_a_flag_is_shown_without_a_value(read_help, name):
    text = read_help(name)
    assert "--help" in text
    assert not re.search(r"<bool>|--\S+ +<list", text)


@pytest.mark.parametrize("name", NAMES)
def test_a_paragraph_fills_its_lines(read_help, name):
    check_a_paragraph_fills_its_lines(read_help, name)


def test_only_the_lines_of_a_paragraph_are_joined():
    docstring = "Title.\n\n    One\n    two.\n\n    Exit code:\n      0  good\n      1  bad\n    "
    assert format_description(docstring).rstrip() == "Title.\n\nOne two.\n\nExit code:\n0  good\n1  bad"


@pytest.mark.parametrize("name", ["run", "plan"])
def test_the_common_options_come_first(read_help, name):
    options = re.findall(r"^│ (--[a-z-]+)", read_help(name), flags=re.MULTILINE)
    assert options[:5] == ["--versions", "--stages", "--quick", "--missing", "--results"]
    assert options[-2:] == ["--dask", "--github"]


@pytest.mark.parametrize(
    ("name", "default"), [("run", "Default: digitalocean if a DigitalOcean token is set, otherwise local.")]
)
def test_each_subcommand_names_its_own_default_provider(read_help, name, default):
    check_each_subcommand_names_its_own_default_provider(read_help, name, default)


@pytest.mark.parametrize("name", ["run", "summary"])
def test_the_examples_are_valid_command_lines(read_help, name):
    check_the_examples_are_valid_command_lines(read_help, name)
