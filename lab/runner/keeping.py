"""Hand a kept node over to the user, and say how to reach it, what it costs and how to delete it."""

from __future__ import annotations

import shlex
import shutil
from contextlib import suppress

from lab.core.model import Cell, LabError
from lab.experiment import NAMESPACE
from lab.kubernetes.contract import Cluster
from lab.nodes.contract import Node
from lab.runner.records import Lab


def hand_over(cluster: Cluster, lab: Lab) -> None:
    """Prepare a kept cluster for the user's own work."""
    homes = sorted({case.home for case in lab.experiment.cases.values()} - {""})
    if homes:
        with suppress(LabError):
            cluster.kubectl.call("delete", "namespace", *homes, "--wait=false", "--ignore-not-found")
    cluster.start_workload_controllers()


def describe_kept_node(cell: Cell, node: Node, cluster: Cluster | None, lab: Lab) -> str:
    """Return the closing lines about a kept node. ``cluster`` is None if the installation failed."""
    if cluster is None:
        lines = [f"{cell.label} is kept for eight hours, as it was when the installation failed."]
    else:
        lines = [f"{cell.label} is kept for eight hours. The lab's pods are in namespace {NAMESPACE}."]
        lines += _describe_access(cluster)
    if node.facts.get("engine") == "user-mode":
        lines.append("Run only images that you trust: without KVM, a node is not a security boundary.")
    if price := describe_price(lab):
        lines.append(price)
    lines.append(f"Open a shell: lab ssh {node.id}")
    lines.append(f"Delete it:    lab down {node.id}")
    return "\n".join(lines)


def describe_price(lab: Lab) -> str:
    """Return a sentence with the price of a node that outlives its run; empty if it is free."""
    price = lab.provider.hourly_price()
    if not price:
        return ""
    return f"It costs ${price:.3f} an hour until you delete it, even after it expires."


def _describe_access(cluster: Cluster) -> list[str]:
    node = cluster.node
    kubectl = cluster.kubectl
    if node.controller_address is None:
        return [f"  lab ssh {node.id} {shlex.join(kubectl.argv)} --kubeconfig={kubectl.kubeconfig} get pods -A"]
    lines = [f"  export KUBECONFIG={shlex.quote(kubectl.kubeconfig)}"]
    if shutil.which("kubectl") is None:
        lines.append(f"  alias kubectl={shlex.quote(shlex.quote(kubectl.argv[0]))}")
    return lines
