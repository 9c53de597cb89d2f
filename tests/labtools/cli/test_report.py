"""`lab try` ends a failed run as `lab run` does."""

from lab.cli.main import main
from lab.core.model import EXIT_NODE
from tests.cli.class_runs import fail_to_install


def test_lab_try_ends_with_the_folder_of_logs_too(experiment, node, capfd):
    fail_to_install(node, "v1.37.1")
    assert main(["try", "manifests/pods.yaml", "--versions", "v1.37.1"]) == EXIT_NODE
    assert "bug report" in capfd.readouterr().err.splitlines()[-1]
