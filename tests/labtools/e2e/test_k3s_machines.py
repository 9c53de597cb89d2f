"""`lab try` on a mock droplet."""

import shutil
import time

from lab.nodes.contract import NodeOptions
from lab.nodes.host import Command, put_texts
from lab.nodes.local import provider as local
from tests.cli.conftest import POD
from tests.conftest import ROOT
from tests.e2e.fake_control_plane import ControlPlane
from tests.e2e.k3s_runs import FIXED, collect_verdicts, k3s_artifacts, pytestmark, releases, run  # noqa: F401
from tests.helpers.platforms import run_lab
from tests.labtools.check.samples import GAUGES


def test_an_ssh_host_is_clean_afterwards(run, cache, artifacts, k3s_artifacts, releases, tmp_path, request):
    control_plane = ControlPlane(tmp_path / "control-plane", releases, FIXED)
    request.addfinalizer(control_plane.close)
    texts, binaries = control_plane.list_files("exit-once", "no-vxlan")
    provider = local.LocalProvider(cache, artifacts, NodeOptions(), print)
    with provider.node("own-host", expires_s=time.time() + 3600, files=binaries, keep=lambda: False) as node:
        put_texts(node.host, texts)
        address = node.host.address
        (tmp_path / ".ssh").mkdir()
        shutil.copy(address.known_hosts, tmp_path / ".ssh" / "known_hosts")
        host = ("--host", f"root@{address.host}:{address.port}", "--identity", str(address.identity))
        gate = ("--gate", "PodLevelResourcesFixKubeletQOSClass=false")

        verdicts = collect_verdicts(run("--versions", FIXED, "--quick", "--stages", "class,quota", *host, *gate), FIXED)

        assert verdicts["class-empty-block"] == verdicts["quota-empty-block"] == "HELD"

        config = f"Host vm\n HostName {address.host}\n Port {address.port}\n IdentityFile {address.identity}\n"
        (tmp_path / ".ssh" / "config").write_text(config)
        (tmp_path / "pod.yaml").write_text("\n---\n".join([POD, (ROOT / "examples/network.yaml").read_text(), GAUGES]))
        output = run_lab(
            "mac", "try", tmp_path / "pod.yaml", "--host", "vm", "--versions", FIXED, "--artifacts", k3s_artifacts
        )
        assert "rejects 2 of 6 objects" in output
        assert "Burstable" in output
        assert "cpu.weight" in output
        left = node.host.run(Command(argv=("ls", "/opt/lab", "/etc/rancher", "/var/lib/rancher"), check=False))
        assert left.stdout == ""
