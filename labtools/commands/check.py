"""`lab check`: have the API servers of two versions judge the user's manifests."""

import platform
import sys
from collections.abc import Sequence
from contextlib import nullcontext, redirect_stdout
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from lab.cli.setup import get_cache_folder, set_verbose
from lab.core.model import Cell, UsageError
from lab.terminal import console
from labtools.commands.options import AllowUnjudgedOption, DownloadOption, select_input
from labtools.reader.walk import require_namespace, require_paths
from labtools.unjudged.printing import warn_about_unused_patterns
lazy from lab.kubernetes.binaries.releases import KNOWN, Releases
lazy from lab.kubernetes.binaries.server_versions import FIRST_RELIABLE_MINOR, choose_release
lazy from lab.runner.cells import make_cells, require_all_items
lazy from labtools.check import output, workflow
lazy from labtools.check.document import build_document
lazy from labtools.check.servers import Servers

CONTAINER_COMMAND = """\
docker run --rm -v "$PWD:/src:ro" -v node-lab:/root/.cache -w /src \\
  condaforge/miniforge3 sh -c "mamba install -qy kubernetes-helm uv &&
  uvx --from git+$NODE_LAB_REPO lab check . --versions 1.36,1.37"
"""


def check(
    paths: Annotated[list[str], typer.Argument(hidden=True)],
    *,
    versions: Annotated[
        str | None,
        typer.Option(
            "--versions",
            metavar="A,B",
            help="Releases, minor versions or folders of binaries. Default: the two newest known.",
        ),
    ] = None,
    namespace: Annotated[
        str | None, typer.Option("--namespace", "-n", metavar="NAME", help="Only this namespace.")
    ] = None,
    exclude: Annotated[
        list[str] | None, typer.Option("--exclude", metavar="PATTERN", help="Leave out paths, as .gitignore does.")
    ] = None,
    values: Annotated[
        list[str] | None,
        typer.Option("--values", "-f", metavar="FILE", help="Values in place of the charts' own values files."),
    ] = None,
    download: DownloadOption = False,
    allow_unjudged: AllowUnjudgedOption = False,
    strict: Annotated[bool, typer.Option("--strict", help="Fail if any object may be unjudged.")] = False,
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
    """Validate manifests, charts and kustomizations on real API servers, without a node.

    Pass files, folders, or - for standard input.

    Example:
      lab check deploy --versions 1.36,1.37

    Exit code: 0 passed; 1 a new rejection, a lower QoS class, or a manifest, chart or kustomization that cannot be
    read, rendered or validated; 2 invalid input or system; 5 a server or a tool failed. Other input that was not
    judged, such as unused or incomplete values, objects without CRDs and unrendered releases, fails only with --strict.
    """
    set_verbose(verbose or console.is_verbose())
    if strict and allow_unjudged:
        raise UsageError("--strict and --allow-unjudged exclude each other: pass only one of them")
    _require_system()
    if versions is None:
        versions = ",".join(KNOWN["upstream"][-2:])
    require_all_items(versions)
    require_paths(paths)
    require_namespace(namespace)
    releases = Releases(cache=get_cache_folder(), artifacts=artifacts, progress=console.say)
    cells = _choose_cells(releases, versions, gate or ())
    servers = Servers(releases=releases, cache=get_cache_folder())
    with select_input(
        paths, namespace=namespace, exclude=exclude, values=values, render=True, download=download
    ) as selection:
        verdict = workflow.check(selection, cells, servers, allows_unjudged=allow_unjudged)
    verdict = replace(verdict, is_strict=strict, typed_versions=versions)
    exclusions = selection.listing.exclusions
    warn_about_unused_patterns(exclusions)
    with redirect_stdout(sys.stderr) if as_json else nullcontext():
        output.show_verdict(verdict, exclusions)
    if as_json:
        console.show_json(build_document(verdict))
    return verdict.exit_code


def _choose_cells(releases: Releases, versions: str, gates: Sequence[str]) -> tuple[Cell, ...]:
    texts = versions.replace(",", " ").split()
    chosen = [choose_release(text, releases, console.note) for text in texts]
    cells = make_cells(releases, "upstream", ",".join(chosen), gates, ())
    if old := [cell.version for cell in cells if cell.minor < FIRST_RELIABLE_MINOR]:
        console.warn(
            f"the answers of {', '.join(old)} can be wrong: before 1.{FIRST_RELIABLE_MINOR}, an unknown field passes, "
            "so a later version seems to reject it newly; up to 1.20, pods are rejected for a missing token"
        )
    return cells


def _require_system() -> None:
    if sys.platform != "linux" or platform.machine() not in ("x86_64", "aarch64"):
        raise UsageError(
            "`lab check` runs etcd and kube-apiserver, which the lab has only for Linux on x86-64 and arm64, and this "
            f"is {platform.system()} on {platform.machine()}. Set NODE_LAB_REPO to the HTTPS clone URL of the lab, "
            f"and check the current folder in a container:\n{CONTAINER_COMMAND.rstrip()}"
        )
