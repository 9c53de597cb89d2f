"""`lab why`: explain the QoS class and cgroup settings of pods, without a node."""

import gc
import sys
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import Annotated

import typer

from lab.cli.setup import parse_node_memory
from lab.core.formatting import encode_json, merge_encoded
from lab.core.model import EXIT_OK, EXIT_USAGE, UsageError, mask_secrets
from lab.terminal import console
from labtools.admission.versions import CHECKED_MINORS, explain_unchecked, list_unchecked
from labtools.cluster.client import ClusterReader
from labtools.commands.options import DownloadOption, ExcludeOption, RenderOption, ValuesOption, select_input
from labtools.commands.scan import ContextOption, KubeconfigOption
from labtools.pods.load import NO_PODS
from labtools.unjudged import printing
from labtools.unjudged.gaps import Gap, Unjudged
from labtools.unjudged.unevaluated import describe_unevaluated
from labtools.why import table
from labtools.why.computing import assume_node, parse_minors
from labtools.why.diagnosis import diagnose
from labtools.why.explanation import DEFAULT_NODE_MEMORY
from labtools.why.formulas import format_legend
from labtools.why.inventory import Case, Explainer, PodRecord, is_named, merge_replicas, rank_by_incidents
from labtools.why.selection import PodSelection, select_from_cluster, select_from_files
from labtools.why.terminal import show_explanation
lazy from labtools.commands.why_live import inspect_named_pod, show_report
lazy from labtools.why.live import LiveReport

