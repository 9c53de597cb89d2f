"""`lab check`: have the API servers of two versions judge the user's manifests."""

from __future__ import annotations

import platform
import sys
from contextlib import nullcontext, redirect_stdout
from pathlib import Path
from typing import Annotated

import typer

from lab.cli.setup import get_cache_folder, set_verbose
from lab.core.model import UsageError
from lab.terminal import console
from lab.tools.common.accounting import warn_about_unused_patterns
from lab.tools.common.exclusions import Exclusions
from lab.tools.helm.values_files import open_values
from lab.tools.inputs.listing import Listing

AllowUnjudgedOption = Annotated[bool, typer.Option("--allow-unjudged", help="Let parts that were not judged pass.")]
DownloadOption = Annotated[bool, typer.Option("--download", help="Fetch dependencies and remote bases.")]


def check(
    paths: Annotated[list[str], typer.Argument(hidden=True)],
    *,
    versions: Annotated[
        str | None, typer.Option("--versions", metavar="A,B", help="Default: the two newest known.")
    ] = None,
    namespace: Annotated[
        str | None, typer.Option("--namespace", "-n", metavar="NAME", help="Only this namespace.")
    ] = None,
    exclude: Annotated[
        list[str] | None, typer.Option("--exclude", metavar="PATTERN", help="Leave out paths, as .gitignore does.")
    ] = None,
    values: Annotated[
        list[str] | None, typer.Option("--values", "-f", metavar="FILE", help="The only values for all charts.")
    ] = None,
    download: DownloadOption = False,
    allow_unjudged: AllowUnjudgedOption = False,
    gate: Annotated[
        list[str] | None, typer.Option("--gate", metavar="GATE", help="A feature gate: NAME=false.")
    ] = None,
    artifacts: Annotated[
        Path | None,
        typer.Option(
            "--artifacts", envvar="LAB_ARTIFACTS", show_envvar=False, metavar="DIR", help="Directory with binaries."
        ),
    ] = None,
    as_json: console.JsonOption = False,
    verbose: Annotated[bool, typer.Option("--verbose", "-v", help="List everything; log every command.")] = False,
) -> int:
    """Check files, folders, charts or - on real API servers, without a node.

    Example:
      lab check deploy --versions 1.36,1.37

    Exit code: 0 passed; 1 a new rejection, a lower QoS class, or a part that could not be judged; 2 invalid input
    or system; 5 a server or a tool failed.
    """
    set_verbose(verbose or console.is_verbose())
    _require_system()
    from lab.kubernetes.releases import KNOWN, Releases
    from lab.runner.cells import make_cells, require_all_items
    from lab.tools.check import output, steps
    from lab.tools.check.document import build_document
    from lab.tools.check.reading import Selection, require_namespace, require_paths
    from lab.tools.check.servers import Servers
    from lab.tools.helm.dependencies import Downloader

    if versions is None:
        versions = ",".join(KNOWN["upstream"][-2:])
    require_all_items(versions)
    require_paths(paths)
    require_namespace(namespace)
    if "-" in paths and "-" in (values or ()):
        raise UsageError("standard input cannot have both manifests and values: pass one of them as a file")
    releases = Releases(cache=get_cache_folder(), artifacts=artifacts, progress=console.say)
    cells = make_cells(releases, "upstream", versions, gate or (), ())
    exclusions = Exclusions(exclude or (), paths)
    downloader = Downloader(get_cache_folder()) if download else None
    servers = Servers(releases=releases, cache=get_cache_folder(), log=console.say)
    with open_values(values or ()) as files:
        selection = Selection(
            listing=Listing(paths, exclusions), namespace=namespace, values=files, downloader=downloader
        )
        verdict = steps.check(selection, cells, servers, allows_unjudged=allow_unjudged)
    warn_about_unused_patterns(exclusions)
    with redirect_stdout(sys.stderr) if as_json else nullcontext():
        output.show_verdict(verdict, exclusions)
    if as_json:
        console.show_json(build_document(verdict))
    return verdict.exit_code


def _require_system() -> None:
    if (sys.platform, platform.machine()) != ("linux", "x86_64"):
        raise UsageError(
            f"`lab check` runs etcd and kube-apiserver, which the lab has only for Linux on x86-64, and this is "
            f"{platform.system()} on {platform.machine()}: run it in CI, or use `lab try --host USER@ADDRESS`"
        )
