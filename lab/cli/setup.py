"""What several commands need before they start: the cache, the versions, and all that measuring takes."""

from __future__ import annotations

import logging
import os
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from lab.cli import console
from lab.core.bundled import BUNDLED
from lab.core.model import GATED, Cell, Gate, UsageError

if TYPE_CHECKING:
    from lab.experiment import Experiment
    from lab.nodes.contract import NodeOptions
    from lab.runner.run import Lab

CONTROL_PLANE_MIB = 1000
Distro = Literal["upstream", "k3s"]
VerboseOption = Annotated[bool, typer.Option("--verbose", "-v", help="Log every command; show all values after a run.")]


def set_verbose(verbose: bool) -> None:
    """Apply ``--verbose``, which may stand before or after the subcommand."""
    logging.basicConfig(level=logging.ERROR, format="%(asctime)s %(message)s")
    logging.getLogger("lab").setLevel(logging.DEBUG if verbose else logging.ERROR)


def is_verbose() -> bool:
    """Whether ``--verbose`` was given."""
    return logging.getLogger("lab").isEnabledFor(logging.DEBUG)


def cache_folder() -> Path:
    """The user's cache, or LAB_CACHE."""
    import platformdirs

    return Path(os.environ.get("LAB_CACHE") or platformdirs.user_cache_dir("node-lab"))


def room_for_nodes(memory_mib: int, cells: int) -> int:
    """Return how many local nodes fit in parallel: one cell per core, with two nodes each if memory allows."""
    available = next(line for line in Path("/proc/meminfo").read_text().splitlines() if line.startswith("MemAvailable"))
    by_memory, cores = int(available.split()[1]) // 1024 // (memory_mib + CONTROL_PLANE_MIB), os.cpu_count() or 1
    return 2 * cells if cells <= cores and 2 * cells <= by_memory else max(1, min(by_memory, cores))


def make_lab(
    experiment: Experiment, provider: str, nodes: NodeOptions, results: Path | None, artifacts: Path | None
) -> Lab:
    """Everything that measuring needs, from the command line and the environment."""
    from lab.claims import history
    from lab.kubernetes import Kubernetes
    from lab.nodes import provider_named
    from lab.results.store import Store
    from lab.runner.run import Lab

    cache, path = cache_folder(), experiment.folder / "CLAIM.md"
    folder = BUNDLED / "node-scripts"
    scripts = {path.name: path.read_text(encoding="utf-8") for path in sorted(folder.iterdir()) if path.is_file()}
    return Lab(
        provider=provider_named(provider)(cache, artifacts, nodes, console.say),
        kubernetes=Kubernetes(cache=cache, artifacts=artifacts, node_scripts=scripts, progress=console.say),
        experiment=experiment,
        scripts=scripts,
        # `lab try` has pods and claims nothing.
        claims=history.read(path) if path.exists() else history.ClaimFile(path=path, text="", claims=(), state="clean"),
        store=Store(results or experiment.results),
        logs=cache / "logs",
        say=console.say,
        display=console.progress_display,
    )


def make_cells(distro: str, versions: str, gates: Sequence[str], legs: Sequence[str]) -> tuple[Cell, ...]:
    """The columns of the experiment, in order. A version with a slash in it is a folder of programs."""
    from lab.kubernetes import distro as distro_named
    from lab.kubernetes import releases

    known = releases.Releases(cache=cache_folder(), artifacts=None, progress=console.say)

    def one(version: str, overrides: Sequence[str] = ()) -> Cell:
        merged = _merge_gates([*map(Gate.parse, gates)], [*map(Gate.parse, overrides)])
        return Cell(distro=distro, version=known.version(version, distro), gates=merged)

    cells = [one(version) for version in versions.replace(",", " ").split()]
    for leg in legs:
        version, _, words = leg.partition(":")
        if not words:
            raise UsageError(f"--gate-leg {leg!r} is not VERSION:NAME=false")
        cells.append(one(version, words.split(",")))
    if not cells:
        raise UsageError(f"no version given; for example: --versions {','.join(releases.KNOWN['upstream'][-2:])}")
    for cell in cells:
        distro_named(cell.distro).check_gates(cell)
    return tuple({cell.name: cell for cell in cells}.values())


def _merge_gates(common: Sequence[Gate], overrides: Sequence[Gate]) -> tuple[Gate, ...]:
    """Combine ``--gate`` with the gates of one ``--gate-leg``, which take precedence for the components they name."""
    merged = []
    for gate in common:
        overridden = {other.component for other in overrides if other.name == gate.name}
        if not overridden:
            merged.append(gate)
        elif None not in overridden:
            components = [gate.component] if gate.component else GATED
            merged += [replace(gate, component=name) for name in components if name not in overridden]
    return (*merged, *overrides)
