"""`lab try`: run the user's pods on real nodes, or dry-run them on the user's cluster."""

from __future__ import annotations

import json
import os
import tempfile
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from lab.cli import console
from lab.cli.provider_options import NodeFlags, with_provider_options
from lab.cli.setup import count_parallel_nodes, get_cache_folder, make_cells, make_lab, warn_about_real_images
from lab.cli.why_tree import show_caveats, show_tree
from lab.core.model import (
    EXIT_NODE,
    EXIT_OK,
    EXIT_UNKNOWN,
    JSON,
    CleanupError,
    NodeError,
    UsageError,
    combine_exit_codes,
)
from lab.core.signals import interrupt_on_signal
from lab.core.texts import printable
from lab.manifest.load import load_workloads
from lab.manifest.pods import build_pod, make_pod_name
from lab.manifest.workloads import CONFIG_KINDS, NAMESPACED_KINDS, Workload
from lab.rules.validation import find_validation_errors

if TYPE_CHECKING:
    from lab.explain.tree import PodTree
    from lab.results.reading import Reading


USED_MIB = 1000
"""The host memory that a node uses while its pods are idle."""


@with_provider_options
def try_pod(
    manifest: Annotated[str, typer.Argument(help="A manifest, a directory, or - for standard input.")],
    versions: Annotated[str, typer.Option("--versions", help="v1.36.5,v1.37.1 (default: the last two known).")] = "",
    gate: Annotated[
        list[str] | None, typer.Option("--gate", help="NAME=false; NAME=false@kubelet or @apiserver for one.")
    ] = None,
    cpu: Annotated[bool, typer.Option("--cpu", help="Also measure CPU next to a busy neighbour.")] = False,
    real_images: Annotated[
        bool, typer.Option("--real-images", help="Run the pods' own images and watch them.")
    ] = False,
    duration: Annotated[
        int | None,
        typer.Option("--duration", min=1, max=86400, metavar="SECONDS", help="For --real-images (default: 30)."),
    ] = None,
    image_archive: Annotated[
        list[str] | None,
        typer.Option("--image-archive", help="For --real-images: REFERENCE=ARCHIVE, instead of a registry."),
    ] = None,
    kernel_parameter: Annotated[
        list[str] | None, typer.Option("--kernel-parameter", help="Boot local nodes with this parameter.")
    ] = None,
    live: Annotated[bool, typer.Option("--live", help="Get the class from a dry run on your cluster.")] = False,
    namespace: Annotated[str | None, typer.Option("--namespace", "-n", help="For --live.")] = None,
    context: Annotated[str | None, typer.Option("--context", help="For --live.")] = None,
    kubeconfig: Annotated[str | None, typer.Option("--kubeconfig", help="For --live.")] = None,
    results: Annotated[Path | None, typer.Option("--results", help="Keep the results in this directory.")] = None,
    artifacts: Annotated[
        Path | None, typer.Option("--artifacts", envvar="LAB_ARTIFACTS", help="Directory with binaries.")
    ] = None,
    *,
    nodes: NodeFlags,
) -> int:
    """Run your pods on real nodes of several versions and compare their cgroups.

    LimitRanges, ResourceQuotas, RuntimeClasses and PriorityClasses in the input are applied. Values that differ from
    `lab why` are marked. Exit code: 0 measured or rejected, 2 invalid input, 3 a pod did not run, 5 a node failed.
    With --real-images: 1 a container was killed, failed or restarted, 3 one did not start or is not ready.
    """
    cluster_flags = {"--namespace": namespace, "--context": context, "--kubeconfig": kubeconfig}
    node_flags: JSON = {"--versions": versions, "--gate": gate, "--cpu": cpu, "--results": results}
    image_flags = {"--duration": duration, "--image-archive": image_archive}
    node_flags |= {"--real-images": real_images, "--kernel-parameter": kernel_parameter, **image_flags}
    node_flags["--artifacts"] = artifacts is not None and artifacts != Path(os.environ.get("LAB_ARTIFACTS", ""))
    node_flags |= {"--provider": nodes.provider, **{f"--{name.replace('_', '-')}": True for name in nodes.given}}
    if unused := ", ".join(flag for flag, value in (node_flags if live else cluster_flags).items() if value):
        raise UsageError(
            f"--live uses your cluster and starts no node: remove {unused}"
            if live
            else f"only --live uses your cluster: add it, or remove {unused}"
        )
    settings: JSON = {"node": {"real_images": real_images, "kernel_parameters": kernel_parameter or []}}
    if real_images:
        from lab.cli import try_images
        from lab.nodes import preflight

        if cpu:
            raise UsageError("--cpu replaces the pods' commands with a busy loop: remove it, or --real-images")
        settings |= try_images.build_settings(duration, image_archive or ())
        preflight.require([preflight.check_system(is_local=True)])
        warn_about_real_images(artifacts)
    elif unused := ", ".join(flag for flag, value in image_flags.items() if value):
        raise UsageError(f"only --real-images runs your images: add it, or remove {unused}")
    kinds = CONFIG_KINDS if real_images else ()
    workloads = load_workloads(manifest, lambda note: console.show_line(f"Skipped {printable(note)}"), kinds)
    if live:
        return _dry_run(workloads, [f"{flag}={value}" for flag, value in cluster_flags.items() if value])
    # Invalid pods are reported without booting a node.
    for workload in workloads:
        if errors := "; ".join(find_validation_errors(workload.spec)):
            console.show(f"{printable(workload.title)}\nRejected: {printable(errors)}.", "red")
    valid = [workload for workload in workloads if not any(find_validation_errors(workload.spec))]
    rejected = EXIT_UNKNOWN if real_images and len(valid) < len(workloads) else EXIT_OK
    if not (workloads := valid):
        return rejected
    with tempfile.TemporaryDirectory(prefix="lab-try-") as folder:
        readings, code = _measure(
            workloads, Path(folder), settings, versions, gate or (), cpu, results, artifacts, nodes
        )
        if gate:
            console.show(f"With {', '.join(gate)}:")
        titles = _choose_titles(workloads)
        if real_images:
            return combine_exit_codes([code, rejected, try_images.show(workloads, titles, readings["watch"])])
        codes = [
            code,
            *(_show(workload, titles[make_pod_name(workload)], readings["kernel"]) for workload in workloads),
        ]
        _show_substitutions(titles, readings["kernel"])
        memory = float(readings["kernel"][0].environment.must_agree["memory_class"].split()[0]) / 1024
        console.show(f"oom_score_adj is for a node with {memory:.1f} GiB; see `lab why --node-memory`.", "dim")
        if cpu:
            codes.append(_show_cpu(workloads, readings["cpu"]))
    return combine_exit_codes(codes)


