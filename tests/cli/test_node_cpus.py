"""Every command that boots local nodes refuses more CPUs than their engine can give."""

import pytest

from lab.core.model import EXIT_OK, EXIT_USAGE
from tests.cli.cpu_limit import PLAN, check_user_mode_linux_has_eight_cpus, lab  # noqa: F401


@pytest.mark.parametrize(
    ("line", "setting"),
    [
        (PLAN, "[node] cpus"),
        ("run --versions v1.37.1 --stage class --quick", "[node] cpus"),
        ("bisect . v1.36.5 v1.37.1 --quick", "[node] cpus"),
    ],
)
def test_user_mode_linux_has_eight_cpus(lab, line, setting):
    check_user_mode_linux_has_eight_cpus(lab, line, setting)


@pytest.mark.parametrize(
    ("engine", "cpus", "expected"), [("user-mode", 8, EXIT_OK), ("kvm", 12, EXIT_OK), ("kvm", 256, EXIT_USAGE)]
)
def test_each_engine_has_its_own_limit(lab, engine, cpus, expected):
    code, output = lab(PLAN, cpus, engine)
    assert code == expected, output


def test_the_engine_of_this_machine_does_not_limit_remote_workers(lab):
    code, output = lab(f"{PLAN} --dask tcp://127.0.0.1:9", 12)
    assert code == EXIT_OK, output
