"""The whole script of `make confirm-k3s`, with HOST set to a local node that has the fake k3s.

It cannot run on the mock's droplets: `lab ssh` starts OpenSSH, which would connect to their made-up addresses.
"""

import os
import re
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path

import pytest

from lab.kubernetes.binaries.releases import Releases
from lab.nodes.contract import NodeOptions
from lab.nodes.host import Command, put_texts
from lab.nodes.local.provider import LocalProvider
from lab.results.store import Store
from tests.conftest import NEWEST, ROOT
from tests.e2e.fake_control_plane import ControlPlane
from tests.e2e.machines import publish_fake_k3s
from tests.helpers.platforms import simulate

pytestmark = [pytest.mark.e2e, pytest.mark.alone]


@pytest.fixture
def node(cache, artifacts, tmp_path):
    releases = Releases(cache=cache, artifacts=artifacts, progress=print)
    provider = LocalProvider(cache, artifacts, NodeOptions(), print)
    with closing(ControlPlane(tmp_path / "control-plane", releases, NEWEST)) as control_plane:
        texts, binaries = control_plane.list_files()
        with provider.node("own-host", expires_s=time.time() + 3600, files=binaries, keep=lambda: False) as node:
            put_texts(node.host, texts)
            yield node


def test_only_check_6_fails_because_the_api_server_of_the_fake_is_not_on_the_node(node, tmp_path, tmp_path_factory):
    address = node.host.address
    (tmp_path / ".ssh").mkdir()
    (tmp_path / ".ssh/config").write_text(
        f"Host vm\n HostName {address.host}\n Port {address.port}\n User root\n"
        f" IdentityFile {address.identity}\n UserKnownHostsFile {address.known_hosts}\n"
    )
    env = {
        **os.environ,
        **simulate("linux"),
        "HOME": str(tmp_path),
        "HOST": "vm",
        "LAB": str(Path(sys.executable).with_name("lab")),
        "LAB_ARTIFACTS": str(publish_fake_k3s(tmp_path_factory.mktemp("artifacts"), NEWEST)),
        "RESULTS": str(tmp_path / "results"),
        "VERSIONS": NEWEST,
    }

    result = subprocess.run(["sh", "tests/e2e/confirm_k3s.sh"], cwd=ROOT, env=env, stdout=subprocess.PIPE, text=True)

    print(result.stdout)
    answers = re.findall(r"^(yes|NO) (\d+) ", result.stdout, re.MULTILINE)
    assert answers == [("NO" if number == 6 else "yes", str(number)) for number in range(1, 19)]
    assert result.returncode == 1
    attempts = Store(tmp_path / "results").attempts(quick=True)
    assert {attempt.stage for attempt in attempts} == {"class", "kernel", "quota", "cpu", "eviction"}
    left = node.host.run(Command(argv=("ls", "/opt/lab", "/etc/rancher", "/var/lib/rancher"), check=False))
    assert left.stdout == ""