def _measure(
    workloads: Sequence[Workload],
    folder: Path,
    settings: JSON,
    versions: str,
    gates: Sequence[str],
    cpu: bool,
    results: Path | None,
    artifacts: Path | None,
    nodes: NodeFlags,
) -> tuple[dict[str, list[Reading]], int]:
    """Run the pods on each version, even if a node fails. Return the readings by stage, and an exit code."""
    from lab.kubernetes import releases
    from lab.nodes import preflight
    from lab.nodes.local import kernel
    from lab.nodes.local.provider import USER_MODE, choose_engine
    from lab.results.reading import read_all
    from lab.rules.quantities import parse_memory_bytes
    from lab.runner import run as lifecycle
    from lab.runner.plan import validate
    from lab.stages import adhoc, by_name, select
    from lab.stages.contract import Options
    from lab.stages.cpu.check import compute_required_cpus

    # A token in the environment must not make a quick question cost money.
    provider = nodes.choose(default="local")
    preflight.require([preflight.check_system(provider.is_local)])
    distro = "upstream" if provider.is_local else "k3s"
    cells = make_cells(distro, versions or ",".join(releases.KNOWN[distro][-2:]), gates, ())
    is_user_mode = provider.is_local and choose_engine(get_cache_folder(), artifacts) == USER_MODE
    huge_pages = {} if is_user_mode else adhoc.count_huge_pages(workloads)
    node = settings["node"] | {"hugepages": huge_pages}
    experiment = adhoc.build_experiment(workloads, folder, **settings | {"node": node})
    real_images = experiment.node.real_images
    if cpu and len({experiment.cases[name].namespace for name in experiment.pods}) > 1:
        raise UsageError("--cpu needs pods with the same LimitRanges and ResourceQuotas: try one namespace at a time")
    min_cpus = max(compute_required_cpus(experiment).values()) if cpu else 1
    max_cpus = kernel.read_max_cpus() if is_user_mode else None
    limit_cpus, limit_mib = adhoc.measure_limits(workloads) if real_images else (0, 0)
    cpus, memory_mib = adhoc.size_node(workloads, max_cpus, max(min_cpus, min(limit_cpus, max_cpus or limit_cpus)))
    memory_mib = max(memory_mib, limit_mib + adhoc.SYSTEM_MIB)
    memory_mib += sum(count * parse_memory_bytes(size) for size, count in huge_pages.items()) >> 20
    options = nodes.options(provider, vcpus=cpus, memory_mib=memory_mib)
    lab = make_lab(experiment, provider.name, options, results or folder, artifacts)
    plan = lifecycle.Plan(
        run_id=lifecycle.new_run_id(),
        cells=cells,
        stages=select(None, experiment) if real_images else (adhoc.STAGE, *([by_name["cpu"]] if cpu else [])),
        options=Options(quick=True, reps=1),
        seed=0,
        parallel=count_parallel_nodes(USED_MIB + limit_mib) if provider.is_local else 1,
    )
    if real_images or experiment.node.kernel_parameters:
        validate(plan, lab)
    lab.provider.require_ready()
    with interrupt_on_signal():
        code = lifecycle.run(plan, lab)
    attempts = [attempt for attempt in lab.store.attempts(quick=True) if attempt.run_id == plan.run_id]
    readings = read_all(attempts, lab.claims)
    readings.sort(key=lambda reading: cells.index(reading.cell))
    for reading in readings:
        if reading.observation is None or (real_images and reading.problem):
            console.print_error(f"{reading.cell.label}: {reading.stage}: {reading.problem}")
    valid = [
        reading for reading in readings if reading.observation is not None and not (real_images and reading.problem)
    ]
    if not any(reading.stage == plan.stages[0].name for reading in valid):
        error = CleanupError if code == CleanupError.exit_code else NodeError
        raise error("the measurement failed on every version; see the errors above")
    if len(valid) < len(cells) * len(plan.stages):
        code = combine_exit_codes([code, EXIT_NODE])
    return {stage.name: [reading for reading in valid if reading.stage == stage.name] for stage in plan.stages}, code


