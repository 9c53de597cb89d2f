"""`lab try` refuses what would leave the isolation of a pod."""

import shutil

import pytest

from lab.cli.main import main
from labtools.check.servers import Servers
from tests.conftest import ROOT
from tests.experiment.isolated_pods import WARNING, write_experiment
from tests.labtools.check.fakes import accept_objects


@pytest.mark.parametrize("line", ["run . --quick --quiet", "plan .", "try manifests/web.yaml --real-images"])
def test_commands_warn_first_and_refuse_before_boot(tmp_path, monkeypatch, capsys, line):
    monkeypatch.setenv("LAB_ACCEL", "user-mode")
    monkeypatch.setenv("LAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.setattr(Servers, "_ask_together", accept_objects)
    monkeypatch.chdir(tmp_path)
    write_experiment(tmp_path, {"hostPID": True}, "[stages.watch]")
    shutil.copy(ROOT / "CLAIM.md", tmp_path)
    assert main([*line.split(), "--versions", "1.37", "--provider", "local"]) == 2
    warning, error, *_ = capsys.readouterr().err.splitlines()
    assert warning.startswith(WARNING)
    assert "remove hostPID" in error
