"""`lab try`: judge the user's objects and run their pods on real nodes, or dry-run them on the user's cluster."""

from dataclasses import dataclass, replace
from pathlib import Path
from typing import Annotated

import typer

from lab.cli import setup
from lab.cli.options.providers import NODES, NodeFlags, add_node_flags
from lab.terminal import console
from labtools.commands.options import (
    AllowUnjudgedOption,
    DownloadOption,
    ExcludeOption,
    RenderOption,
    ValuesOption,
    make_downloader,
)
from labtools.helm.values_files import open_values
from labtools.tryout.request import TryFlags
lazy from lab.experiment.model import Experiment
lazy from lab.nodes.contract import Provider
lazy from lab.runner.lab import Lab
lazy from labtools.tryout.workflow import try_input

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
        str | None, typer.Option("--namespace", "-n", help="Only this namespace, and pods without a namespace.")
    ] = None,
    render: RenderOption = False,
    download: DownloadOption = False,
    values: ValuesOption = None,
    exclude: ExcludeOption = None,
    gate: Annotated[
        list[str] | None, typer.Option("--gate", help="NAME=false for all components; NAME=false@kubelet for one.")
    ] = None,
    cpu: Annotated[bool, typer.Option("--cpu", help="Also measure CPU next to a busy neighbour.")] = False,
    keep: Annotated[bool, typer.Option("--keep", help="Keep the cluster until you delete it, to work in.")] = False,
    results: Annotated[
        Path | None,
        typer.Option("--results", help="Keep the results here, with the dry runs in _objects/."),
    ] = None,
    strict: Annotated[
        bool, typer.Option("--strict", help="Exit with 1 if a later version rejects or harms anything.")
    ] = False,
    allow_unjudged: AllowUnjudgedOption = False,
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
        int | None,
        typer.Option(
            "--node-cpus",
            min=1,
            metavar="N",
            help="CPUs of a local node; at most 8 without KVM.",
            rich_help_panel=NODES,
        ),
    ] = None,
    node_memory: Annotated[
        str | None,
        typer.Option("--node-memory", help="Memory of a local node: 512Mi or more.", rich_help_panel=NODES),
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

    Each version's API server validates every object in a dry run. One pod of each workload then runs on a real node,
    under the LimitRanges, quotas, Pod Security labels, RuntimeClasses and PriorityClasses of the input.

    Examples:
      lab try manifests/ --versions 1.36,1.37 --strict
      lab try web.yaml --versions 1.37 --real-images

    Exit code:
      0  every pod was measured, or rejected by the API server
         with --find-limit: every container has a tested limit
      1  with --strict: an object is newly rejected, a pod no longer runs or
         gets a lower class, or a file or chart could not be judged
         with --real-images: a container was killed, failed or restarted,
         or a deadline passed
      2  invalid input, or this machine lacks what a node needs
      3  a pod did not run
         with --real-images: a pod is neither ready nor completed
         with --find-limit: a container has no tested limit
      5  a node or an API server failed
      6  a droplet could not be deleted
    """
    setup.set_verbose(verbose or console.is_verbose())
    flags = TryFlags(
        paths=paths,
        versions=versions,
        namespace=namespace,
        render=render or download or bool(values),
        downloader=make_downloader(download),
        exclude=exclude or (),
        gates=gate or (),
        results=results,
        artifacts=artifacts,
        strict=strict,
        allows_unjudged=allow_unjudged,
        as_json=as_json,
        node_cpus=node_cpus or 0,
        node_memory_mib=0 if node_memory is None else max(1, setup.parse_node_memory(node_memory) >> 20),
        kernel_parameters=kernel_parameter or (),
        provider_flags=nodes.list_flags(),
        cpu=cpu,
        keep=keep,
        real_images=real_images,
        duration_s=duration,
        find_limit=find_limit,
        image_archives=image_archive or (),
        live=live,
        context=context,
        kubeconfig=kubeconfig,
    )
    provider = _Nodes(flags=nodes, artifacts=artifacts, cache=setup.get_cache_folder())
    with open_values(values or (), paths) as files:
        return try_input(replace(flags, values=files), provider)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Nodes:
    """See :class:`labtools.tryout.request.Nodes`."""

    flags: NodeFlags
    artifacts: Path | None
    cache: Path

    def choose_provider(self) -> type[Provider]:
        """A token in the environment must not make a quick question cost money."""
        provider = self.flags.choose(default="local")
        # This refuses the flags of another provider.
        self.flags.options(provider)
        return provider

    def make_lab(self, experiment: Experiment, results: Path) -> Lab:
        provider = self.choose_provider()
        options = self.flags.options(provider, vcpus=experiment.node.cpus, memory_mib=experiment.node.memory_mib)
        return setup.make_lab(experiment, provider.name, options, results, self.artifacts)

    def warn_about_real_images(self) -> None:
        setup.warn_about_real_images(self.artifacts)
