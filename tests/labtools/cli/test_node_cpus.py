"""`lab try` refuses more CPUs than the engine can give."""

import pytest

from tests.cli.cpu_limit import check_user_mode_linux_has_eight_cpus, lab  # noqa: F401


@pytest.mark.parametrize(("line", "setting"), [("try manifests/pods.yaml --node-cpus 9", "--node-cpus")])
def test_user_mode_linux_has_eight_cpus(lab, line, setting):
    check_user_mode_linux_has_eight_cpus(lab, line, setting)
