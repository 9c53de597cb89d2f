"""Ask each of the four tools about the same input."""

import json
import shutil

import pytest

from lab.cli.main import main
from lab.core.model import NodeError
from labtools.check.server_answers import ServerAnswer
from labtools.check.servers import Servers
from labtools.tryout import run
from tests.helpers.captures import ROOT
from tests.labtools.check.fakes import build_exchange


@pytest.fixture
def ask(node, tmp_path, monkeypatch, capfd):
    """Return a function that gives a command's document and the pods for its node. A LimitRange decides a class."""
    pods = []

    def answer(entry):
        qos = "Guaranteed" if entry.scope.limit_ranges else "Burstable"
        return ServerAnswer(status=201, stored={"kind": entry.obj["kind"], "status": {"qosClass": qos}})

    def record(plan, lab, on_kept):
        pods.extend(lab.experiment.pods)
        raise NodeError("no node")

    def ask_command(line):
        main([*line.split(), "--json"])
        return json.loads(capfd.readouterr().out), pods

    monkeypatch.chdir(shutil.copytree(ROOT / "tests/data/check/one-folder", tmp_path / "input"))
    monkeypatch.setenv("LAB_ACCEL", "user-mode")
    monkeypatch.setattr(run, "run_plan", record)
    monkeypatch.setattr(Servers, "find_kubectl", lambda self, cells: "kubectl")
    monkeypatch.setattr(
        Servers,
        "_ask_together",
        lambda self, cells, source: {cell: build_exchange(source, cell, answer) for cell in cells},
    )
    return ask_command
