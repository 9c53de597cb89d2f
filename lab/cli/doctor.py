"""`lab doctor` checks prerequisites, and `lab fetch` downloads binaries in advance."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from lab.cli import console, installed
from lab.cli.setup import Distro, get_cache_folder, make_cells
from lab.core.model import EXIT_OK, NodeError

if TYPE_CHECKING:
    from lab.nodes.contract import Provider

REQUIRED_GIB = 6
NOT_READY = "`lab scan`, `lab why` and `lab cure` already work. To boot nodes:"


def doctor(as_json: console.JsonOption = False) -> int:
    """Check the prerequisites of a run, and suggest a fix for each problem."""
    from lab.nodes import PROVIDERS, load_provider

    cache = get_cache_folder()
    artifacts_path = os.environ.get("LAB_ARTIFACTS")
    artifacts = Path(artifacts_path) if artifacts_path else None
    providers = [cls(cache, artifacts, cls.options(), console.say) for cls in map(load_provider, PROVIDERS)]
    checks = [installed.check(), *(check for provider in reversed(providers) for check in provider.doctor())]
    existing = next(folder for folder in [cache, *cache.parents] if folder.exists())
    free_gib = shutil.disk_usage(existing).free >> 30
    disk_fix = "" if free_gib >= REQUIRED_GIB else f"free {REQUIRED_GIB} GiB, or set LAB_CACHE"
    checks.append(("disk", f"{free_gib} GiB free at {existing}", disk_fix))
    is_ready = not any(fix for *_, fix in checks)
    if as_json:
        # "name" is a legacy alias of "what".
        console.show_json([{"what": name, "name": name, "state": state, "fix": fix} for name, state, fix in checks])
    else:
        rows = [["fix" if fix else "ok", name, state] for name, state, fix in checks]
        console.show_table(["", "check", "state"], rows)
        default = next(provider for provider in providers if provider.is_default())
        console.show(_suggest_command(default) if is_ready else NOT_READY)
        for name, _, fix in checks:
            if fix:
                console.show_line(f"  {name}: {fix}")
    return EXIT_OK if is_ready else NodeError.exit_code


def _suggest_command(default: Provider) -> str:
    """Suggest a first command that costs nothing."""
    command = "Ready: lab run --versions 1.36,1.37 --quick"
    price = default.hourly_price()
    if not price:
        return command
    return f"{command} --provider local\nWithout `--provider local` it rents nodes, for ${price:.3f} an hour each."


def fetch(
    versions: Annotated[str, typer.Argument(help="Comma-separated versions, such as v1.36.5,v1.37.1.")],
    distro: Annotated[Distro, typer.Option("--distro", help="Kubernetes distribution.")] = "upstream",
    artifacts: Annotated[
        Path | None, typer.Option("--artifacts", envvar="LAB_ARTIFACTS", help="Folder with binaries.")
    ] = None,
) -> None:
    """Download the binaries and the local node image, so that later runs work offline."""
    from lab.kubernetes import Kubernetes
    from lab.nodes.contract import NodeOptions
    from lab.nodes.local.provider import LocalProvider
    from lab.runner.prebuild import build_missing

    cells = make_cells(distro, versions, (), ())
    kubernetes = Kubernetes(cache=get_cache_folder(), artifacts=artifacts, node_scripts={}, progress=console.say)
    provider = LocalProvider(get_cache_folder(), artifacts, NodeOptions(), console.say)
    build_missing(cells, kubernetes, provider, console.say)
    for cell in cells:
        kubernetes.prepare(cell, "local")
    provider.prepare()
    console.show(f"Cached: {', '.join(cell.label for cell in cells)}.")
