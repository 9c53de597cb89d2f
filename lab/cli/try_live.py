"""`lab try --live`: dry-run pods on the user's cluster."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import replace

from lab.cli import console
from lab.cli.why_tree import show_caveats
from lab.core.model import (
    EXIT_OK,
    NodeError,
)
from lab.core.texts import printable
from lab.explain.why import explain_stored
from lab.kubernetes.kubectl import REJECTION
from lab.manifest.pods import build_pod
from lab.manifest.workloads import NAMESPACED_KINDS, Workload
from lab.nodes.host import Command, LocalHost
from lab.scan.kubeconfig import require_cluster
from lab.stages.common.admission import format_rejection, list_warnings


def dry_run(workloads: Sequence[Workload], flags: Sequence[str]) -> int:
    """Print the QoS classes from a server-side dry run, which includes the cluster's webhooks and LimitRanges."""
    require_cluster(flags, NodeError)
    rows = []
    for workload in workloads:
        argv = ("kubectl", *flags, "create", "--dry-run=server", "-o", "json", "-f", "-")
        manifest = build_pod(workload)
        if any(flag.startswith("--namespace") for flag in flags):
            # kubectl rejects an object whose namespace differs from the flag.
            manifest["metadata"].pop("namespace", None)
        result = LocalHost().run(Command(argv=argv, stdin=json.dumps(manifest), timeout_s=60, check=False))
        for warning in list_warnings(result.stderr):
            console.show(printable(f"{workload.title}: API server warning: {warning}"), "yellow")
        if result.exit_status == 0:
            pod = json.loads(result.stdout)
            qos = str(pod["status"]["qosClass"])
            rows.append([printable(workload.title), qos, printable(explain_stored(pod["spec"], qos))])
        elif REJECTION.search(result.stderr) or "Error from server" in result.stderr:
            rows.append([printable(workload.title), "rejected", printable(format_rejection(result.stderr))])
        else:
            detail = result.stderr.strip().rpartition("\n")[2].partition("; if you choose")[0]
            raise NodeError(f"cannot reach the cluster: {detail or f'kubectl exited with {result.exit_status}'}")
    console.show_table(["pod", "QoS class on your cluster", "because"], rows)
    for workload in workloads:
        show_caveats(replace(workload, context=()))
    if any(workload.get_context(*NAMESPACED_KINDS, "Namespace") for workload in workloads):
        console.show("Your cluster's LimitRanges, quotas and namespace labels apply, not those in the file.", "dim")
    return EXIT_OK
