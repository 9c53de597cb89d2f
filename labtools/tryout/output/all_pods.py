"""Print the commands that run all pods of a workload under its controller, where one pod does not answer for them."""

import shlex
from collections.abc import Sequence
from pathlib import Path

from lab.core.texts import printable
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.terminal import console
from lab.workload_stages.watch.expectations import read_expectations
from lab.workload_stages.watch.outcome import Cause, decide
from labtools.tryout.rounds import Round

_CAUSES = (Cause.MAY_NEED_PEERS, Cause.DISTINCT_PODS)
DELETE_MEASURED = "kubectl delete pods -A -l lab=pod"
"""The lab's pod has the labels and the host name of the first real one, and may have the name of another."""


def show(workloads: Sequence[Workload], rounds: Sequence[Round]) -> None:
    """Print the commands once for all workloads that need them."""
    undecided = [workload for workload in workloads if any(_needs_all_pods(workload, watch) for watch in rounds)]
    if not undecided:
        return
    console.show("To run all pods, repeat this with --keep, run its export line, and then:")
    files = dict.fromkeys(_name_file(workload) for workload in undecided)
    flags = " ".join(f"-f {file}" for file in files)
    console.show_line(printable(f"  {DELETE_MEASURED} && kubectl apply {flags}"), "")
    console.show_line("  kubectl get pods -A --watch", "")
    console.show("Also apply their namespace and the objects that they need from other files.")


def _needs_all_pods(workload: Workload, watch: Round) -> bool:
    assessment = decide(watch.pods[make_pod_name(workload)], read_expectations(workload))
    return any(indication.cause in _CAUSES for indication in (*assessment.indications, *assessment.reservations))


def _name_file(workload: Workload) -> str:
    """kubectl cannot read the lab's standard input, or the template of a chart."""
    path = Path(workload.item.file)
    is_manifest = path.is_file() and "templates" not in path.parts and path.stem.lower() != "kustomization"
    return shlex.quote(str(path)) if is_manifest else "MANIFESTS"
