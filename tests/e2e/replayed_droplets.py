"""`lab`, with droplets that replay stored output of local nodes: ``python -m tests.e2e.replayed_droplets run ...``.

What the fake k3s measures never counts as a result, so a test of the commands that follow a run needs this instead.
The account, the plan, the node's lifecycle and the store are the lab's own; only what happens over SSH is replaced.
A test that runs the lab in its own process calls :func:`patch_lab` instead.
"""

import functools
import sys
from contextlib import nullcontext

from lab.cli.main import main
from lab.core.model import Environment
from lab.core.version import Version
from lab.kubernetes.client.kubectl import Kubectl
from lab.kubernetes.contract import Cluster
from lab.kubernetes.k3s import K3s
from lab.nodes.digitalocean import firewall, provider, resources
from lab.results.store import Store
from lab.runner import attempt, monitor
from tests.helpers.captures import ROOT

CPU_FROM = {"v1.34.12": "v1.35.12", "v1.37.1": "v1.38.0-rc.0"}
"""A droplet gets the CPU windows of a version that behaves alike, so that its numbers differ from its reference."""
ABOUT_THE_NODE = (
    "apiserver-version.json",
    "binaries.json",
    "configz.json",
    "gates-apiserver.txt",
    "gates-kubelet.txt",
    "node-facts.txt",
)


@functools.cache
def find_reference(version, stage):
    attempts = Store(ROOT / "results/_reference").attempts(stage=stage)
    return max((found for found in attempts if found.cell.label == version), key=lambda found: found.started)


def install(self, node, cell, kubelet, **options):
    version = Version.parse(cell.version).plain
    stored = find_reference(version, "class")
    raw = stored.raw()
    facts = {"provider": node.provider, "engine": node.facts["engine"], "control_plane": "in the k3s process"}
    shown = {"kernel": "6.8.0-71-generic", "cpu_model": "DO-Regular", "image": node.facts["image"], "k3s": cell.version}
    facts["vcpus"] = node.facts["vcpus"]
    facts["memory_class"] = f"{node.facts['memory_mib']} MiB"
    shown["size"] = node.facts["size"]
    return Cluster(
        node=node,
        cell=cell,
        kubectl=Kubectl(host=node.host, argv=(), kubeconfig=""),
        kubelet_unit="k3s",
        credentials_folder="",
        environment=Environment(must_agree=stored.environment.must_agree | facts, shown=shown),
        texts={name: raw[name].replace(version, cell.version) for name in ABOUT_THE_NODE},
        swap=None,
        check_node=lambda experiment, is_fresh=False: None,
        check_processes=lambda force=False: None,
    )


def collect(stage, context, lab):
    version = Version.parse(context.cluster.cell.version).plain
    if stage.name == "cpu":
        version = CPU_FROM[version]
    for name, text in find_reference(version, stage.name).raw().items():
        if name not in ABOUT_THE_NODE:
            context.save(name, text)


def patch_lab(assign):
    """Replace what needs a real droplet. ``assign`` is ``setattr``, or that of pytest's ``monkeypatch``."""
    assign(firewall, "_detect_public_ip", lambda: "127.0.0.1")
    assign(provider, "POLL_S", 0.01)
    assign(resources, "POLL_S", 0.01)
    assign(provider, "_wait_for_ssh", lambda host, allowed: None)
    assign(provider, "_detect_engine", lambda host: "kvm")
    assign(provider, "_set_up", lambda host, files: None)
    assign(K3s, "install", install)
    assign(monitor, "watch", lambda stage, context, confinement: nullcontext())
    assign(attempt, "_collect_and_check", collect)


# The process of a cell imports the main module under the second name.
if __name__ in ("__main__", "__mp_main__"):
    patch_lab(setattr)

if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
