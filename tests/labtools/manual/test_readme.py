"""The commands of the README show the finding."""

import pytest

from lab.cli.main import main
from tests.helpers.captures import ROOT
from tests.project.readme import list_readme_commands


@pytest.mark.parametrize(("subcommand", "code"), [("scan", 1), ("why", 0)])
def test_the_commands_of_the_readme_show_the_finding(subcommand, code, monkeypatch, capfd):
    monkeypatch.chdir(ROOT)
    commands = [command for command in list_readme_commands() if command[0] == subcommand]
    assert commands
    for command in commands:
        assert main(command) == code
        assert "BestEffort" in capfd.readouterr().out
