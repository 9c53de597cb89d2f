"""`lab try`: run the user's pods on real nodes, or dry-run them on the user's cluster."""

from __future__ import annotations

import os
import tempfile
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated

import typer

from lab.cli import console
from lab.cli.provider_options import NodeFlags, with_provider_options
from lab.cli.setup import warn_about_real_images
from lab.core.model import (
    EXIT_OK,
    EXIT_UNKNOWN,
    JSON,
    UsageError,
    combine_exit_codes,
)
from lab.core.texts import printable
from lab.manifest.load import load_workloads
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import CONFIG_KINDS, Workload
from lab.rules.validation import find_validation_errors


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
        from lab.cli.try_live import dry_run

        return dry_run(workloads, [f"{flag}={value}" for flag, value in cluster_flags.items() if value])
    # Invalid pods are reported without booting a node.
    for workload in workloads:
        if errors := "; ".join(find_validation_errors(workload.spec)):
            console.show(f"{printable(workload.title)}\nRejected: {printable(errors)}.", "red")
    valid = [workload for workload in workloads if not any(find_validation_errors(workload.spec))]
    rejected = EXIT_UNKNOWN if real_images and len(valid) < len(workloads) else EXIT_OK
    if not (workloads := valid):
        return rejected
    from lab.cli import try_cgroups, try_nodes

    with tempfile.TemporaryDirectory(prefix="lab-try-") as folder:
        readings, code = try_nodes.measure(
            workloads, Path(folder), settings, versions, gate or (), cpu, results, artifacts, nodes
        )
        if gate:
            console.show(f"With {', '.join(gate)}:")
        titles = _choose_titles(workloads)
        if real_images:
            return combine_exit_codes([code, rejected, try_images.show(workloads, titles, readings["watch"])])
        return combine_exit_codes([code, try_cgroups.show(workloads, titles, readings)])


def _choose_titles(workloads: Sequence[Workload]) -> dict[str, str]:
    """Return a title by pod name. Workloads with the same kind and name get their location."""
    counts = Counter(workload.title for workload in workloads)
    return {
        make_pod_name(workload): workload.title
        + (" ({}:{})".format(*workload.location) if counts[workload.title] > 1 else "")
        for workload in workloads
    }
