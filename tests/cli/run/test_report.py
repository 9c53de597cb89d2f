"""The closing lines of `lab run`: about this run alone, and with the cause of what is unknown."""

import json
import os
import shlex
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.cli.main import main
from lab.cli.run.report import FULL_RUN_VERSIONS
from lab.core.model import EXIT_NODE, EXIT_OK, EXIT_UNKNOWN, NodeError
from lab.stages import by_name
from tests.cli.class_runs import fail_to_install
from tests.cli.conftest import CLAIM
from tests.conftest import ROOT

RUN = ["run", "--versions", "v1.37.1", "--stages", "class"]


def test_a_run_that_measured_nothing_does_not_point_to_earlier_results(experiment, node, capfd):
    assert main(RUN) == EXIT_OK
    assert "summary.md" in capfd.readouterr().out
    fail_to_install(node, "v1.37.1")
    assert main(RUN) == EXIT_NODE
    out = capfd.readouterr().out
    assert "Nothing was measured" in out
    assert "summary" not in out.lower()
    assert "--missing" not in out


def test_reused_and_missing_results_are_named(experiment, node, capfd):
    assert main(RUN) == EXIT_OK
    fail_to_install(node, "v1.37.2")
    capfd.readouterr()
    assert main([*RUN, "--versions", "v1.37.2", "--missing"]) == EXIT_NODE
    out = capfd.readouterr().out
    assert "Not measured on v1.37.2: class." in out
    assert "reused 1 result of earlier runs" in out


@pytest.mark.matrix
@pytest.mark.parametrize("flags", [[], ["--quiet"], ["--json"]], ids=str)
def test_a_failure_prints_its_cause_and_ends_with_the_folder_of_logs(experiment, node, capfd, tmp_path, flags):
    fail_to_install(node, "v1.37.1")
    assert main([*RUN, *flags]) == EXIT_NODE
    err = capfd.readouterr().err
    (folder,) = (tmp_path / "cache" / "logs").iterdir()
    assert "error: v1.37.1: kubelet exited: its own error" in err
    assert err.endswith(f" {folder}\n")


def test_an_unknown_verdict_comes_with_the_messages_of_kubernetes(experiment, node, capfd):
    event = {"type": "Warning", "involvedObject": {"name": "emp-burstable"}, "message": "executable file not found"}
    node.texts["events.json"] = json.dumps({"items": [event, event, {**event, "type": "Normal", "message": "Pulled"}]})
    assert main([*RUN, "--quick"]) == EXIT_OK
    assert "executable" not in capfd.readouterr().out
    del node.texts["cgroups.jsonl"]
    assert main([*RUN, "--quick"]) == EXIT_UNKNOWN
    out = capfd.readouterr().out
    assert out.count("emp-burstable: executable file not found") == 1
    assert "Pulled" not in out


def test_the_cause_of_a_failed_stage_is_printed_once_for_all_its_claims(experiment, node, capfd):
    experiment.write(CLAIM + CLAIM.replace("is-burstable", "is-still-burstable"))
    del node.texts["cgroups.jsonl"]
    assert main([*RUN, "--quick"]) == EXIT_UNKNOWN
    out = capfd.readouterr().out
    assert out.count("cgroups.jsonl was not collected") == out.count("the same cause as above") == 1


def test_a_quick_run_prints_the_notes_of_its_stages(experiment, node, capfd, monkeypatch):
    admissions = {"web": SimpleNamespace(remarks=["a note of the stage"], substitutions=[])}
    monkeypatch.setattr("lab.report.summary.remarks.read_admissions", lambda raw: admissions)
    assert main([*RUN, "--quick"]) == EXIT_OK
    assert "- web: a note of the stage" in capfd.readouterr().out


@pytest.mark.matrix
@pytest.mark.parametrize("flags", [[], ["--json"]], ids=str)
def test_a_run_of_the_article_says_what_it_reproduced(experiment, node, capfd, tmp_path, flags):
    assert main([*RUN, str(ROOT), "--results", str(tmp_path / "results"), *flags]) == EXIT_OK
    out, err = capfd.readouterr()
    text = " ".join((err if flags else out).split())
    assert "with the fix were reproduced: class on v1.37.1. No version with the bug was measured" in text


