"""How the program ends when something is wrong with itself, or with how it was installed."""

from __future__ import annotations

import importlib.metadata
import json

import pytest

from lab.cli import installed
from lab.cli.main import main
from lab.core.model import EXIT_NODE, EXIT_USAGE, register_secret


@pytest.fixture
def raises(monkeypatch):
    """Make `lab scan` raise an error."""

    def raising(error):
        def scan():
            raise error

        monkeypatch.setattr("lab.cli.scan.scan", scan)

    return raising


def test_a_fault_of_the_lab_has_an_exit_code_of_its_own(raises, capfd):
    register_secret("dop_v1_of_a_test")
    raises(ZeroDivisionError("with dop_v1_of_a_test"))
    assert main(["scan"]) == 70
    err = capfd.readouterr().err
    assert "ZeroDivisionError" in err
    assert "report" in err.splitlines()[-1]
    assert "dop_v1" not in err


@pytest.mark.parametrize(
    ("origin", "requirement"),
    [
        (
            {"url": "https://git.example/lab", "vcs_info": {"vcs": "git"}},
            "'node-lab[run] @ git+https://git.example/lab'",
        ),
        ({"url": "file:///tmp/node_lab.whl", "archive_info": {}}, "'node-lab[run] @ file:///tmp/node_lab.whl'"),
        (None, "'node-lab[run]'"),
    ],
    ids=["git", "wheel", "index"],
)
def test_after_a_plain_install_the_rest_is_one_line_to_paste(raises, capfd, monkeypatch, origin, requirement):
    class Distribution:
        def read_text(self, name):
            return json.dumps(origin) if origin and name == "direct_url.json" else None

    monkeypatch.setattr(installed, "distribution", lambda name: Distribution())
    raises(ModuleNotFoundError("No module named 'paramiko'", name="paramiko"))
    assert main(["scan"]) == EXIT_USAGE
    err = capfd.readouterr().err
    assert f"pipx install --force {requirement}" in err
    assert "make" not in err


def test_an_installation_that_pip_does_not_know_is_no_fault(monkeypatch):
    def unknown(name):
        raise importlib.metadata.PackageNotFoundError(name)

    monkeypatch.setattr(installed, "distribution", unknown)
    assert "node-lab[run]" in installed.format_install_command()


def test_a_shell_can_ask_how_a_word_goes_on(capfd, monkeypatch):
    monkeypatch.setattr("sys.argv", ["lab"])
    for name, value in {"_LAB_COMPLETE": "complete_bash", "COMP_WORDS": "lab plan --vers", "COMP_CWORD": "2"}.items():
        monkeypatch.setenv(name, value)
    assert main(["plan"]) == 0
    assert capfd.readouterr().out.strip() == "--versions"


@pytest.mark.parametrize("args", [["-h"], ["help"], ["scan", "-h"], ["help", "scan"]], ids=" ".join)
def test_help_is_what_people_type_for_it(capfd, args):
    assert main(args) == 0
    assert "--help" in capfd.readouterr().out


def test_doctor_says_when_the_part_that_measures_is_missing(capfd, monkeypatch):
    monkeypatch.setattr(installed, "find_spec", lambda name: None)
    assert main(["doctor", "--json"]) == EXIT_NODE
    line = next(line for line in json.loads(capfd.readouterr().out) if line["what"] == "lab")
    assert "node-lab[run]" in line["fix"]
