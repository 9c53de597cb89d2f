"""Collect the logs of a node and its cluster after a failure."""

from collections.abc import Iterator

from lab.core.model import LabError, TransportError
from lab.kubernetes.contract import Cluster
from lab.kubernetes.health.node_check import K3S_CONTAINERD_LOG
from lab.nodes import journal
from lab.nodes.contract import CLOUD_INIT_LOG, Node
from lab.nodes.host import Command

TAIL = "tail --bytes=4M"
NODE_LOGS = {
    # After a change of the machine ID, as on a new droplet, only --merge finds entries. It excludes --boot.
    "journal.log": "journalctl --merge --all --lines=20000 --output=short-unix --no-pager "
    "_BOOT_ID=$(tr -d - </proc/sys/kernel/random/boot_id)",
    "cloud-init-output.log": f"[ ! -e {CLOUD_INIT_LOG} ] || {TAIL} {CLOUD_INIT_LOG}",
    "containerd.log": f"if [ -e {K3S_CONTAINERD_LOG} ]; then {TAIL} {K3S_CONTAINERD_LOG}; "
    "else journalctl --unit=containerd --all --quiet --lines=20000 --output=short-unix --no-pager; fi",
    "cgroups.txt": "systemd-cgls --no-pager --full",
    "memory-and-disk.txt": "cat /proc/meminfo; df -h /var/lib",
}
"""The shell command that prints each log. It prints nothing if the node has no such log."""


def collect_logs(node: Node, cluster: Cluster | None) -> Iterator[tuple[str, str]]:
    """Yield the name and text of every log. The text of one that cannot be collected is the reason."""
    control_plane_logs = (node.folder / "control-plane").glob("*.log")
    for path in (node.folder / "console.log", *control_plane_logs):
        if path.exists():
            yield path.name, path.read_text(errors="replace")
    yield from _collect_node_logs(node)
    if cluster is not None:
        for kind in ("pods", "events", "nodes"):
            try:
                text = cluster.kubectl.call("get", kind, "-A", "-o", "json", timeout_s=20).stdout
            except LabError as error:
                text = f"{error}\n"
            yield f"{kind}.json", text


def _collect_node_logs(node: Node) -> Iterator[tuple[str, str]]:
    for name, script in NODE_LOGS.items():
        try:
            text = journal.run_reader(node.host, Command(argv=("sh", "-c", script))).stdout
        except TransportError as error:
            # Every further command would wait for the same timeout.
            yield name, f"{error}\n"
            return
        except LabError as error:
            text = f"{error}\n"
        if text:
            yield name, text
