"""The check that a subcommand refuses more CPUs than user-mode Linux has."""

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_USAGE

PLAN = "plan --versions v1.37.1 --stage class"


@pytest.fixture
def lab(experiment, monkeypatch, capfd):
    def run(line, cpus, engine="user-mode"):
        monkeypatch.setenv("LAB_ACCEL", engine)
        monkeypatch.delenv("LAB_ARTIFACTS", raising=False)
        (experiment.folder / "manifests/cases.toml").write_text(f"[node]\ncpus = {cpus}\n")
        code = main(line.split())
        return code, " ".join("".join(capfd.readouterr()).split())

    return run


def check_user_mode_linux_has_eight_cpus(lab, line, setting):
    code, output = lab(line, 9)
    assert f"{setting}: without KVM a node has 8 CPUs at most, not 9" in output
    assert code == EXIT_USAGE
