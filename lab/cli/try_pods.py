"""`lab try`: judge the user's objects and run their pods on real nodes, or dry-run them on the user's cluster."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from lab.cli.accounting import show_last_line, show_problems, show_unevaluated
from lab.cli.provider_options import NODES, NodeFlags, add_node_flags
from lab.cli.scan import RenderOption
from lab.cli.setup import set_verbose
from lab.cli.try_plan import TryFlags, check_flags, choose_versions
from lab.core.texts import printable
from lab.manifest.workloads import ACCOUNT, PROGRAM_KINDS, Workload
from lab.terminal import console
from lab.tools.common.unevaluated import UnevaluatedReason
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
    strict: Annotated[
        bool, typer.Option("--strict", help="Exit with 1 if a later version rejects or harms anything.")
    ] = False,
    as_json: console.JsonOption = False,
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
    """Check your manifests on several versions: every object, then the pods.

    The API server of each version judges every object in a dry run. One pod of each workload then runs on a real node,
    under the LimitRanges, quotas, Pod Security labels, RuntimeClasses and PriorityClasses of the input.

    Examples:
      lab try manifests/ --versions 1.36,1.37 --strict
      lab try web.yaml --versions 1.37 --real-images

    Exit code:
      0  measured or rejected
         with --find-limit: every container has a tested limit
      1  with --strict: an object is newly rejected, a pod no longer runs or
         gets a lower class, or a file or chart could not be judged
         with --real-images: a container was killed, failed or restarted,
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
    if live:
        return _try_on_cluster(flags)
    from lab.cli.try_nodes import try_input
    from lab.tools.check.reading import Selection, read_input

    extra_kinds = (*PROGRAM_KINDS, ACCOUNT) if flags.real_images else ()
    walker = Walker(paths, "try", namespace, extra_kinds, render=render, minors=_list_minors(flags))
    found = list(walker.stream())
    source = read_input(Selection(listing=walker.listing, namespace=namespace, renders=render), lambda: "kubectl")
    needs_pods = real_images or cpu or keep or not source.has_objects
    workloads = collect_workloads(walker, found, _name_input(flags), needs_pods=needs_pods)
    show_problems(walker.problems)
    return try_input(_skip_hooks(workloads) if real_images else workloads, walker, source, flags, nodes)


def _name_input(flags: TryFlags) -> str:
    return "<stdin>" if flags.paths == ["-"] else ", ".join(flags.paths)


def _list_minors(flags: TryFlags) -> tuple[int, ...]:
    """Return the versions to render charts for."""
    if not flags.render:
        return ()
    if flags.live:
        from lab.tools.tryout.dry_run import read_minor

        return (read_minor(_list_kubectl_flags(flags)),)
    return renderings.list_minors(choose_versions(flags))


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


def _try_on_cluster(flags: TryFlags) -> int:
    """Here, -n only selects where the dry run takes place."""
    from lab.tools.tryout.dry_run import dry_run

    walker = Walker(flags.paths, "try", None, (ACCOUNT, "Namespace"), render=flags.render, minors=_list_minors(flags))
    workloads = collect_workloads(walker, walker.stream(), _name_input(flags))
    show_problems(walker.problems)
    if flags.namespace:
        workloads = [replace(workload, placed_in=flags.namespace) for workload in workloads]
    code = dry_run(workloads, _list_kubectl_flags(flags), walker.scopes.objects)
    skipped = [entry for entry in walker.unevaluated if entry.reason is not UnevaluatedReason.ADMISSION]
    show_unevaluated(skipped)
    show_last_line(skipped, walker.omissions)
    return code


def _list_kubectl_flags(flags: TryFlags) -> list[str]:
    values = {"--context": flags.context, "--kubeconfig": flags.kubeconfig}
    return [f"{flag}={value}" for flag, value in values.items() if value]