MAX_TREES = 3
"""More workloads than this are shown as a table."""
OF_PODS = (Gap.ADMISSION, Gap.SCOPE)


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
    download: DownloadOption = False,
    values: ValuesOption = None,
    exclude: ExcludeOption = None,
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

    OOM kills, evictions and restarts in a pod's status come first.
    LimitRanges and RuntimeClasses in the input are applied.

    Examples:
      lab why web.yaml --versions 1.36,1.37
      lab why --live -n shop deployment/web

    Exit code:
      0  success
      2  unreadable input or no pod
    """
    minors = parse_minors(versions)
    memory = None if node_memory is None else parse_node_memory(node_memory)
    paths = paths or []
    if all_namespaces:
        namespace = None
    # Parsed objects have no cycles, so garbage collection only costs time.
    gc.disable()
    if live:
        for flag, value in {"--render": render, "--download": download, "-f": values, "--exclude": exclude}.items():
            if value:
                raise UsageError(f"{flag} reads files and --live reads a cluster: remove one of them")
        name = _select_live_name(paths, name)
        flags = [f"--as={user}"] if user else []
        cluster = ClusterReader(context, kubeconfig, namespace, flags=flags)
        selection = select_from_cluster(cluster, selector, name, all_namespaces=all_namespaces)
    elif selector or context or kubeconfig or user:
        raise UsageError("--selector, --context, --kubeconfig and --as require --live")
    elif not paths:
        raise UsageError("nothing to explain: pass files, directories, - for standard input, or --live")
    else:
        with select_input(
            paths, namespace=namespace, exclude=exclude, values=values, render=render, download=download
        ) as files:
            selection = select_from_files(files, name, minors or CHECKED_MINORS)
        printing.warn_about_unused_patterns(files.listing.exclusions)
    minors = minors or selection.minors or CHECKED_MINORS
    report = None
    if selection.pod:
        report = inspect_named_pod(selection, selection.pod, cluster.flags)
        if report.node and not memory:
            memory = report.node.memory_bytes
    explainer = Explainer(minors, memory, selection.workloads_per_file, selection.kubectl_flags)
    if as_json:
        has_errors = _show_json(selection, explainer, report, name)
        printing.show_problems(selection.finder.account.problems, details=details)
    else:
        has_errors = _show_text(selection, explainer, report, name, details=details, live=live)
    if caveat := explain_unchecked(minors):
        console.warn(caveat)
    if has_errors or selection.finder.account.has_errors:
        return EXIT_USAGE
    if not selection.records:
        source = "cluster" if live else ", ".join(paths)
        filters = {"name": name, "namespace": namespace, "labels": selector}
        raise UsageError(f"{source}: {_explain_empty(selection, filters, live=live)}")
    return EXIT_OK


def _select_live_name(paths: Sequence[str], name: str | None) -> str | None:
    """Return the name to look for in a cluster, which is the argument or the value of --name."""
    names = list(paths)
    if name:
        names.append(name)
    if len(names) > 1 or "-" in paths:
        raise UsageError("--live takes no files and at most one name; select several pods with -l or -n")
    return paths[0] if paths else name


def _explain_empty(selection: PodSelection, filters: Mapping[str, str | None], *, live: bool) -> str:
    """Say why no pod was selected."""
    wanted = " and ".join(f"{key} {value}" for key, value in filters.items() if value)
    account = selection.finder.account
    is_unevaluated = bool(account.unevaluated) and not (live or selection.workloads_per_file)
    if wanted and not is_unevaluated:
        return f"no pod with {wanted}"
    if live or account.unevaluated or account.excluded:
        return "no pod to explain"
    return NO_PODS


def _concerns(entry: Unjudged, name: str | None) -> bool:
    """Return whether input that was not evaluated is about the named workload, or applies to its pods."""
    if not name or entry.gap in OF_PODS:
        return True
    return entry.subject is not None and is_named(entry.subject, name)


def _show_text(
    selection: PodSelection,
    explainer: Explainer,
    report: LiveReport | None,
    name: str | None,
    *,
    details: bool,
    live: bool,
) -> bool:
    """Print trees or a table, and then what was not explained. Return whether a pod is unreadable."""
    records = merge_replicas(selection.records)
    if details or name or len(records) <= MAX_TREES:
        has_errors = _show_trees(selection, records, explainer, report, details=details)
    else:
        has_errors = _show_table(records, explainer, live=live)
    account = selection.finder.account
    if details or not records:
        printing.show_lists(account, details=details, has_answer=bool(records))
        return has_errors
    if name:
        printing.show_unevaluated(entry for entry in account.unevaluated if _concerns(entry, name))
    printing.show_summary(account, account.unevaluated)
    return has_errors


def _show_trees(
    selection: PodSelection,
    records: Sequence[PodRecord],
    explainer: Explainer,
    report: LiveReport | None,
    *,
    details: bool,
) -> bool:
    """Print each full answer as soon as it is computed, problems first. Return whether a pod is unreadable."""
    has_errors = False
    gc.enable()
    for number, record in enumerate(sorted(records, key=rank_by_incidents)):
        if number:
            console.show("")
        result = explainer.explain(record)
        has_actual = report is not None and bool(report.cgroups) and selection.is_named_pod(record)
        diagnoses = diagnose(record, explainer)
        show_explanation(record, result, diagnoses, details=details, has_actual=has_actual)
        if result.error:
            has_errors = True
    if details and records:
        node = assume_node(explainer.minors[-1], DEFAULT_NODE_MEMORY)
        console.show(f"\n{format_legend(node)}", "dim")
    if report and selection.pod:
        show_report(report, selection.pod)
    return has_errors


def _show_table(records: Sequence[PodRecord], explainer: Explainer, *, live: bool) -> bool:
    """Print the table and its totals. Return whether a pod is unreadable."""
    rows = table.summarize_all(records, explainer)
    if problems := table.format_problems(rows):
        console.show(f"{problems}\n", "bold")
    # In a pipe, a row stays on one line for grep.
    width = console.output().width if sys.stdout.isatty() else sys.maxsize
    for line in table.format_table(rows, width, has_files=not live):
        print(mask_secrets(line))
    console.show("\n".join(["", *table.format_totals(rows)]), "bold")
    topics = "causes, cgroup settings" if problems else "cgroup settings"
    console.show(f"For {topics} and advice, add --name NAME or --details.", "dim")
    return any(summary.qos == table.ERROR for _, summary in rows)


def _show_json(selection: PodSelection, explainer: Explainer, report: LiveReport | None, name: str | None) -> bool:
    """Print one pod per line. Return whether a pod is unreadable."""
    documents: dict[Case, str] = {}
    sizes = set()
    has_errors = False
    record_by_case = {record.case: record for record in selection.records}
    for case, record in record_by_case.items():
        result = explainer.explain(record)
        documents[case] = encode_json(result.as_json())
        if result.error:
            has_errors = True
        else:
            sizes.add(result.node_memory)

    def encode_pod(record: PodRecord) -> str:
        pod_document = record.as_json()
        diagnoses = diagnose(record, explainer) if record.incidents else []
        pod_document["problems"] = [diagnosis.as_json() for diagnosis in diagnoses]
        if report and selection.is_named_pod(record):
            pod_document["live"] = asdict(report)
        return merge_encoded(encode_json(pod_document), documents[record.case])

    account = selection.finder.account
    # An entry that is no object, such as a chart, may contain the named workload.
    unexplained = [entry for entry in account.unevaluated if not entry.subject or _concerns(entry, name)]
    default_size = explainer.node_memory or DEFAULT_NODE_MEMORY
    console.show_json_lines(
        {
            "node_memory": sizes.pop() if len(sizes) == 1 else default_size,
            "unchecked_versions": list_unchecked(explainer.minors),
            "pods": map(encode_pod, selection.records),
            "unexplained": (encode_json(describe_unevaluated(entry)) for entry in unexplained),
            **account.describe_omissions(),
        }
    )
    return has_errors