def _choose_titles(workloads: Sequence[Workload]) -> dict[str, str]:
    """Return a title by pod name. Workloads with the same kind and name get their location."""
    counts = Counter(workload.title for workload in workloads)
    return {
        make_pod_name(workload): workload.title
        + (" ({}:{})".format(*workload.location) if counts[workload.title] > 1 else "")
        for workload in workloads
    }


def _show(workload: Workload, title: str, readings: Sequence[Reading]) -> int:
    """Print a pod's cgroups on each version, or why it did not run. Return an exit code."""
    from lab.explain import tree
    from lab.observe.node import NodeSnapshot
    from lab.stages.adhoc import read_failures
    from lab.stages.admission import read_admissions
    from lab.stages.context import REJECTED

    console.show(f"\n{printable(title)}", "bold")
    show_caveats(workload)
    pod_name = make_pod_name(workload)
    errors = [read_failures(run.raw()).get(pod_name, "") for run in readings]
    messages: dict[tuple[str, str], list[str]] = {}
    for run, error in zip(readings, errors, strict=True):
        admission = read_admissions(run.raw()).get(pod_name)
        lines = [(f"API server warning: {text}", "yellow") for text in (admission.warnings if admission else ())]
        if error and admission and admission.qos:
            lines.append((f"admitted as {admission.qos}", "bold"))
        for line in [*lines, (error, "red")] if error else lines:
            messages.setdefault(line, []).append(run.cell.version)
    for (text, style), versions in messages.items():
        console.show(f"{' and '.join(versions)}: {printable(text)}", style)
    running = [run for run, error in zip(readings, errors, strict=True) if not error]
    if running:
        names = [run.cell.version for run in running]
        nodes = [run.observation for run in running if isinstance(run.observation, NodeSnapshot)]
        trees = [tree.build_observed(node.pods[pod_name]) for node in nodes]
        differing, unexpected = show_tree(names, trees, expected=[_compute_tree(workload, run) for run in running])
        if len(names) > 1:
            summary = f"{differing} value{'s differ' if differing > 1 else ' differs'}."
            console.show(summary if differing else f"The same on {' and '.join(names)}.", "bold")
        if unexpected:
            console.show(
                "`lab why` computes the marked values incorrectly: please report this with your manifest.", "red"
            )
    return EXIT_UNKNOWN if any(error and not error.startswith(REJECTED) for error in errors) else EXIT_OK


