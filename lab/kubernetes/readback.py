"""What really runs on a node: nothing that was sent is taken for granted."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from lab.core.model import GATED, Cell, Environment, NodeError
from lab.kubernetes.contract import KUBELET_URL, PROJECT_FOLDER
from lab.kubernetes.kubectl import Kubectl, as_object
from lab.kubernetes.node_facts import NodeFacts, parse_node_facts
from lab.kubernetes.settings import check_gates_took, check_taken, gate_lines
from lab.nodes.contract import Node
from lab.nodes.host import Command

if TYPE_CHECKING:
    from lab.kubernetes.releases import Programs


def ask_node(node: Node, script: str) -> NodeFacts:
    """What a node is, by a node program that says it."""
    command = Command(argv=("sh", f"{PROJECT_FOLDER}/node-scripts/{script}"), timeout_s=120, repeatable=True)
    return parse_node_facts(node.host.run(command).stdout)


def read_back(
    node: Node,
    kubectl: Kubectl,
    cells: Mapping[str, Cell],
    told: Mapping[str, Any],
    *,
    facts: NodeFacts,
    credentials: str,
    control_plane: str,
    programs: Programs,
) -> tuple[Environment, dict[str, str]]:
    """Environment and texts of a :class:`lab.kubernetes.contract.Cluster`.

    NodeError when API server or kubelet are not of the version, the gates or the settings that they were told:
    ``cells`` by component, ``told`` is the kubelet's configuration, ``programs`` has the kubelet.
    """
    argv = (
        "curl", "--silent", "--show-error", "--fail", "--write-out", "\\n", "--cacert", f"{credentials}/ca.crt",
        "--cert", f"{credentials}/reader.crt", "--key", f"{credentials}/reader.key",
        f"{KUBELET_URL}/configz", f"{KUBELET_URL}/metrics",
    )  # fmt: skip
    configz, _, kubelet_metrics = node.host.run(Command(argv=argv, repeatable=True)).stdout.partition("\n")
    metrics = {"apiserver": kubectl.raw("/metrics"), "kubelet": kubelet_metrics}
    version = kubectl.raw("/version")
    for component, found in (("apiserver", as_object(version)["gitVersion"]), ("kubelet", facts.kubelet)):
        # What follows the + is a build's own.
        if found.partition("+")[0] != cells[component].version.partition("+")[0]:
            raise NodeError(f"the {component} says that it is {found}, asked for was {cells[component].version}")
        check_gates_took(cells[component], component, metrics[component])
    if facts.kubelet_sha256 not in programs.sha256.values():
        raise NodeError(f"{programs.folder} holds another kubelet than the node: was it built anew meanwhile?")
    check_taken(node.id, told, configz)
    must_agree = {
        "provider": node.provider,
        "engine": node.facts.get("engine", "none"),
        "cgroup_mode": facts.cgroup_mode,
        "cgroup_driver": str(as_object(configz)["kubeletconfig"].get("cgroupDriver", "not reported")),
        "vcpus": str(facts.cpus),
        "memory_class": f"{node.facts.get('memory_mib', str(facts.memory_kib // 1024))} MiB",
        "control_plane": control_plane,
        **({"swap": f"{node.facts['swap_mib']} MiB"} if "swap_mib" in node.facts else {}),
    }
    shown = {
        "kernel": facts.kernel,
        "cpu_model": facts.cpu_model,
        "containerd": facts.containerd,
        "runc": facts.runc,
        "image": node.facts.get("image", ""),
        "kubelet": facts.kubelet,
        "kubelet_sha256": facts.kubelet_sha256,
        "artifact_origin": programs.origin,
    }
    texts = {
        "node-facts.txt": facts.text,
        "configz.json": f"{configz}\n",
        "apiserver-version.json": f"{version}\n",
        "binaries.json": json.dumps(programs.sha256, indent=1) + "\n",
        **{f"gates-{component}.txt": gate_lines(metrics[component], cells[component]) for component in GATED},
    }
    return Environment(must_agree=must_agree, shown={name: value for name, value in shown.items() if value}), texts
