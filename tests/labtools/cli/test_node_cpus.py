"""`lab try` refuses more CPUs than the engine can give."""

import pytest

from tests.cli import test_node_cpus as harness
from tests.cli.test_node_cpus import (
    lab,  # noqa: F401
)


@pytest.mark.parametrize(("line", "setting"), [("try manifests/pods.yaml --node-cpus 9", "--node-cpus")])
def test_user_mode_linux_has_eight_cpus(lab, line, setting):
    harness.test_user_mode_linux_has_eight_cpus(lab, line, setting)
