"""Checks of a subcommand's help in an 80-column terminal."""

import re
import shlex
from itertools import pairwise
from typing import Literal, get_args, get_origin

import pytest
import typer

from lab.cli.main import COMMANDS, build_app, main
from lab.core.model import EXIT_OK

WIDTH = 80
NAMES = [name for commands in COMMANDS.values() for name, (target, _) in commands.items() if target.startswith("lab.")]


@pytest.fixture
def read_help(capfd, monkeypatch):
    monkeypatch.setenv("COLUMNS", str(WIDTH))
    monkeypatch.setattr("typer.rich_utils.MAX_WIDTH", WIDTH)

    def read(name):
        assert main([name, "--help"]) == EXIT_OK
        return re.sub(r"\x1b\[[\d;]*m", "", capfd.readouterr().out)

    return read


def check_help_fits_and_breaks_no_word(read_help, name):
    text = read_help(name)
    assert max(len(line) for line in text.splitlines()) <= WIDTH
    command = typer.main.get_command(build_app(name)).commands[name]
    for parameter in command.params:
        if getattr(parameter, "hidden", False):
            continue
        annotation = parameter.type_descriptor.annotation
        choices = get_args(annotation) if get_origin(annotation) is Literal else ()
        words = (parameter.help or "").split()
        for word in [*choices, *words]:
            assert word in text


def check_a_paragraph_fills_its_lines(read_help, name):
    description, _, _ = read_help(name).partition("╭")
    lines = [line.rstrip() for line in description.splitlines()]
    for line, following in pairwise(lines):
        is_list_item = re.match(r" +\d  |  | lab ", following) or line.endswith(":")
        if line and following and not is_list_item:
            assert len(f"{line} {following.split()[0]}") >= WIDTH - 1


def check_each_subcommand_names_its_own_default_provider(read_help, name, default):
    words = read_help(name).replace("│", " ").split()
    assert default in " ".join(words)


def check_the_examples_are_valid_command_lines(read_help, name):
    examples = re.findall(rf"^ lab {name}\b(.*)", read_help(name), flags=re.MULTILINE)
    assert len(examples) >= 2
    command = typer.main.get_command(build_app(name)).commands[name]
    for example in examples:
        context = command.make_context(name, shlex.split(example))
        assert not context.args
