"""The installer with the repository's node programs, and local nodes."""

import time
from contextlib import contextmanager

import pytest

from lab.kubernetes import Kubernetes
from lab.nodes.contract import NodeOptions
from lab.nodes.local.provider import LocalProvider
from lab.runner.confinement import TIMER_SLACK_FILES
from tests.conftest import ROOT
from tests.helpers.own_core import confine

PATIENCE_S = 900
"""The time limit of a wait on a real node. Beside three other nodes, an oracle's pods took over 300 s to start."""


def wait_for_condition(kubectl, condition, *objects):
    """Run `kubectl wait` in the lab's namespace."""
    flags = (f"--for=condition={condition}", f"--timeout={PATIENCE_S}s")
    kubectl.call("-n", "lab", "wait", *objects, *flags, timeout_s=PATIENCE_S)


@pytest.fixture(scope="session")
def scripts():
    return {path.name: path.read_text() for path in (ROOT / "node-scripts").iterdir() if path.is_file()}


@pytest.fixture(scope="session")
def kubernetes(cache, artifacts, scripts):
    return Kubernetes(cache=cache, artifacts=artifacts, node_scripts=scripts, progress=print)


@pytest.fixture(scope="session")
def node_with(cache, artifacts):
    """Return a context manager that boots a local node with the given files."""
    provider = LocalProvider(cache, artifacts, NodeOptions(), print)

    @contextmanager
    def boot(files):
        files = {**files, **TIMER_SLACK_FILES}
        with (
            provider.node("kubernetes", expires_s=time.time() + 3600, files=files, keep=lambda: False) as node,
            confine(node.machine_pid),
        ):
            yield node

    return boot
