"""A file, a version, a workload or the rest of a list in place of a path gets the right command."""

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
    ],
)
def test_a_list_without_commas_gets_them(experiment, capfd, command, suggestion):
    assert fail(capfd, command).endswith(f"\n  lab {suggestion}\n")


@pytest.mark.parametrize(
    ("arguments", "suggestion"),
    [
        ("quota", "--stage quota"),
        (". class,quota cpu", ". --stage class,quota,cpu"),
        ("quota --quick --stages class", "--quick --stage class,quota"),
        ("--stage kernel numbers", "--stage kernel"),
        ("kernel numbers", "--stage kernel"),
        ("--stage=CPU contention --quick", "--quick --stage cpu"),
        ("--stage eviction priority", "--stage eviction-priority"),
    ],
)
def test_a_stage_in_place_of_a_folder_gets_its_option(experiment, capfd, arguments, suggestion):
    errors = fail(capfd, f"plan --versions 1.37 {arguments}")
    assert errors.endswith(f"\n  lab plan --versions 1.37 {suggestion}\n")


def test_words_that_name_no_stage_get_the_names(experiment, capfd):
    assert "eviction-priority" in fail(capfd, "plan --versions 1.37 --stage memory pressure")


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


@pytest.mark.parametrize("file", ["notes.txt", "README.md"])
def test_only_a_manifest_is_for_lab_try(experiment, capfd, file):
    Path(file).touch()
    error = fail(capfd, f"summary {file}")
    assert "Name a folder that has a CLAIM.md" in error
    assert "lab try" not in error


def test_an_option_is_no_item_of_a_list(experiment, capfd):
    assert "--quick,1.37" not in fail(capfd, "plan --versions --quick 1.37")


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("command", "suggestion"),
    [
        ("plan v1.37.1", "lab plan --versions v1.37.1"),
        ("run v1.34.12,v1.37.1+k3s1 --stage class", "lab run --stage class --versions v1.34.12,v1.37.1+k3s1"),
        ("run . 1.36, 1.37 --quick", "lab run . --quick --versions 1.36,1.37"),
        ("run 1.37 --versions 1.36", "lab run --versions 1.37,1.36"),
        ("summary 1.37 --check", "lab summary --check"),
        ("judge 1.36,1.37", "lab judge"),
        ("bisect v1.35.4 v1.35.12 --claim a", "lab bisect . v1.35.4 v1.35.12 --claim a"),
        ("summary report.html", "lab summary --html report.html"),
        ("summary . 'my report.HTML' --results r", "lab summary . --results r --html 'my report.HTML'"),
        ("summary junit.xml", "lab summary --junit junit.xml"),
        ("run junit.xml --versions 1.37", "lab run --versions 1.37 --junit junit.xml"),
        ("run . report.html --versions 1.37 --results r", "lab summary . --results r --html report.html"),
        ("judge . all.csv --results=r", "lab export all.csv --experiment . --results=r"),
        ("summary report.json", "lab summary --json > report.json"),
        ("summary report.md", "lab summary"),
    ],
)
def test_a_version_a_report_or_a_workload_gets_its_command(experiment, capfd, monkeypatch, command, suggestion):
    monkeypatch.chdir(experiment.folder)
    assert f"\n  {suggestion}\n" in fail(capfd, command)


def test_a_report_that_was_written_before_gets_its_option_too(experiment, capfd):
    Path("report.html").touch()
    assert fail(capfd, "summary report.html").endswith("lab summary --html report.html\n")


@pytest.mark.parametrize("name", ["1.37", "report.html"])
def test_an_experiment_may_have_the_name_of_a_version_or_a_report(experiment, node, monkeypatch, name):
    monkeypatch.chdir(experiment.folder.rename(experiment.folder.with_name(name)).parent)
    assert main(["plan", name, "--versions", "1.36"]) == EXIT_OK


@pytest.mark.parametrize(
    ("command", "advice"),
    [
        ("diff 1.36 1.37 ../experiment", "lab diff 1.36 1.37 --experiment ../experiment"),
        ("diff 1.36..1.37", "lab diff 1.36 1.37"),
        ("diff v1.37.1...v1.38.0-rc.0 --json", "lab diff v1.37.1 v1.38.0-rc.0 --json"),
        ("export ../experiment", "lab export results.csv --experiment ../experiment"),
        ("export all.csv ../experiment", "lab export all.csv --experiment ../experiment"),
        ("export manifests", "name the file to write, such as manifests/results.csv"),
        ("experiments", "run `make experiments VERSIONS=v1.37.1`"),
        ("plan \N{EM DASH}versions 1.37", "lab plan --versions 1.37"),
    ],
)
def test_a_common_mistake_gets_its_cause(experiment, capfd, monkeypatch, command, advice):
    monkeypatch.chdir(experiment.folder.rename(experiment.folder.with_name("experiment")))
    assert fail(capfd, command).endswith(f"{advice}\n")


@pytest.mark.exhaustive
def test_an_export_says_that_a_spreadsheet_gets_csv(tmp_path, capfd):
    assert main(["export", str(tmp_path / "all.xlsx"), "--experiment", str(ROOT / "experiments/resize")]) == EXIT_OK
    assert "gets CSV, whatever its name says" in " ".join(capfd.readouterr().err.split())
