"""`lab try --live`: dry-run pods on the user's cluster."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import replace

from lab.cluster.client import ClusterReader, KubectlError, NoClusterError, read_error
from lab.core.model import EXIT_OK, NodeError
from lab.core.texts import printable
from lab.core.version import parse_minor
from lab.explain.why import explain_stored
from lab.kubernetes.kubectl import REJECTION
from lab.manifest.pods import build_pod
from lab.manifest.workloads import NAMESPACED_KINDS, Workload
from lab.stages.common.admission import format_rejection, list_warnings
from lab.terminal import console
from lab.terminal.why_tree import show_caveats


def read_minor(flags: Sequence[str]) -> int:
    """Return the minor version of the cluster."""
    try:
        return parse_minor(ClusterReader(None, None, flags=flags).get_version())
    except (NoClusterError, KubectlError) as error:
        raise NodeError(str(error)) from None


def dry_run(workloads: Sequence[Workload], flags: Sequence[str]) -> int:
    """Print the QoS classes from a server-side dry run, which includes the cluster's webhooks and LimitRanges."""
    rows = []
    try:
        cluster = ClusterReader(None, None, flags=flags)
        for workload in workloads:
            qos, reason = _submit(workload, cluster)
            rows.append([printable(workload.title), printable(qos), printable(reason)])
    except (NoClusterError, KubectlError) as error:
        raise NodeError(str(error)) from None
    console.show_table(["pod", "QoS class on your cluster", "because"], rows)
    for workload in workloads:
        # The LimitRanges of the input do not apply here.
        warnings = tuple(warning for warning in workload.warnings if warning.kind != "LimitRange")
        show_caveats(replace(workload, context=(), warnings=warnings))
    if any(workload.get_context(*NAMESPACED_KINDS, "Namespace") for workload in workloads):
        console.show("Your cluster's LimitRanges, quotas and namespace labels apply, not those in the file.", "dim")
    return EXIT_OK


def _submit(workload: Workload, cluster: ClusterReader) -> tuple[str, str]:
    """Print the API server's warnings, and return the class and its reason."""
    manifest = build_pod(workload)
    if any(flag.startswith("--namespace") for flag in cluster.flags):
        # kubectl rejects an object whose namespace differs from the flag.
        manifest["metadata"].pop("namespace", None)
    result = cluster.dry_run(manifest)
    stderr = result.stderr.decode(errors="replace")
    for warning in list_warnings(stderr):
        console.show(printable(f"{workload.title}: API server warning: {warning}"), "yellow")
    if result.returncode == 0:
        pod = json.loads(result.stdout)
        qos = str(pod["status"]["qosClass"])
        return qos, explain_stored(pod["spec"], qos)
    if REJECTION.search(stderr) or "Error from server" in stderr:
        return "rejected", format_rejection(stderr)
    detail = read_error(result).partition("; if you choose")[0]
    if not detail:
        detail = f"kubectl exited with {result.returncode}"
    raise NodeError(f"cannot reach the cluster: {detail}")
