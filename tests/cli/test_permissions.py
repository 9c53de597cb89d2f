"""What lies in a folder that the user may not enter is an error, and never taken for absent."""

import os
import subprocess
import sys

from lab.cli.main import main
from tests.conftest import ROOT

WITHOUT_OVERRIDE = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []


def run_with_closed(folder, *arguments):
    """Run the lab while a folder can be listed but not entered, as after `chmod -R 644`."""
    folder.chmod(0o644)
    try:
        command = [*WITHOUT_OVERRIDE, sys.executable, "-m", "lab", *arguments]
        env = os.environ | {"PYTHONPATH": str(ROOT)}
        return subprocess.run(command, env=env, capture_output=True, text=True, timeout=300)
    finally:
        folder.chmod(0o755)


def test_a_closed_attempt_is_not_taken_for_a_deleted_one(experiment, only_class, node):
    assert main(["run", "--versions", "v1.37.1"]) == 0
    [attempt] = experiment.folder.glob("results/*/class/0001*")

    result = run_with_closed(attempt, "summary")

    assert result.returncode != 0
    assert "Permission denied" in result.stderr
    assert attempt.name in result.stderr


def test_a_plan_does_not_leave_out_the_manifests_of_a_closed_folder(experiment):
    folder = experiment.folder / "manifests/more"
    folder.mkdir()
    (folder / "namespace.yaml").write_text("{apiVersion: v1, kind: Namespace, metadata: {name: shop}}")

    result = run_with_closed(folder, "plan", "--versions", "v1.37.1")

    assert result.returncode != 0
    assert "Permission denied" in result.stderr
    assert "namespace.yaml" in result.stderr


def test_a_closed_folder_of_manifests_is_invalid_input(experiment):
    result = run_with_closed(experiment.folder / "manifests", "plan", "--versions", "v1.37.1")

    assert result.returncode == 2
    assert "manifests: cannot be read: Permission denied" in " ".join(result.stderr.split())
