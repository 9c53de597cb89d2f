"""`lab try`: run the user's pods on real nodes, or dry-run them on the user's cluster."""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from lab.cli.accounting import show_last_line, show_problems, show_unevaluated
from lab.cli.provider_options import NODES, NodeFlags, add_node_flags
from lab.cli.scan import RenderOption
from lab.cli.setup import set_verbose
from lab.cli.try_plan import TryFlags, check_flags, choose_default_versions, make_plan
from lab.core.model import (
    EXIT_OK,
    EXIT_UNKNOWN,
    Interrupted,
    LabError,
    combine_exit_codes,
)
from lab.core.texts import printable
from lab.manifest.workloads import ACCOUNT, PROGRAM_KINDS, Object, Workload
from lab.rules.validation import find_validation_errors
from lab.terminal import console
from lab.tools.common.unevaluated import Unevaluated, UnevaluatedReason
from lab.tools.inputs.load import collect_workloads
from lab.tools.inputs.walk import Walker
from lab.tools.tryout import renderings
from lab.workloads.watch.helm_hooks import is_installed, list_hooks

# The headings in --help. The common options have none, and come first.
REAL_IMAGES = "Real images"
CLUSTER = "Your cluster"


@add_node_flags(prefers_local=True)
def try_pod(
    paths: Annotated[list[str], typer.Argument(help="Manifests, directories, or - for standard input.")],
    *,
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
    results: Annotated[Path | None, typer.Option("--results", help="Keep the results in this directory.")] = None,
    real_images: Annotated[
        bool,
        typer.Option("--real-images", help="Run the pods' own images and watch them.", rich_help_panel=REAL_IMAGES),
    ] = False,
    duration: Annotated[
        int | None,
        typer.Option(
            "--duration",
            min=1,
            max=86400,
            metavar="SECONDS",
            help="For --real-images (default: 30, and up to 300 while a pod is undecided).",
            rich_help_panel=REAL_IMAGES,
        ),
    ] = None,
    find_limit: Annotated[
        bool,
        typer.Option(
            "--find-limit", help="For --real-images: search for memory limits that work.", rich_help_panel=REAL_IMAGES
        ),
    ] = False,
    image_archive: Annotated[
        list[str] | None,
        typer.Option(
            "--image-archive",
            help="REFERENCE=ARCHIVE: load an image, for --real-images or --keep.",
            rich_help_panel=REAL_IMAGES,
        ),
    ] = None,
    live: Annotated[
        bool, typer.Option("--live", help="Get the class from a dry run on your cluster.", rich_help_panel=CLUSTER)
    ] = False,
    context: Annotated[str | None, typer.Option("--context", help="For --live.", rich_help_panel=CLUSTER)] = None,
    kubeconfig: Annotated[str | None, typer.Option("--kubeconfig", help="For --live.", rich_help_panel=CLUSTER)] = None,
    nodes: NodeFlags,
    node_cpus: Annotated[
        int | None, typer.Option("--node-cpus", min=1, metavar="N", help="CPUs of a local node.", rich_help_panel=NODES)
    ] = None,
    node_memory: Annotated[
        str | None, typer.Option("--node-memory", help="Memory of a local node: 2Gi.", rich_help_panel=NODES)
    ] = None,
    kernel_parameter: Annotated[
        list[str] | None,
        typer.Option("--kernel-parameter", help="Boot local nodes with this parameter.", rich_help_panel=NODES),
    ] = None,
    artifacts: Annotated[
        Path | None,
        typer.Option("--artifacts", envvar="LAB_ARTIFACTS", help="Directory with binaries.", rich_help_panel=NODES),
    ] = None,
    verbose: Annotated[
        bool, typer.Option("--verbose", "-v", help="Log every command; show the details and logs of all pods.")
    ] = False,
) -> int:
    """Run your pods on real nodes of several versions and compare their cgroups.

    LimitRanges, quotas, Pod Security labels, RuntimeClasses and PriorityClasses in the input are applied. Values that
    differ from `lab why` are marked.

    Examples:
      lab try web.yaml --versions 1.36,1.37
      lab try web.yaml --versions 1.37 --real-images

    Exit code:
      0  measured or rejected
         with --find-limit: every container has a tested limit
      1  with --real-images: a container was killed, failed or restarted,
         or a deadline passed
      2  invalid input
      3  a pod did not run
         with --real-images: a pod is neither ready nor completed
         with --find-limit: a container has no tested limit
      5  a node failed
    """
    set_verbose(verbose or console.is_verbose())
    flags = TryFlags.from_arguments(locals())
    check_flags(flags, nodes)
    workloads, skipped, walker = _read_workloads(flags)
    if live:
        code = _try_on_cluster(workloads, walker.scopes.objects, flags)
        show_unevaluated(skipped)
    else:
        code = _try_renderings(workloads, skipped, flags, nodes)
    show_last_line(skipped, walker.omissions)
    return code