def _show_substitutions(titles: dict[str, str], readings: Sequence[Reading]) -> None:
    from lab.stages.admission import format_substitutions, read_admissions

    admissions = [entry for run in readings for entry in read_admissions(run.raw()).items()]
    console.show("")
    for line in format_substitutions({titles[name]: pod.substitutions for name, pod in admissions if pod.qos}):
        console.show(printable(line), "dim")


def _compute_tree(workload: Workload, reading: Reading) -> PodTree:
    """Compute the tree of `lab why` for this node's feature gates, runc version and memory."""
    from lab.explain.why import explain
    from lab.kubernetes.node_facts import parse_feature_gates, parse_node_facts
    from lab.observe.node import build_node_rules
    from lab.rules.qos import select_behaviour

    raw, cell = reading.raw(), reading.cell
    node = build_node_rules(parse_node_facts(raw["node-facts.txt"]), parse_feature_gates(raw["gates-kubelet.txt"]))
    behaviour = select_behaviour(cell.minor, parse_feature_gates(raw["gates-apiserver.txt"]))
    return explain(workload, cell.minor, behaviour, node).tree


def _show_cpu(workloads: Sequence[Workload], attempts: Sequence[Reading]) -> int:
    views = [(attempt.view or {}).get("pods", {}) for attempt in attempts]
    rows, code = [], EXIT_OK
    for workload in workloads:
        cores = [view.get(make_pod_name(workload), {}).get("cores") for view in views]
        rows.append([printable(workload.title), *("not measured" if n is None else f"{n:.2f} cores" for n in cores)])
        code = EXIT_UNKNOWN if None in cores else code
    console.show_table(["CPU next to a busy neighbour", *(attempt.cell.version for attempt in attempts)], rows)
    return code


def _dry_run(workloads: Sequence[Workload], flags: Sequence[str]) -> int:
    """Print the QoS classes from a server-side dry run, which includes the cluster's webhooks and LimitRanges."""
    from lab.explain.why import explain_stored
    from lab.kubernetes.kubectl import REJECTION
    from lab.nodes.host import Command, LocalHost
    from lab.scan.kubeconfig import require_cluster
    from lab.stages.admission import format_rejection, list_warnings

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
        show_caveats(workload)
    if any(workload.get_context(*NAMESPACED_KINDS) for workload in workloads):
        console.show("Your cluster's LimitRanges and ResourceQuotas apply, not those in the file.", "dim")
    return EXIT_OK
