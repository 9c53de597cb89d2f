"""Reads the effective configuration back from a node and verifies it."""

import json
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from lab.core.model import Cell, Environment, NodeError
from lab.kubernetes.client.kubectl import Kubectl, parse_object
from lab.kubernetes.contract import KUBELET_URL, PROJECT_FOLDER
from lab.kubernetes.features.gates import check_gates_applied, filter_gate_metrics
from lab.kubernetes.kubelet.settings import check_config_applied
from lab.kubernetes.node_facts import UNKNOWN_GATES, NodeFacts, parse_node_facts
from lab.nodes.contract import Node
from lab.nodes.host import Command, Host

if TYPE_CHECKING:
    from lab.kubernetes.binaries.releases import Binaries


def collect_facts(node: Node, script: str) -> NodeFacts:
    """Run a facts script on the node and parse its output."""
    command = Command(argv=("sh", f"{PROJECT_FOLDER}/node-scripts/{script}"), timeout_s=120, repeatable=True)
    return parse_node_facts(node.host.run(command).stdout)


def query_kubelet(host: Host, credentials: str, *paths: str) -> str:
    """Return the responses of kubelet endpoints, each followed by a newline."""
    urls = [f"{KUBELET_URL}/{path}" for path in paths]
    argv = (
        "curl", "--silent", "--show-error", "--fail",
        "--write-out", "\\n",
        "--cacert", f"{credentials}/ca.crt",
        "--cert", f"{credentials}/reader.crt",
        "--key", f"{credentials}/reader.key",
        *urls,
    )  # fmt: skip
    return host.run(Command(argv=argv, repeatable=True)).stdout


def read_back(
    node: Node,
    kubectl: Kubectl,
    cells: Mapping[str, Cell],
    config: Mapping[str, Any],
    *,
    gates: Mapping[str, Mapping[str, bool]],
    other_metrics: Mapping[str, str],
    facts: NodeFacts,
    credentials: str,
    control_plane: str,
    binaries: Binaries,
) -> tuple[Environment, dict[str, str]]:
    """Return a cluster's environment and the raw output that describes it.

    Raise NodeError if it differs from ``cells`` or ``gates`` (by component), the kubelet's ``config`` or ``binaries``.
    ``other_metrics`` are those of components other than the API server and the kubelet.
    """
    responses = query_kubelet(node.host, credentials, "configz", "metrics")
    configz, _, kubelet_metrics = responses.partition("\n")
    metrics = {"apiserver": kubectl.raw("/metrics"), "kubelet": kubelet_metrics, **other_metrics}
    version_json = kubectl.raw("/version")
    _check_version("apiserver", parse_object(version_json)["gitVersion"], cells["apiserver"].version)
    _check_version("kubelet", facts.kubelet, cells["kubelet"].version)
    if facts.kubelet_sha256 not in binaries.sha256.values():
        raise NodeError(f"the kubelet in {binaries.folder} differs from the node's; was it rebuilt during the run?")
    check_config_applied(node.id, config, configz)
    environment = Environment(
        must_agree=_collect_must_agree(node, facts, configz, control_plane),
        shown=_collect_shown(node, facts, binaries),
    )
    texts = {
        "node-facts.txt": facts.text,
        "configz.json": f"{configz}\n",
        "apiserver-version.json": f"{version_json}\n",
        "binaries.json": json.dumps(binaries.sha256, indent=1) + "\n",
        **verify_gates(cells, gates, metrics),
    }
    return environment, texts


def _check_version(component: str, actual: str, expected: str) -> None:
    # Ignore build metadata.
    if actual.partition("+")[0] != expected.partition("+")[0]:
        raise NodeError(f"the {component} reports version {actual}, expected {expected}")


def _collect_must_agree(node: Node, facts: NodeFacts, configz: str, control_plane: str) -> dict[str, str]:
    """Return the facts that must be equal for attempts to share a table."""
    kubelet_config = parse_object(configz)["kubeletconfig"]
    memory_mib = node.facts.get("memory_mib", str(facts.memory_kib // 1024))
    must_agree = {
        "provider": node.provider,
        "engine": node.facts.get("engine", "none"),
        "cgroup_mode": facts.cgroup_mode,
        "cgroup_driver": str(kubelet_config.get("cgroupDriver", "not reported")),
        "vcpus": str(facts.cpus),
        "memory_class": f"{memory_mib} MiB",
        "control_plane": control_plane,
    }
    if "swap_mib" in node.facts:
        must_agree["swap"] = f"{node.facts['swap_mib']} MiB"
    return must_agree


def _collect_shown(node: Node, facts: NodeFacts, binaries: Binaries) -> dict[str, str]:
    """Return the facts that are only displayed, without the unknown ones."""
    shown = {
        "kernel": facts.kernel,
        "cpu_model": facts.cpu_model,
        "containerd": facts.containerd,
        "runc": facts.runc,
        "size": node.facts.get("size", ""),
        "image": node.facts.get("image", ""),
        "kubelet": facts.kubelet,
        "kubelet_sha256": facts.kubelet_sha256,
        "artifact_origin": binaries.origin,
    }
    return {name: value for name, value in shown.items() if value}


def verify_gates(
    cells: Mapping[str, Cell], gates: Mapping[str, Mapping[str, bool]], metrics: Mapping[str, str]
) -> dict[str, str]:
    """Check the metrics of components against the gates that they were given, and return the raw output."""
    texts = {}
    for component, text in metrics.items():
        check_gates_applied(gates[component], component, text)
        texts[f"gates-{component}.txt"] = filter_gate_metrics(text, cells[component])
    unknown = {}
    for component, cell in cells.items():
        names = cell.select_gates(component).keys() - gates[component].keys()
        if names:
            unknown[component] = sorted(names)
    if unknown:
        texts[UNKNOWN_GATES] = json.dumps(unknown, indent=1) + "\n"
    return texts
