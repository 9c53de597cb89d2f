"""The command lines of the last release's manual are accepted, and older spellings are never ignored."""

import functools
import shlex
from importlib import import_module

import pytest

from lab.cli.main import COMMANDS, main
from lab.core.model import EXIT_OK, EXIT_USAGE
from tests.conftest import ROOT

DOCUMENTED = (ROOT / "tests/released/command_lines.txt").read_text()
GONE = """\
lab verify
lab diff 1.36 1.37 --changed
lab run --versions 1.37 --build
lab run --versions 1.37 --project .
lab run --versions 1.37 --provider qemu
lab scan --sarif deploy
lab summary --html
lab summary --html --json
lab summary --junit --check
"""


@pytest.fixture
def received_args(monkeypatch):
    """Replace every command with a stub. Return the dictionary that receives the parsed arguments."""
    arguments = {}
    entries = []
    for commands in COMMANDS.values():
        entries += commands.values()
    for place, _ in entries:
        module, _, name = place.partition(":")
        command = getattr(import_module(module), name)
        monkeypatch.setattr(f"{module}.{name}", functools.wraps(command)(lambda **kwargs: arguments.update(kwargs)))
    return arguments


@pytest.mark.parametrize("line", DOCUMENTED.splitlines())
def test_documented_command_lines_are_accepted(received_args, capfd, line):
    assert main(shlex.split(line)[1:]) == EXIT_OK, capfd.readouterr().err
    assert received_args or line.endswith(("nodes", "doctor"))


@pytest.mark.parametrize("line", GONE.splitlines())
def test_an_old_spelling_is_an_error(capfd, monkeypatch, tmp_path, line):
    monkeypatch.chdir(tmp_path)
    assert main(shlex.split(line)[1:]) == EXIT_USAGE
    out, err = capfd.readouterr()
    assert (out, err[:6]) == ("", "error:")
    assert not list(tmp_path.iterdir())


def test_arguments_after_the_node_belong_to_the_remote_command(received_args):
    main(["ssh", "ID", "df", "-h"])
    assert received_args["command"] == ["df", "-h"]
