"""`lab fetch` prepares the components of a local node in advance, and exports them for other machines."""

import shlex
import tempfile
from pathlib import Path
from typing import Annotated

import typer

from lab.cli.setup import Distro, get_cache_folder, open_releases
from lab.core.model import UsageError
from lab.terminal import console
lazy from lab.kubernetes import Kubernetes
lazy from lab.kubernetes.export import export_binaries
lazy from lab.nodes.contract import NodeOptions
lazy from lab.nodes.local.provider import LocalProvider
lazy from lab.runner.cells import make_cells
lazy from lab.runner.prebuild import build_missing


def fetch(
    versions: Annotated[str, typer.Argument(help="Comma-separated versions, such as v1.36.5,v1.37.1.")],
    distro: Annotated[Distro, typer.Option("--distro", help="Kubernetes distribution.")] = "upstream",
    artifacts: Annotated[
        Path | None, typer.Option("--artifacts", envvar="LAB_ARTIFACTS", help="Folder with binaries.")
    ] = None,
    to: Annotated[
        Path | None, typer.Option("--to", metavar="FOLDER", help="Export them for LAB_ARTIFACTS on another machine.")
    ] = None,
) -> None:
    """Download the binaries and the local node image, so that later runs work offline."""
    provider = LocalProvider(get_cache_folder(), artifacts, NodeOptions(), console.say)
    provider.is_exporting = to is not None
    provider.require_ready()
    cells = make_cells(open_releases(), distro, versions, (), ())
    if to:
        _create_folder(to)
    kubernetes = Kubernetes(cache=get_cache_folder(), artifacts=artifacts, node_scripts={}, progress=console.say)
    provider.replace_unpatched_kernel()
    with console.progress_display.live(fork=True):
        build_missing(cells, kubernetes, provider, console.say, console.progress_display, with_addons=True)
    for cell in cells:
        kubernetes.prepare(cell)
    with_addons = [cell for cell in cells if not kubernetes.prepare_addons(cell).problem]
    provider.prepare()
    labels = ", ".join(cell.label for cell in cells)
    console.show(f"Cached: {labels}.")
    problems = {kubernetes.prepare_addons(cell).problem for cell in cells}
    problems.discard("")
    for problem in sorted(problems):
        console.show(f"Not cached: {problem}, so a kept cluster will have no Services or DNS.", "yellow")
    if to:
        console.say(f"exporting to {to}")
        export_binaries(kubernetes.releases, cells, to, with_addons)
        provider.export(to)
        console.show(f"Exported. On any x86-64 Linux, set LAB_ARTIFACTS={shlex.quote(str(to))}")


def _create_folder(folder: Path) -> None:
    try:
        folder.mkdir(parents=True, exist_ok=True)
        tempfile.TemporaryFile(dir=folder).close()
    except OSError as error:
        raise UsageError(f"--to {folder}: {error.strerror}; specify a writable folder") from error
