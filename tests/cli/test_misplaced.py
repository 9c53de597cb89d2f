"""An argument in the wrong place is refused, with what belongs there."""

import shlex
from pathlib import Path

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_OK, EXIT_USAGE
from tests.cli.conftest import POD
from tests.conftest import ROOT


def fail(capfd, command):
    assert main(shlex.split(command)) == EXIT_USAGE
    return capfd.readouterr().err


@pytest.mark.parametrize(
    ("command", "suggestion"),
    [
        ("plan 'my web.yaml' --versions 1.37", "lab try 'my web.yaml' --versions 1.37"),
        ("run 'my web.yaml' --versions 1.36 --versions 1.37", "lab try 'my web.yaml' --versions 1.36,1.37"),
        ("summary 'my web.yaml'", "lab try 'my web.yaml'"),
        ("judge 'my web.yaml'", "lab try 'my web.yaml'"),
        ("bisect 'my web.yaml' v1.36.5 v1.37.1", "lab try 'my web.yaml'"),
        ("diff 1.36 1.37 --experiment 'my web.yaml'", "lab try 'my web.yaml'"),
        ("export all.csv --experiment 'my web.yaml'", "lab try 'my web.yaml'"),
    ],
)
def test_a_manifest_is_for_lab_try(experiment, capfd, command, suggestion):
    Path("my web.yaml").write_text(POD)
    assert fail(capfd, command).endswith(f"\n  {suggestion}\n")


@pytest.mark.parametrize("file", ["CLAIM.md", "manifests/pods.yaml"])
def test_a_file_of_an_experiment_gets_its_folder(experiment, capfd, file):
    assert fail(capfd, f"summary {experiment.folder / file}").endswith(f"instead: {experiment.folder}\n")


@pytest.mark.parametrize(
    ("directory", "file", "folder"),
    [
        ("manifests", "pods.yaml", ".."),
        (".", "manifests/more/web.yaml", "."),
        (".", "results/upstream-v1.37.1/class/0001/stamp.json", "."),
    ],
)
def test_the_folder_is_found_from_any_depth(experiment, capfd, monkeypatch, directory, file, folder):
    monkeypatch.chdir(experiment.folder / directory)
    Path(file).parent.mkdir(parents=True, exist_ok=True)
    Path(file).touch()
    assert fail(capfd, f"summary {file}").endswith(f"instead: {folder}\n")


@pytest.mark.parametrize("file", ["notes.txt", "README.md"])
def test_only_a_manifest_is_for_lab_try(experiment, capfd, file):
    Path(file).touch()
    error = fail(capfd, f"summary {file}")
    assert "Name a folder that has a CLAIM.md" in error
    assert "lab try" not in error


@pytest.mark.exhaustive
def test_an_export_says_that_a_spreadsheet_gets_csv(tmp_path, capfd):
    assert main(["export", str(tmp_path / "all.xlsx"), "--experiment", str(ROOT / "experiments/resize")]) == EXIT_OK
    assert "gets CSV, whatever its name says" in " ".join(capfd.readouterr().err.split())


@pytest.mark.parametrize("arguments", ["--versions 1.34 1.37", "v1.37.1", "--versions 1.37 --stage kernel numbers"])
def test_a_value_without_its_option_is_told_where_it_belongs(experiment, capfd, arguments):
    errors = " ".join(fail(capfd, f"plan {arguments}").split())
    assert f"folder {arguments.split()[-1]} does not exist" in errors
    assert "as in --versions 1.36,1.37" in errors


@pytest.mark.parametrize("flag", ["--versions", "--results"])
def test_an_option_is_no_value(experiment, capfd, flag):
    assert f"{flag} needs a value, but --quick follows it" in fail(capfd, f"plan {flag} --quick")


def test_an_export_needs_a_file(experiment, capfd, monkeypatch):
    monkeypatch.chdir(experiment.folder)
    assert fail(capfd, "export manifests").endswith("name the file to write, such as manifests/results.csv\n")
