"""Every command that boots local nodes refuses more CPUs than their engine can give."""

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_OK, EXIT_USAGE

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


@pytest.mark.parametrize(
    ("line", "setting"),
    [
        (PLAN, "[node] cpus"),
        ("run --versions v1.37.1 --stage class --quick", "[node] cpus"),
        ("bisect . v1.36.5 v1.37.1 --quick", "[node] cpus"),
    ],
)
def test_user_mode_linux_has_eight_cpus(lab, line, setting):
    code, output = lab(line, 9)
    assert f"{setting}: without KVM a node has 8 CPUs at most, not 9" in output
    assert code == EXIT_USAGE


@pytest.mark.parametrize(
    ("engine", "cpus", "expected"), [("user-mode", 8, EXIT_OK), ("kvm", 12, EXIT_OK), ("kvm", 256, EXIT_USAGE)]
)
def test_each_engine_has_its_own_limit(lab, engine, cpus, expected):
    code, output = lab(PLAN, cpus, engine)
    assert code == expected, output


def test_the_engine_of_this_machine_does_not_limit_remote_workers(lab):
    code, output = lab(f"{PLAN} --dask tcp://127.0.0.1:9", 12)
    assert code == EXIT_OK, output
