"""`lab doctor` and `lab fetch`: is this machine ready, and binaries ahead of time."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from lab.cli import console, installed
from lab.cli.setup import Distro, cache_folder, make_cells
from lab.core.model import EXIT_OK, NodeError

if TYPE_CHECKING:
    from lab.nodes.contract import Provider

NEEDED_GIB = 6
NOT_READY = "`lab scan`, `lab why` and `lab cure` work as it is. To boot nodes:"


def doctor(as_json: console.JsonOption = False) -> int:
    """Check what a run needs on this machine, with a fix for each problem."""
    from lab.nodes import PROVIDERS, provider_named

    cache = cache_folder()
    given = os.environ.get("LAB_ARTIFACTS")
    artifacts = Path(given) if given else None
    providers = [made(cache, artifacts, made.options(), console.say) for made in map(provider_named, PROVIDERS)]
    lines = [installed.check(), *(line for each in reversed(providers) for line in each.doctor())]
    place = next(folder for folder in [cache, *cache.parents] if folder.exists())
    free = shutil.disk_usage(place).free >> 30
    lines.append(
        (
            "disk",
            f"{free} GiB free at {place}",
            "" if free >= NEEDED_GIB else f"free {NEEDED_GIB} GiB, or set LAB_CACHE",
        )
    )
    is_ready = not any(fix for *_, fix in lines)
    if as_json:
        # The first release called it name.
        console.show_json([{"what": what, "name": what, "state": state, "fix": fix} for what, state, fix in lines])
    else:
        console.show_table(["", "what", "state"], [["fix" if fix else "ok", what, state] for what, state, fix in lines])
        console.show(_ready(next(each for each in providers if each.is_default())) if is_ready else NOT_READY)
        for what, _, fix in lines:
            if fix:
                console.show_line(f"  {what}: {fix}")
    return EXIT_OK if is_ready else NodeError.exit_code


def _ready(default: Provider) -> str:
    """What to type now, which costs nothing."""
    command = "Ready: lab run --versions 1.36,1.37 --quick"
    price = default.hourly_price()
    if not price:
        return command
    return f"{command} --provider local\nWithout `--provider local` it rents nodes, for ${price:.3f} an hour each."


def fetch(
    versions: Annotated[str, typer.Argument(help="v1.36.5,v1.37.1")],
    distro: Annotated[Distro, typer.Option("--distro", help="Kubernetes itself, or k3s.")] = "upstream",
    artifacts: Annotated[
        Path | None, typer.Option("--artifacts", envvar="LAB_ARTIFACTS", help="Folder with binaries.")
    ] = None,
) -> None:
    """Download the programs and the image of local nodes, so that later runs need no network."""
    from lab.kubernetes import Kubernetes
    from lab.nodes.contract import NodeOptions
    from lab.nodes.local import provider as local
    from lab.runner.prebuild import build_missing

    cells = make_cells(distro, versions, (), ())
    kubernetes = Kubernetes(cache=cache_folder(), artifacts=artifacts, node_scripts={}, progress=console.say)
    provider = local.LocalProvider(cache_folder(), artifacts, NodeOptions(), console.say)
    build_missing(cells, kubernetes, provider, console.say)
    for cell in cells:
        kubernetes.prepare(cell, "local")
    provider.prepare()
    console.show(f"In the cache: {', '.join(cell.label for cell in cells)}.")
