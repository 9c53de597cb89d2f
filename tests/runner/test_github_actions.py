"""`lab run --github` in a user's repository."""

import shlex

import yaml

from lab.cli import installed
from lab.cli.main import main


def render(capsys) -> dict:
    capsys.readouterr()
    assert main(["run", "--github", "--versions", "1.37", "--gate-leg", "v1.37.1:PodLevelResources=false"]) == 0
    return yaml.safe_load(capsys.readouterr().out)


def list_commands(workflow: dict) -> list[list[str]]:
    job = workflow["jobs"]["measure"]
    (command,) = [step["run"] for step in job["steps"] if step.get("run", "").startswith("lab run")]
    command = command.partition(" --results")[0]
    return [shlex.split(command.replace("${{ matrix.cell }}", cell))[1:] for cell in job["strategy"]["matrix"]["cell"]]


def test_an_empty_repository_runs_the_bundled_experiment_with_the_installed_commit(tmp_path, monkeypatch, capsys):
    origin = {"url": "https://me:secret@example.org/lab.git", "vcs_info": {"commit_id": "abc"}}
    monkeypatch.setattr(installed, "_read_origin", lambda: origin)
    monkeypatch.chdir(tmp_path)
    workflow = render(capsys)
    assert workflow["env"]["LAB_SOURCE"] == "${{ vars.LAB_SOURCE || 'git+https://example.org/lab.git@abc' }}"
    commands = list_commands(workflow)
    assert ["PodLevelResources=false" in " ".join(argv) for argv in commands] == [False, True]
    assert [main([*argv, "--dry-run"]) for argv in commands] == [0, 0]


def test_paths_are_relative_to_the_repository(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(installed, "_read_origin", lambda: {"url": tmp_path.as_uri()})
    assert main(["new", str(tmp_path / "my pods")]) == 0
    (tmp_path / ".git").mkdir()
    monkeypatch.chdir(tmp_path / "my pods")
    workflow = render(capsys)
    assert list_commands(workflow)[0][:2] == ["run", "my pods"]
    assert str(tmp_path) not in str(workflow)
