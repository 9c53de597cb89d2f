"""`lab why`: explain the QoS class and cgroup settings of pods, without a node."""

from __future__ import annotations

import gc
import sys
from collections.abc import Mapping, Sequence
from typing import Annotated, Any

import typer

from lab.cli import console
from lab.cli.accounting import show_last_line, show_problems, show_unevaluated
from lab.cli.scan import ContextOption, KubeconfigOption, RenderOption
from lab.cli.setup import parse_node_memory
from lab.cli.why_tree import show_explanation
from lab.cluster.client import ClusterReader
from lab.core.formatting import encode_json, merge_encoded
from lab.core.model import EXIT_OK, EXIT_USAGE, UsageError, mask_secrets
from lab.explain import table
from lab.explain import why as rules
from lab.explain.inventory import Case, Explainer, Record, merge_replicas
from lab.explain.selection import Selection, select_from_cluster, select_from_files
from lab.manifest.load import NO_PODS
from lab.manifest.unevaluated import Reason
from lab.rules.formulas import format_legend

MAX_TREES = 3
"""More workloads than this are shown as a table."""
OF_PODS = (Reason.ADMISSION, Reason.SCOPE)


def why(
    paths: Annotated[
        list[str] | None,
        typer.Argument(help="Manifests, directories, or - for standard input. With --live: a pod or workload."),
    ] = None,
    name: Annotated[str | None, typer.Option("--name", help="Only this workload: web or deployment/web.")] = None,
    versions: Annotated[
        str, typer.Option("--versions", help="1.36,1.37 (default: all known versions, or the cluster's).")
    ] = "",
    node_memory: Annotated[
        str | None, typer.Option("--node-memory", help="For oom_score_adj (default: 4Gi, or more to fit the pod).")
    ] = None,
    details: Annotated[bool, typer.Option("--details", help="Show every cgroup tree and how it is computed.")] = False,
    render: RenderOption = False,
    live: Annotated[bool, typer.Option("--live", help="Read the pods of a cluster through kubectl.")] = False,
    namespace: Annotated[str | None, typer.Option("--namespace", "-n", help="Only this namespace.")] = None,
    all_namespaces: Annotated[bool, typer.Option("--all-namespaces", "-A", help="All namespaces (default).")] = False,
    selector: Annotated[str, typer.Option("--selector", "-l", help="Label selector, for --live.")] = "",
    context: ContextOption = None,
    kubeconfig: KubeconfigOption = None,
    user: Annotated[str | None, typer.Option("--as", help="User to impersonate, for --live.")] = None,
    as_json: console.JsonOption = False,
) -> int:
    """Explain the QoS class of your pods and compute their cgroup settings, without a node.

    LimitRanges and RuntimeClasses in the input are applied. Exit code: 0 success, 2 unreadable input or no pod.
    """
    minors = rules.parse_minors(versions)
    memory = None if node_memory is None else parse_node_memory(node_memory)
    paths, namespace = paths or [], None if all_namespaces else namespace
    # Parsed objects have no cycles, so garbage collection only costs time.
    gc.disable()
    if live:
        if render:
            raise UsageError("--render reads files and --live reads a cluster: remove one of them")
        if len(paths) + bool(name) > 1 or "-" in paths:
            raise UsageError("--live takes no files and at most one name; select several pods with -l or -n")
        flags = [f"--as={user}"] if user else []
        name, cluster = paths[0] if paths else name, ClusterReader(context, kubeconfig, namespace, flags=flags)
        selection = select_from_cluster(cluster, selector, name, all_namespaces=all_namespaces)
    elif selector or context or kubeconfig or user:
        raise UsageError("--selector, --context, --kubeconfig and --as require --live")
    elif not paths:
        raise UsageError("nothing to explain: pass files, directories, - for standard input, or --live")
    else:
        selection = select_from_files(paths, namespace, name, render=render)
    minors, memory = minors or selection.minors or rules.list_known_minors(), memory or selection.node_memory
    explainer, walker = Explainer(minors, memory), selection.walker
    has_errors, extra = False, {}
    if not as_json:
        records = merge_replicas(selection.records)
        if details or name or len(records) <= MAX_TREES:
            has_errors = _show_trees(records, explainer, minors[-1], details=details)
        else:
            has_errors = _show_table(records, explainer, live=live)
        # For one workload, the last line counts what concerns the others.
        listed = [entry for entry in walker.unevaluated if details or not (name and records) or entry.reason in OF_PODS]
        show_unevaluated(listed, details=details)
    if selection.pod:
        from lab.cli.why_live import explain_live_pod

        extra["live"] = explain_live_pod(selection.pod, cluster.flags, as_json)
    if as_json:
        has_errors = _show_json(selection, explainer, extra)
    show_problems(walker.problems, details=details)
    has_errors |= not all(problem.harmless for problem in walker.problems)
    if not as_json and (selection.records or walker.unevaluated):
        show_last_line(
            walker.unevaluated,
            walker.problems,
            "" if len(listed) == len(walker.unevaluated) else " Use --details to list them.",
        )
    if not (selection.records or has_errors):
        filters = {"name": name, "namespace": namespace, "labels": selector}
        wanted = " and ".join(f"{key} {value}" for key, value in filters.items() if value)
        cause = f"no pod with {wanted}" if wanted else "no pod to explain" if live or walker.unevaluated else ""
        raise UsageError(f"{'cluster' if live else ', '.join(paths)}: {cause or NO_PODS}")
    return EXIT_USAGE if has_errors else EXIT_OK


