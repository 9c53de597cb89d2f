"""A check ends with its servers, and they end with it."""

import os
import subprocess
import sys

import psutil
import pytest

from lab.nodes.host import Deadline, wait_until
from tests.conftest import NEWEST, require_version
from tests.labtools.check.samples import join, write_object

pytestmark = pytest.mark.exhaustive


@pytest.fixture
def running(cache, artifacts, tmp_path):
    """A check that is sending objects, and its servers by name. Its cache shares only the programs."""
    require_version(NEWEST)
    (tmp_path / "a.yaml").write_text(join(*(write_object("ConfigMap", f"c{number}") for number in range(5000))))
    (cache / "programs").mkdir(exist_ok=True)
    (tmp_path / "programs").symlink_to(cache / "programs")
    command = [sys.executable, "-m", "lab", "check", tmp_path / "a.yaml", f"--versions={NEWEST}"]
    with psutil.Popen(
        command, env=os.environ | {"LAB_CACHE": str(tmp_path)}, stderr=subprocess.PIPE, text=True
    ) as check:
        wait_for("its requests", lambda: len(check.net_connections()) > 3)
        servers = {child.name(): child for child in check.children()}
        yield check, servers
        for process in filter(is_running, [check, *servers.values()]):
            process.kill()


def wait_for(subject, condition):
    wait_until(subject, lambda: (condition(), ""), Deadline.after(90), interval_s=0.05)


def is_running(process):
    try:
        return process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def test_the_check_ends_when_etcd_dies(running):
    check, servers = running
    spent_s = check.cpu_times().user
    # Its first requests only read the kinds, and already notice an exit.
    wait_for("its objects", lambda: check.cpu_times().user > spent_s + 1.5)
    servers["etcd"].kill()
    assert check.wait(55) == 5
    assert "etcd" in check.stderr.read()


def test_no_server_survives_a_killed_check(running):
    check, servers = running
    assert len(servers) == 2
    check.kill()
    wait_for("the servers to end", lambda: not any(map(is_running, servers.values())))
