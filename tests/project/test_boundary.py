"""The main job loads neither the tools nor the stages for workloads. import-linter cannot see an import by name."""

import subprocess
import sys

import pytest

from tests.conftest import ROOT

PROGRAM = """
import sys
from lab.cli.main import main
assert main(sys.argv[1:]) == 0
print(*(name for name in sys.modules if name.startswith(("lab.", "labtools."))), file=sys.stderr)
"""


def list_packages(*arguments):
    command = [sys.executable, "-c", PROGRAM, *arguments]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True)
    return {name.removeprefix("lab.").split(".")[0] for name in result.stderr.splitlines()[-1].split()}


@pytest.mark.matrix
@pytest.mark.parametrize("line", ["plan --provider local --versions v1.34.12,v1.37.1", "summary --check"])
def test_the_main_job_loads_only_the_harness(line):
    packages = list_packages(*line.split())
    assert "stages" in packages
    assert packages.isdisjoint({"labtools", "workload_stages"})


@pytest.mark.exhaustive
def test_an_experiment_with_steps_loads_their_stage():
    assert "workload_stages" in list_packages("summary", "experiments/swap", "--check")