def _show_trees(records: Sequence[Record], explainer: Explainer, minor: int, *, details: bool) -> bool:
    """Print each full answer as soon as it is computed. Return whether a pod is unreadable."""
    has_errors = False
    gc.enable()
    for number, record in enumerate(records):
        if number:
            console.show("")
        result = explainer.explain(record)
        show_explanation(record, result, details=details)
        has_errors |= bool(result.error)
    if details and records:
        console.show(f"\n{format_legend(rules.assume_node(minor, rules.DEFAULT_NODE_MEMORY))}", "dim")
    return has_errors


def _show_table(records: Sequence[Record], explainer: Explainer, *, live: bool) -> bool:
    """Print the table and its totals. Return whether a pod is unreadable."""
    rows = table.summarize_all(records, explainer)
    # In a pipe, a row stays on one line for grep.
    width = console.output().width if sys.stdout.isatty() else sys.maxsize
    for line in table.format_table(rows, width, has_files=not live):
        print(mask_secrets(line))
    console.show("\n".join(["", *table.format_totals(rows)]), "bold")
    console.show("For cgroup settings and advice, add --name NAME or --details.", "dim")
    return any(summary.qos == table.ERROR for _, summary in rows)


def _show_json(selection: Selection, explainer: Explainer, extra: Mapping[str, Any]) -> bool:
    """Print one pod per line. Return whether a pod is unreadable."""
    records = {record.case: record for record in selection.records}
    documents, sizes = dict[Case, str](), dict[Case, int]()
    for case, record in records.items():
        result = explainer.explain(record)
        documents[case] = encode_json({**result.as_json(), **extra})
        sizes |= {} if result.error else {case: result.node_memory}
    if len(set(sizes.values())) > 1:
        # The document has one `node_memory`, and all values must be those of such a node.
        default = Explainer(explainer.minors, rules.DEFAULT_NODE_MEMORY)
        for case in [case for case, size in sizes.items() if size != rules.DEFAULT_NODE_MEMORY]:
            documents[case] = encode_json({**default.explain(records[case]).as_json(), **extra})
            sizes[case] = rules.DEFAULT_NODE_MEMORY
    console.show_json_lines(
        {
            "node_memory": next(iter(sizes.values()), explainer.node_memory or rules.DEFAULT_NODE_MEMORY),
            "pods": (
                merge_encoded(encode_json(record.as_json()), documents[record.case]) for record in selection.records
            ),
            "unexplained": (encode_json(entry.as_json()) for entry in selection.walker.unevaluated),
        }
    )
    return len(sizes) < len(documents)
