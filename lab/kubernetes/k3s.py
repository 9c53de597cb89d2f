"""k3s: API server and kubelet in one process, for droplets and own hosts, and with ``--distro k3s`` for local nodes.

docs/k3s.md lists what is taken from its sources. The process is never frozen while something is measured, for the
kubelet would be too; what it takes of the CPU is in the window's own record.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, ClassVar

from lab.core.model import GATED, Cell, UsageError
from lab.experiment import NODE
from lab.kubernetes.contract import KUBELET_VERBOSITY, PROJECT_FOLDER, Cluster, Distro, on_node
from lab.kubernetes.kubectl import Kubectl
from lab.kubernetes.node_facts import sections
from lab.kubernetes.readback import ask_node, read_back
from lab.kubernetes.releases import Product
from lab.kubernetes.settings import gates_flag, kubelet_config
from lab.nodes.contract import Node
from lab.nodes.host import Command, Deadline, put_texts

RELEASE = Product(
    name="k3s",
    address="https://github.com/k3s-io/k3s/releases/download",
    program="k3s",
    file="k3s",
    hashes="sha256sum-amd64.txt",
)
UNIT = "k3s"
BIN = f"{PROJECT_FOLDER}/bin"
CREDENTIALS = f"{PROJECT_FOLDER}/credentials"
DATA = "/var/lib/rancher/k3s"
SOCKET = "/run/k3s/containerd/containerd.sock"
START_S = 600.0

CONFIG: Mapping[str, Any] = {
    "bind-address": "127.0.0.1",
    # Behind an API server on loopback CoreDNS would never be ready. Stages bring a pod of its priority and requests.
    "disable": ["coredns", "local-storage", "metrics-server", "servicelb", "traefik"],
    "node-name": NODE,
    # The pods' own image: its program sleeps, which is all that a sandbox needs, and no registry is asked for another.
    "pause-image": "lab.local/busybox:1",
    # One klog for the whole process: a level for the kubelet alone cannot be had.
    "v": KUBELET_VERBOSITY,
    "write-kubeconfig-mode": "0600",
}


class K3s(Distro):
    """Installs k3s releases."""

    version_suffix = "+k3s"
    script_replacements: ClassVar = {
        "node_facts.sh": ("k3s_facts.sh",),
        "oci_image.py": ("oci_image.py", "busybox_image.py"),
    }
    has_separate_components = False

    def products(self, cell: Cell) -> list[tuple[Product, str]]:
        """See :class:`lab.kubernetes.contract.Distro`."""
        return [(RELEASE, cell.version)]

    def prepare(self, cell: Cell) -> Mapping[str, Path]:
        """See :class:`lab.kubernetes.contract.Distro`. k3s lists no gates: a wrong one is found when it starts."""
        self.check_gates(cell)
        programs = self._releases.get(RELEASE, cell.version)
        return {f"{BIN}/k3s": programs["k3s"], f"{BIN}/busybox": self._releases.busybox()}

    def install(self, node: Node, cell: Cell, kubelet: Mapping[str, Any]) -> Cluster:
        """See :class:`lab.kubernetes.contract.Distro`."""
        host = node.host
        told = {"address": "127.0.0.1", **kubelet}
        config = kubelet_config(cell, told)
        # What k3s gives as flags wins over a drop-in, and the cgroup driver is one of them.
        drop_in = {name: value for name, value in config.items() if name != "cgroupDriver"}
        gates = {"kube-apiserver-arg": [flag.removeprefix("--") for flag in gates_flag(cell, "apiserver")]}
        texts = on_node(self._scripts)
        texts["/etc/rancher/k3s/config.yaml"] = (json.dumps({**CONFIG, **gates}), 0o600)
        texts[f"{DATA}/agent/etc/kubelet.conf.d/50-lab.conf"] = (json.dumps(drop_in), 0o600)
        put_texts(host, texts)
        host.run(Command(argv=("sh", f"{PROJECT_FOLDER}/node-scripts/k3s_start.sh"), timeout_s=START_S))
        kubectl = Kubectl(
            host=host,
            argv=(f"{BIN}/k3s", "kubectl", "--cache-dir=/run/lab/kubectl"),
            kubeconfig="/etc/rancher/k3s/k3s.yaml",
        )
        kubectl.wait_ready("", Deadline.after(START_S))
        image = ("python3", "-B", f"{PROJECT_FOLDER}/node-scripts/busybox_image.py", f"{BIN}/busybox", f"{BIN}/ctr")
        host.run(Command(argv=(*image, SOCKET), timeout_s=120))
        programs = self._releases.get(RELEASE, cell.version)
        environment, texts_of = read_back(
            node,
            kubectl,
            dict.fromkeys(GATED, cell),
            config,
            facts=ask_node(node, "k3s_facts.sh"),
            credentials=CREDENTIALS,
            control_plane="in the k3s process",
            programs=programs,
        )
        version = sections(texts_of["node-facts.txt"])["k3s"].partition("\n")[0].removeprefix("k3s version ")
        return Cluster(
            node=node,
            cell=cell,
            kubectl=kubectl,
            kubelet_unit=UNIT,
            credentials_folder=CREDENTIALS,
            environment=replace(environment, shown={**environment.shown, "k3s": version}),
            texts=texts_of,
            swap=_swap,
        )


def _swap(component: str, change: str, kubelet: Mapping[str, Any]) -> Cluster:
    raise UsageError(f"k3s is one process, of which the {component} cannot change alone; take --distro upstream")


DISTRO = K3s
