"""A file or the rest of a list in place of an experiment's folder gets the right command."""

import shlex
from pathlib import Path

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_OK, EXIT_USAGE
from tests.cli.conftest import POD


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
    ("command", "suggestion"),
    [
        ("plan --versions v1.34.12 v1.37.1", "plan --versions v1.34.12,v1.37.1"),
        ("run --versions 1.34 1.36 v1.38.0-rc.0 --quick", "run --versions 1.34,1.36,v1.38.0-rc.0 --quick"),
        ("plan --versions 1.34, 1.37", "plan --versions 1.34,1.37"),
        ("plan --versions 1.34 , 1.36 ,1.37", "plan --versions 1.34,1.36,1.37"),
        ("plan --versions=1.34 1.36,1.37 .", "plan --versions=1.34,1.36,1.37 ."),
        ("plan . --versions 1.36 1.37 --stages class kernel", "plan . --versions 1.36,1.37 --stages class,kernel"),
        ("plan --stage class, quota --versions 1.37", "plan --stage class,quota --versions 1.37"),
        ("plan --path 1.36 1.37", "plan --path 1.36,1.37"),
        ("try web.yaml --versions 1.36 1.37", "try web.yaml --versions 1.36,1.37"),
    ],
)
def test_a_list_without_commas_gets_them(experiment, capfd, command, suggestion):
    assert fail(capfd, command).endswith(f"\n  lab {suggestion}\n")


def test_a_misspelt_folder_after_a_list_is_no_item(experiment, capfd):
    assert "folder questoin does not exist" in fail(capfd, "plan --versions 1.37 questoin")


def test_an_experiment_may_have_the_name_of_a_stage(experiment, node, monkeypatch):
    monkeypatch.chdir(experiment.folder.rename(experiment.folder.with_name("quota")).parent)
    assert main(["plan", "--versions", "1.37", "--stages", "class", "quota"]) == EXIT_OK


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


@pytest.mark.parametrize("file", ["page.html", "claims.xml", "README.md"])
def test_only_a_manifest_is_for_lab_try(experiment, capfd, file):
    Path(file).touch()
    error = fail(capfd, f"summary {file}")
    assert "Name a folder that has a CLAIM.md" in error
    assert "lab try" not in error


def test_an_option_is_no_item_of_a_list(experiment, capfd):
    assert "--quick,1.37" not in fail(capfd, "plan --versions --quick 1.37")
