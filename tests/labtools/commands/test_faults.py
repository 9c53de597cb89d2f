"""Internal errors and an installation without Dask."""

import importlib.metadata
import json

import pytest

from lab.cli import installed
from lab.cli.main import main
from lab.core.model import EXIT_USAGE, register_secret


@pytest.fixture
def raises(monkeypatch):
    """Make `lab scan` raise an error."""

    def raising(error):
        def scan():
            raise error

        monkeypatch.setattr("labtools.commands.scan.scan", scan)

    return raising


def test_an_internal_error_has_its_own_exit_code(raises, capfd):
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
            "'node-lab[dask] @ git+https://git.example/lab'",
        ),
        ({"url": "file:///tmp/node_lab.whl", "archive_info": {}}, "'node-lab[dask] @ file:///tmp/node_lab.whl'"),
        (None, "'node-lab[dask]'"),
    ],
    ids=["git", "wheel", "index"],
)
def test_missing_dask_prints_the_install_command(raises, capfd, monkeypatch, origin, requirement):
    class Distribution:
        def read_text(self, name):
            return json.dumps(origin) if origin and name == "direct_url.json" else None

    monkeypatch.setattr(installed, "distribution", lambda name: Distribution())
    raises(ModuleNotFoundError("No module named 'dask'", name="dask"))
    assert main(["scan"]) == EXIT_USAGE
    err = capfd.readouterr().err
    assert f"pipx install --force {requirement}" in err
    assert "make" not in err


def test_an_installation_unknown_to_pip_is_not_an_internal_error(monkeypatch):
    def unknown(name):
        raise importlib.metadata.PackageNotFoundError(name)

    monkeypatch.setattr(installed, "distribution", unknown)
    assert "node-lab[dask]" in installed.format_dask_install_command()


def test_shell_completion(capfd, monkeypatch):
    monkeypatch.setattr("sys.argv", ["lab"])
    for name, value in {"_LAB_COMPLETE": "complete_bash", "COMP_WORDS": "lab plan --vers", "COMP_CWORD": "2"}.items():
        monkeypatch.setenv(name, value)
    assert main(["plan"]) == 0
    assert capfd.readouterr().out.strip() == "--versions"


@pytest.mark.parametrize("args", [["-h"], ["help"], ["scan", "-h"], ["help", "scan"]], ids=" ".join)
def test_common_spellings_of_help_are_accepted(capfd, args):
    assert main(args) == 0
    assert "--help" in capfd.readouterr().out
