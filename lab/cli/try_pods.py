"""`lab try`: run the user's pods on real nodes, or dry-run them on the user's cluster."""

from __future__ import annotations

import os
import tempfile
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, NamedTuple

import typer

from lab.cli import console
from lab.cli.accounting import show_last_line, show_problems, show_unevaluated
from lab.cli.provider_options import NodeFlags, with_provider_options
from lab.cli.scan import RenderOption
from lab.cli.setup import get_cache_folder, make_lab, open_releases, parse_node_memory, warn_about_real_images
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
from lab.core.texts import printable
from lab.manifest.load import collect_workloads
from lab.manifest.pods import make_pod_name
from lab.manifest.unevaluated import Reason
from lab.manifest.walk import Walker
from lab.manifest.workloads import PROGRAM_KINDS, Workload
from lab.rules.validation import find_validation_errors

if TYPE_CHECKING:
    from lab.results.reading import Reading
    from lab.runner.records import Lab, Plan


class Request(NamedTuple):
    """The flags that decide the nodes and stages. ``size`` has the CPUs and MiB, or 0 to fit the pods."""

    versions: str
    gates: Sequence[str]
    size: tuple[int, int]
    results: Path
    artifacts: Path | None
    cpu: bool
    keep: bool
    find_limit: bool
    archives: Mapping[str, str]
    """The paths of image archives by reference."""