def _read_workloads(flags: TryFlags) -> tuple[Sequence[Workload], list[Unevaluated], Walker]:
    """Return the workloads of the input, what the answer will not cover, and the walker that read them."""
    # With --live, -n only selects where the dry run takes place.
    namespace = None if flags.live else flags.namespace
    extra_kinds: Sequence[str] = (*PROGRAM_KINDS, ACCOUNT) if flags.real_images else ()
    if flags.live:
        extra_kinds = (ACCOUNT, "Namespace")
    walker = Walker(flags.paths, "try", namespace, extra_kinds, render=flags.render, minors=_list_minors(flags))
    source = "<stdin>" if flags.paths == ["-"] else ", ".join(flags.paths)
    workloads = collect_workloads(walker, walker.stream(), source)
    show_problems(walker.problems)
    if flags.real_images:
        workloads = _skip_hooks(workloads)
    skipped = list(walker.unevaluated)
    if flags.live:
        skipped = [entry for entry in skipped if entry.reason is not UnevaluatedReason.ADMISSION]
    return workloads, skipped, walker


def _list_minors(flags: TryFlags) -> tuple[int, ...]:
    """Return the versions to render charts for."""
    if not flags.render:
        return ()
    if flags.live:
        from lab.tools.tryout.dry_run import read_minor

        return (read_minor(_list_kubectl_flags(flags)),)
    return renderings.list_minors(_choose_versions(flags))


def _choose_versions(flags: TryFlags) -> str:
    return flags.versions or choose_default_versions("upstream", keep=flags.keep or flags.find_limit)


def _skip_hooks(workloads: list[Workload]) -> list[Workload]:
    """Name and leave out the Helm hooks that an installation does not run, unless the input has nothing else."""
    installed = [workload for workload in workloads if is_installed(workload)]
    if not installed:
        return workloads
    for workload in workloads:
        if not is_installed(workload):
            hooks = ", ".join(list_hooks(workload))
            text = f"Skipped {workload.title}: it is a Helm hook ({hooks}), which an installation does not run."
            console.show(printable(text), "yellow")
    return installed


def _try_on_cluster(workloads: Sequence[Workload], objects: Sequence[Object], flags: TryFlags) -> int:
    from lab.tools.tryout.dry_run import dry_run

    if flags.namespace:
        workloads = [replace(workload, placed_in=flags.namespace) for workload in workloads]
    return dry_run(workloads, _list_kubectl_flags(flags), objects)


def _list_kubectl_flags(flags: TryFlags) -> list[str]:
    values = {"--context": flags.context, "--kubeconfig": flags.kubeconfig}
    return [f"{flag}={value}" for flag, value in values.items() if value]


def _try_renderings(
    workloads: Sequence[Workload], skipped: Sequence[Unevaluated], flags: TryFlags, nodes: NodeFlags
) -> int:
    """Run on each version only the pods that a chart renders for it."""
    groups = renderings.group_versions(workloads, _choose_versions(flags))
    # The search reports that it takes only one version.
    if len(groups) < 2 or flags.find_limit:
        return _try_on_nodes(workloads, skipped, flags, nodes)
    console.show(
        "A chart renders different pods for these versions, so each runs its own. The groups below are not compared "
        "with each other: for that, pass the output of `helm template`.",
        "yellow",
    )
    codes = []
    for versions, own in groups:
        console.show(f"\nRendered for {versions}:", "bold")
        if own:
            codes.append(_try_on_nodes(own, (), replace(flags, versions=versions), nodes))
        else:
            console.show("No pod.")
    show_unevaluated(skipped)
    return combine_exit_codes(codes)


def _try_on_nodes(
    workloads: Sequence[Workload], skipped: Sequence[Unevaluated], flags: TryFlags, nodes: NodeFlags
) -> int:
    from lab.tools.tryout.output import answer
    from lab.tools.tryout.run import run_pods

    valid = []
    code = EXIT_OK
    for workload in workloads:
        is_rejected = _show_rejection(workload)
        if not is_rejected:
            valid.append(workload)
        elif flags.real_images:
            code = EXIT_UNKNOWN
    if not valid:
        show_unevaluated(skipped)
        return code
    kept: list[str] = []
    with tempfile.TemporaryDirectory(prefix="lab-try-") as folder, console.closing_lines(kept):
        plan, lab = make_plan(valid, Path(folder), flags, nodes)
        try:
            readings, run_code = run_pods(plan, lab, kept.append)
        except (Interrupted, LabError):
            if flags.find_limit:
                answer.show_unfinished_search(valid, plan, lab, is_kept=flags.results is not None)
            raise
        if flags.gate:
            console.show(f"With {', '.join(flags.gate)}:")
        answer_code = answer.show(valid, readings, real_images=flags.real_images, find_limit=flags.find_limit)
        show_unevaluated(skipped)
    return combine_exit_codes([code, run_code, answer_code])


def _show_rejection(workload: Workload) -> bool:
    """Report an invalid pod without booting a node. Return whether it is invalid."""
    if errors := "; ".join([*workload.errors, *find_validation_errors(workload.spec)]):
        console.show(f"{printable(workload.origin)}\nRejected: {printable(errors)}.", "red")
    return bool(errors)
