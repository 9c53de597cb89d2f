"""k3s, which runs all components in one process. k3s.md in this folder lists the behaviour that this relies on.

The process is not frozen during measurements, as that would freeze the kubelet. Each CPU window records its usage.

Its unit does not restart automatically, because that would hide a crash. It gets one more start if it exits before the
node is Ready. The kubelet's settings are in a drop-in, because a flag such as ``--kubelet-arg=eviction-hard=...`` would
replace an entire map.
"""

import json
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, ClassVar

from lab.core.model import GATED_COMPONENTS, Cell, CommandError, Environment, NodeError, NodeFault, UsageError
from lab.experiment.schema import NODE
from lab.kubernetes.binaries.releases import Product
from lab.kubernetes.client.kubectl import Kubectl, parse_object
from lab.kubernetes.contract import KUBELET_VERBOSITY, PROJECT_FOLDER, SANDBOX_IMAGE, Cluster, Distro, place_scripts
from lab.kubernetes.features.gates import format_gate_flags, resolve_gates
from lab.kubernetes.health.node_check import NodeCheck, start_units
from lab.kubernetes.kubelet import pressure
from lab.kubernetes.kubelet.kubelet_fields import LAST_LISTED_MINOR, explain_unknown_fields, find_unlisted_fields
from lab.kubernetes.kubelet.readback import collect_facts, read_back
from lab.kubernetes.kubelet.settings import build_kubelet_config
from lab.kubernetes.node_facts import split_sections
from lab.nodes import journal, page_cache
from lab.nodes.contract import Node
from lab.nodes.host import Command, Deadline, Host, put_texts

K3S_PRODUCT = Product(
    name="k3s",
    address="https://github.com/k3s-io/k3s/releases/download",
    binary="k3s",
    file="k3s",
    hashes="sha256sum-amd64.txt",
)
UNIT = "k3s"
BIN = f"{PROJECT_FOLDER}/bin"
SCRIPTS = f"{PROJECT_FOLDER}/node-scripts"
CREDENTIALS = f"{PROJECT_FOLDER}/credentials"
DATA = "/var/lib/rancher/k3s"
CONTAINERD_SOCKET = "/run/k3s/containerd/containerd.sock"
START_S = 600.0

CONFIG: Mapping[str, Any] = {
    "bind-address": "127.0.0.1",
    # CoreDNS never becomes ready with an API server on loopback. Stages add a pod with its priority and requests.
    # A release ignores the names of components that it does not have.
    "disable": ["coredns", "gateway-api-crd", "local-storage", "metrics-server", "runtimes", "servicelb", "traefik"],
    # It taints the new node, and can lose a race at the first start that makes k3s exit.
    "disable-cloud-controller": True,
    # This also prevents the job of any Helm chart that a later release adds.
    "disable-helm-controller": True,
    # One node needs neither VXLAN nor ipset, which some kernels lack.
    "disable-network-policy": True,
    "flannel-backend": "host-gw",
    "node-name": NODE,
    # The lab makes this image on the node, which avoids a registry pull.
    "pause-image": SANDBOX_IMAGE,
    # The timeline and the steps read lines of this level, such as "Evicting pod" and "Container exited normally".
    # The process has a single klog, so verbosity cannot be set for the kubelet alone.
    "v": KUBELET_VERBOSITY,
    "write-kubeconfig-mode": "0600",
}