def test_a_quick_run_of_the_article_ends_with_the_full_run_of_the_readme(experiment, node, capfd, tmp_path):
    location = [str(ROOT), "--results", str(tmp_path / "results")]
    assert main([*RUN, *location, "--quick"]) == EXIT_OK
    out = capfd.readouterr().out
    command = shlex.split(out.splitlines()[-1])
    assert out.count("Next:") == 1
    assert command == ["lab", "run", *location, "--versions", FULL_RUN_VERSIONS, "--provider", "local"]
    assert f"lab run --versions {FULL_RUN_VERSIONS}" in (ROOT / "README.md").read_text()


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("on_path", "program"), [(".venv/bin", "lab"), ("pipx", ".venv/bin/lab"), ("", ".venv/bin/lab")]
)
@pytest.mark.usefixtures("only_class")
def test_the_next_step_starts_the_same_installation(experiment, node, capfd, monkeypatch, on_path, program):
    for folder in (Path(".venv/bin"), Path("pipx")):
        folder.mkdir(parents=True)
        (folder / "lab").touch(mode=0o755)
    monkeypatch.setattr("sys.argv", [".venv/bin/lab"])
    monkeypatch.setenv("PATH", str(Path(on_path).resolve()), prepend=os.pathsep)

    assert main([*RUN, "--results", "my results"]) == EXIT_OK

    command = shlex.split(capfd.readouterr().out.splitlines()[-1])
    assert command == [program, "summary", "--results", "my results", "--html", "report.html"]
    assert main(command[1:]) == EXIT_OK


@pytest.mark.usefixtures("only_class")
def test_the_next_step_leaves_out_the_default_results_folder(experiment, node, capfd):
    assert main([*RUN, "--results", "results"]) == EXIT_OK
    assert capfd.readouterr().out.endswith("  lab summary --html report.html\n")


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        (["--reps", "2", "--results", "my results"], ["--missing", "--results", "my results", "--reps", "2"]),
        (["--quick", "--quiet"], ["--quick", "--quiet"]),
    ],
)
def test_an_unknown_verdict_ends_with_the_command_that_measures_it(experiment, node, capfd, flags, expected):
    cgroups = node.texts.pop("cgroups.jsonl")
    assert main([*RUN, *flags]) == EXIT_UNKNOWN
    out = capfd.readouterr().out

    command = shlex.split(out.splitlines()[-1])
    assert command == ["lab", *RUN, *expected, "--provider", "local"]
    node.texts["cgroups.jsonl"] = cgroups
    assert main(command[1:]) == EXIT_OK


def test_the_command_measures_only_the_cell_that_failed(experiment, node, capfd):
    fail_to_install(node, "v1.37.2")
    main([*RUN, "--versions", "v1.37.2"])
    assert capfd.readouterr().out.endswith(" --versions v1.37.2 --stages class --missing --provider local\n")


@pytest.mark.usefixtures("only_class")
def test_the_summary_names_the_command_that_measures_an_unknown_verdict(experiment, node):
    del node.texts["cgroups.jsonl"]
    main(RUN)
    assert (
        "`lab run --versions v1.37.1 --stages class --missing --provider local`"
        in Path("results/summary.md").read_text()
    )


@pytest.mark.usefixtures("only_class")
def test_a_pod_that_cannot_start_gets_its_cause_once_and_no_advice_to_repeat(experiment, node, capfd, monkeypatch):
    def collect(context):
        context.unstartable.add("emp-burstable")
        raise NodeError("pod emp-burstable: cannot be scheduled")

    monkeypatch.setitem(by_name.loaded, "class", replace(by_name["class"], collect=collect))
    assert main(RUN) == EXIT_UNKNOWN
    output = "".join(capfd.readouterr())
    assert output.count("cannot be scheduled") == 1
    assert "lab run" not in output + Path("results/summary.md").read_text()


def test_a_key_that_the_stage_ignores_is_named_beside_the_answer(experiment, node, capfd):
    Path("manifests/cases.toml").write_text("cases.emp-burstable.static = true")
    assert main(RUN) == EXIT_OK
    for text in (*capfd.readouterr(), Path("results/summary.md").read_text()):
        assert "cases.emp-burstable.static has no effect in the class stage" in text