@with_provider_options
def try_pod(
    paths: Annotated[list[str], typer.Argument(help="Manifests, directories, or - for standard input.")],
    versions: Annotated[
        str,
        typer.Option(
            "--versions", help="v1.36.5,v1.37.1 (default: 1.36,1.37; the newest with --keep or --find-limit)."
        ),
    ] = "",
    namespace: Annotated[
        str | None, typer.Option("--namespace", "-n", help="Only this namespace, and pods without one.")
    ] = None,
    render: RenderOption = False,
    gate: Annotated[
        list[str] | None, typer.Option("--gate", help="NAME=false for all components; NAME=false@kubelet for one.")
    ] = None,
    cpu: Annotated[bool, typer.Option("--cpu", help="Also measure CPU next to a busy neighbour.")] = False,
    keep: Annotated[bool, typer.Option("--keep", help="Keep the cluster for eight hours, to work in.")] = False,
    node_cpus: Annotated[int | None, typer.Option("--node-cpus", min=1, help="CPUs of a local node.")] = None,
    node_memory: Annotated[str | None, typer.Option("--node-memory", help="Memory of a local node: 2Gi.")] = None,
    real_images: Annotated[
        bool, typer.Option("--real-images", help="Run the pods' own images and watch them.")
    ] = False,
    duration: Annotated[
        int | None,
        typer.Option("--duration", min=1, max=86400, metavar="SECONDS", help="For --real-images (default: 30)."),
    ] = None,
    find_limit: Annotated[
        bool, typer.Option("--find-limit", help="For --real-images: raise memory limits until the pods survive.")
    ] = False,
    image_archive: Annotated[
        list[str] | None,
        typer.Option("--image-archive", help="REFERENCE=ARCHIVE: load an image, for --real-images or --keep."),
    ] = None,
    kernel_parameter: Annotated[
        list[str] | None, typer.Option("--kernel-parameter", help="Boot local nodes with this parameter.")
    ] = None,
    live: Annotated[bool, typer.Option("--live", help="Get the class from a dry run on your cluster.")] = False,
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

    LimitRanges, quotas, Pod Security labels, RuntimeClasses and PriorityClasses in the input are applied. Values that
    differ from `lab why` are marked. Exit code: 0 measured or rejected, 2 invalid input, 3 a pod did not run, 5 a node
    failed. With --real-images: 1 a container was killed, failed or restarted, 3 one did not start or is not ready.
    With --find-limit: 0 every container has a tested limit, 3 one has none.
    """
    cluster_flags = {"--context": context, "--kubeconfig": kubeconfig}
    node_flags: JSON = {
        "--versions": versions, "--gate": gate, "--cpu": cpu, "--results": results, "--keep": keep,
        "--node-cpus": node_cpus, "--node-memory": node_memory, "--real-images": real_images,
        "--kernel-parameter": kernel_parameter, "--duration": duration, "--image-archive": image_archive,
        "--find-limit": find_limit,
        **nodes.list_flags(),
        "--artifacts": artifacts is not None and artifacts != Path(os.environ.get("LAB_ARTIFACTS", "")),
    }  # fmt: skip
    if live:
        _reject("--live uses your cluster and starts no node: remove", node_flags)
    else:
        _reject("only --live uses your cluster: add it, or remove", cluster_flags)
    size = node_cpus or 0, 0 if node_memory is None else max(1, parse_node_memory(node_memory) >> 20)
    tables: JSON = {"node": {"real_images": real_images, "kernel_parameters": kernel_parameter or []}}
    if real_images:
        from lab.nodes import preflight

        if cpu:
            raise UsageError("--cpu replaces the pods' commands with a busy loop: remove it, or --real-images")
        tables["stages"] = {"watch": {"duration_s": duration} if duration else {}}
        preflight.require([preflight.check_system(is_local=True)])
        warn_about_real_images(artifacts)
    else:
        _reject(
            "only --real-images runs your images: add it, or remove",
            {"--duration": duration, "--find-limit": find_limit},
        )
    if image_archive and not (real_images or keep):
        raise UsageError("only --real-images and --keep use your images: add one of them, or remove --image-archive")
    archives = _parse_archives(image_archive or ())
    # With --live, -n only selects where the dry run takes place.
    walker = Walker(paths, "try", None if live else namespace, PROGRAM_KINDS if real_images else (), render=render)
    workloads = collect_workloads(walker, walker.stream(), "<stdin>" if paths == ["-"] else ", ".join(paths))
    show_problems(walker.problems)
    skipped = [entry for entry in walker.unevaluated if not (live and entry.reason is Reason.ADMISSION)]
    if live:
        from lab.cli.try_live import dry_run

        flags = {"--namespace": namespace, **cluster_flags}
        code = dry_run(workloads, [f"{flag}={value}" for flag, value in flags.items() if value])
        show_unevaluated(skipped)
    else:
        valid = [workload for workload in workloads if not _show_rejection(workload)]
        code = EXIT_UNKNOWN if real_images and len(valid) < len(workloads) else EXIT_OK
        with ExitStack() as stack:
            if valid:
                folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="lab-try-")))
                request = Request(
                    versions, gate or (), size, results or folder, artifacts, cpu, keep, find_limit, archives
                )
                plan, lab = _make_plan(valid, folder, tables, request, nodes)
                stack.enter_context(console.closing_lines(lab.kept))
                code = combine_exit_codes([code, _measure(valid, plan, lab, request)])
            show_unevaluated(skipped)
    show_last_line(skipped)
    return code


def _reject(message: str, flags: JSON) -> None:
    if given := ", ".join(flag for flag, value in flags.items() if value):
        raise UsageError(f"{message} {given}")


def _parse_archives(texts: Sequence[str]) -> dict[str, str]:
    archives = {}
    for text in texts:
        reference, _, path = text.partition("=")
        if not reference or not path:
            raise UsageError(f"--image-archive {text!r} is not REFERENCE=ARCHIVE, such as app:1=app.tar")
        if reference in archives:
            raise UsageError(f"--image-archive names {reference} twice: remove one")
        archives[reference] = str(Path(path).expanduser().absolute())
    return archives


def _show_rejection(workload: Workload) -> bool:
    """Report an invalid pod without booting a node. Return whether it is invalid."""
    if errors := "; ".join([*workload.errors, *find_validation_errors(workload.spec)]):
        console.show(f"{printable(workload.origin)}\nRejected: {printable(errors)}.", "red")
    return bool(errors)


def _make_plan(
    workloads: Sequence[Workload], folder: Path, tables: JSON, request: Request, nodes: NodeFlags
) -> tuple[Plan, Lab]:
    from lab.nodes import preflight
    from lab.nodes.local import kernel
    from lab.nodes.local.provider import USER_MODE, choose_engine
    from lab.runner import adhoc
    from lab.runner.cells import make_cells
    from lab.runner.plan import choose_distro
    from lab.runner.sizing import Size, add_room_to_grow
    from lab.stages.limits.stage import SAMPLING_STAGE, SEARCH_STAGE

    versions, gates, size, results, artifacts, cpu, keep, find_limit, archives = request
    # A token in the environment must not make a quick question cost money.
    provider, chosen = nodes.choose(default="local"), Size(*size)
    if any(chosen) and not provider.is_local:
        raise UsageError(f"--node-cpus and --node-memory size a local node: remove them, or provider {provider.name}")
    if archives and not provider.is_local:
        raise UsageError(f"--image-archive needs a local node: remove it, or provider {provider.name}")
    preflight.require([preflight.check_system(provider.is_local)])
    distro = choose_distro(provider)
    versions = versions or choose_default_versions(distro, keep=keep or find_limit)
    cells = make_cells(open_releases(), distro, versions, gates, ())
    if find_limit and len(cells) > 1:
        raise UsageError(f"--find-limit searches on one node: name one version instead of {versions}")
    is_user_mode = provider.is_local and choose_engine(get_cache_folder(), artifacts) == USER_MODE
    kubelet = adhoc.DEFAULT_EVICTION if keep or find_limit or chosen.memory_mib else {}
    experiment = adhoc.build_experiment(workloads, folder, kubelet=kubelet, **tables)
    experiment, kept_images = adhoc.add_archives(experiment, archives, keep=keep)
    experiment = adhoc.fit_node(
        experiment, workloads, chosen, kernel.read_max_cpus() if is_user_mode else None, cpu=cpu
    )
    if find_limit and not chosen.memory_mib:
        experiment = add_room_to_grow(experiment, workloads)
    options = nodes.options(provider, vcpus=experiment.node.cpus, memory_mib=experiment.node.memory_mib)
    lab = make_lab(experiment, provider.name, options, results, artifacts)
    plan = adhoc.build_plan(lab, workloads, cells, cpu=cpu, keep=keep)
    if experiment.node.real_images:
        plan = replace(plan, stages=(SEARCH_STAGE if find_limit else SAMPLING_STAGE,))
    return replace(plan, kept_images=kept_images), lab


def choose_default_versions(distro: str, *, keep: bool) -> str:
    """Return the last minor version without the QoS fix and the first one with it, or the newest for a kept node."""
    from lab.kubernetes.releases import KNOWN
    from lab.rules.qos import CLASS_GATES, FIX_GATE

    if keep:
        return str(KNOWN[distro][-1])
    fixed_minor = CLASS_GATES[FIX_GATE]
    return f"1.{fixed_minor - 1},1.{fixed_minor}"


def _measure(workloads: Sequence[Workload], plan: Plan, lab: Lab, request: Request) -> int:
    """Run the pods on each version, even if a node fails, and print the answer. Return an exit code."""
    from lab.cli import try_cgroups, try_images, try_limit
    from lab.runner import adhoc, execute
    from lab.runner.plan import validate

    validate(plan, lab)
    code = execute.measure(plan, lab)
    by_stage: dict[str, list[Reading]] = {stage.name: [] for stage in plan.stages}
    for reading in sorted(execute.read_results(plan, lab, ()), key=lambda reading: plan.cells.index(reading.cell)):
        if adhoc.is_usable(reading, lab.experiment):
            by_stage[reading.stage].append(reading)
        else:
            console.print_error(f"{reading.cell.label}: {reading.stage}: {reading.problem}")
    if not by_stage[plan.stages[0].name]:
        error = CleanupError if code == CleanupError.exit_code else NodeError
        raise error("the measurement failed on every version; see the errors above")
    if any(len(readings) < len(plan.cells) for readings in by_stage.values()):
        code = combine_exit_codes([code, EXIT_NODE])
    if request.gates:
        console.show(f"With {', '.join(request.gates)}:")
    if request.find_limit:
        show = try_limit.show
    elif lab.experiment.node.real_images:
        show = try_images.show
    else:
        show = try_cgroups.show
    workloads = adhoc.add_namespace_warnings(workloads)
    return combine_exit_codes([code, show(workloads, _choose_titles(workloads), by_stage)])


def _choose_titles(workloads: Sequence[Workload]) -> dict[str, str]:
    """Return a title by pod name. Workloads with the same kind and name get their location and namespace."""
    counts = Counter(workload.title for workload in workloads)
    return {
        make_pod_name(workload): workload.title
        if counts[workload.title] == 1
        else workload.origin + f" in {workload.namespace}" * bool(workload.namespace)
        for workload in workloads
    }