class K3s(Distro):
    version_suffix = "+k3s"
    has_separate_components = False
    # Without a kubelet restart, every repetition waits for the pressure transition and for slower statistics.
    slowdown: ClassVar = {"eviction": 1.6, "eviction-priority": 1.6}

    @property
    def _release(self) -> Product:
        arch = self._architecture()
        if arch == "amd64":
            return K3S_PRODUCT
        return replace(K3S_PRODUCT, arch=arch, binary=f"k3s-{arch}", file=f"k3s-{arch}", hashes=f"sha256sum-{arch}.txt")

    def products(self, cell: Cell) -> list[tuple[Product, str]]:
        return [(self._release, cell.version)]

    def prepare(self, cell: Cell) -> Mapping[str, Path]:
        """Fetch k3s. It does not list its feature gates, so an unknown gate only fails at startup."""
        self.check_gates(cell)
        binaries = self._releases.get(self._release, cell.version)
        return {f"{BIN}/k3s": binaries[self._release.binary]}

    def install(
        self, node: Node, cell: Cell, kubelet: Mapping[str, Any], *, user_access: bool = False, isolated: bool = False
    ) -> Cluster:
        assert not isolated, "real images are rejected for k3s before a node starts"
        if cell.minor <= LAST_LISTED_MINOR:
            _check_fields(cell, kubelet, {})
        host = node.host
        gates = {component: resolve_gates(cell, component) for component in GATED_COMPONENTS}
        config = build_kubelet_config(gates["kubelet"], {"address": "127.0.0.1"}, kubelet)
        put_texts(host, place_scripts(self._scripts) | _render_config_files(gates, config))
        journal.restart_if_unreadable(host)
        # What the first boot left in the cache can keep a 4 GB node under memory pressure, so that it never gets ready.
        page_cache.drop(host)
        kubectl = Kubectl(
            host=host,
            argv=(f"{BIN}/k3s", "kubectl", "--cache-dir=/run/lab/kubectl"),
            kubeconfig="/etc/rancher/k3s/k3s.yaml",
        )
        check = NodeCheck(host, kubectl, (UNIT,), node.check_disks)
        with pressure.prevent(node):
            _start_with_retry(node, check)
            _import_lab_images(host)
        environment, raw_output = read_back(
            node,
            kubectl,
            dict.fromkeys(GATED_COMPONENTS, cell),
            config,
            gates=gates,
            # The metrics of the API server describe the whole process.
            other_metrics={},
            facts=collect_facts(node, "k3s_facts.sh"),
            credentials=CREDENTIALS,
            control_plane="in the k3s process",
            binaries=self._releases.get(self._release, cell.version),
        )
        if cell.minor > LAST_LISTED_MINOR:
            reported = parse_object(raw_output["configz.json"])["kubeletconfig"]
            _check_fields(cell, kubelet, reported)
        return Cluster(
            node=node,
            cell=cell,
            kubectl=kubectl,
            kubelet_unit=UNIT,
            credentials_folder=CREDENTIALS,
            environment=self._complete_environment(environment, raw_output["node-facts.txt"]),
            texts=raw_output,
            swap=_reject_swap,
            read_clock_s=check.read_clock_s,
            check_node=check.check_node,
            check_processes=check.check_processes,
        )

    def _complete_environment(self, environment: Environment, node_facts: str) -> Environment:
        """Add the version of k3s, and the architecture if it is not the usual one."""
        must_agree = dict(environment.must_agree)
        if self._architecture() == "arm64":
            must_agree["architecture"] = "arm64"
        version_output = split_sections(node_facts)["k3s"]
        first_line = version_output.partition("\n")[0]
        shown = {**environment.shown, "k3s": first_line.removeprefix("k3s version ")}
        return replace(environment, must_agree=must_agree, shown=shown)


def _check_fields(cell: Cell, settings: Mapping[str, Any], reported: Mapping[str, Any]) -> None:
    """Raise NodeError for unknown fields. The kubelet does not log those of a drop-in."""
    if fields := find_unlisted_fields(settings, cell.minor, reported):
        raise NodeError(explain_unknown_fields(fields, cell.version, cell.minor))


def _render_config_files(
    gates: Mapping[str, Mapping[str, bool]], kubelet_config: Mapping[str, Any]
) -> dict[str, tuple[str, int]]:
    """Return the configuration of k3s and of its kubelet, as (content, mode) by path."""
    k3s_config = {**CONFIG, **_build_gate_arguments(gates)}
    # k3s chooses the cgroup driver of containerd and the kubelet together; it is only verified.
    drop_in = {name: value for name, value in kubelet_config.items() if name != "cgroupDriver"}
    return {
        "/etc/rancher/k3s/config.yaml": (json.dumps(k3s_config), 0o600),
        f"{DATA}/agent/etc/kubelet.conf.d/50-lab.conf": (json.dumps(drop_in), 0o600),
    }


def _build_gate_arguments(gates: Mapping[str, Mapping[str, bool]]) -> dict[str, list[str]]:
    """Return the keys of config.yaml that pass feature gates to the control plane."""
    arguments: dict[str, list[str]] = {"kube-apiserver-arg": []}
    for component in ("apiserver", "scheduler", "controller-manager"):
        if flags := format_gate_flags(gates[component], component):
            arguments[f"kube-{component}-arg"] = [flag.removeprefix("--") for flag in flags]
    return arguments


def _start_with_retry(node: Node, check: NodeCheck) -> None:
    try:
        _start(node, check)
    except CommandError, NodeFault:
        # Some releases can exit during their first start (k3s-io/k3s#7328), which the installer's unit hides.
        _start(node, check)


def _start(node: Node, check: NodeCheck) -> None:
    command = Command(argv=("sh", f"{SCRIPTS}/k3s_start.sh"), timeout_s=START_S)
    start_units(node.host, command, (UNIT,))
    relief = pressure.Relief(node, CREDENTIALS)
    check.wait_ready("", Deadline.after(START_S), relief.observe)


def _import_lab_images(host: Host) -> None:
    busybox = f"{BIN}/busybox"
    host.run(Command(argv=("sh", f"{SCRIPTS}/k3s_busybox.sh", busybox), timeout_s=START_S))
    ctr = (f"{BIN}/ctr", "--address", CONTAINERD_SOCKET)
    argv = ("python3", "-B", f"{SCRIPTS}/oci_image.py", busybox, *ctr)
    host.run(Command(argv=argv, timeout_s=120))


def _reject_swap(component: str, change: str, kubelet: Mapping[str, Any]) -> Cluster:
    raise UsageError(f"cannot change only the {component}: k3s runs as one process; use --distro upstream")


DISTRO = K3s
