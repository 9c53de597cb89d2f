"""The options that `lab run` and `lab plan` share, except those of the providers."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Annotated, Any, Literal

import typer

from lab.cli.options.providers import NODES
from lab.cli.options.results import JUNIT_HELP, RESULTS_HELP
from lab.cli.setup import VERBOSE_HELP, Distro

# The headings in --help. The common options have none, and come first.
MEASURE = "Presets, feature gates and upgrades"
REPETITIONS = "Repetitions"
MACHINES = "Other machines"
OUTPUT = "Output"

MAX_COST_HELP = "Do not start if the estimate exceeds this many US dollars."

VersionsOption = Annotated[
    list[str] | None,
    typer.Option(
        "--versions",
        help="Releases, such as v1.36.5,v1.37.1, or folders of binaries. 1.36 means the pinned patch release.",
    ),
]
PresetOption = Annotated[
    str | None, typer.Option("--preset", help="Use a preset from cases.toml.", rich_help_panel=MEASURE)
]
StagesOption = Annotated[
    list[str] | None,
    typer.Option(
        "--stages",
        "--stage",
        help="Any of class, kernel, quota, cpu, eviction, eviction-priority, dry-run, steps and watch.",
    ),
]
GateOption = Annotated[
    list[str] | None,
    typer.Option(
        "--gate",
        help="NAME=false, for every version and leg. It reaches every component that knows it, unless you "
        "append @apiserver, @kubelet, @scheduler or @controller-manager.",
        rich_help_panel=MEASURE,
    ),
]
GateLegOption = Annotated[
    list[str] | None,
    typer.Option(
        "--gate-leg", help="Add a cell with other feature gates: VERSION:NAME=false,...", rich_help_panel=MEASURE
    ),
]
PathOption = Annotated[
    str | None,
    typer.Option(
        "--path", help="Upgrade with running pods: v1.36.5,v1.37.1,v1.36.5 or GATE=on,off,on.", rich_help_panel=MEASURE
    ),
]
MissingOption = Annotated[
    bool, typer.Option("--missing", help="Skip the stages for which you have a current result, as after Ctrl-C.")
]
ParallelOption = Annotated[
    int | None,
    typer.Option(
        "--parallel",
        min=1,
        metavar="N",
        help="Nodes at a time. Default: as many as fit into the memory, with two node CPUs per core; "
        "the account's droplet limit, or 3 if the token may not read it; one on --host.",
        rich_help_panel=NODES,
    ),
]
QuickOption = Annotated[
    bool,
    typer.Option("--quick", help="Run one short repetition, whatever --reps says. It is in no summary."),
]
RepsOption = Annotated[
    int | None,
    typer.Option(
        "--reps",
        metavar="N",
        min=1,
        help="Repetitions of the cpu, eviction and watch stages (default: 3).",
        rich_help_panel=REPETITIONS,
    ),
]
OrderOption = Annotated[
    Literal["alternate", "random"],
    typer.Option(
        "--order",
        metavar="ORDER",
        help="Order of the pods in each CPU repetition: alternate or random.",
        rich_help_panel=REPETITIONS,
    ),
]
SeedOption = Annotated[int | None, typer.Option("--seed", help="Seed for --order random.", rich_help_panel=REPETITIONS)]
DistroOption = Annotated[
    Distro | None,
    typer.Option("--distro", metavar="NAME", help="upstream (local nodes only) or k3s.", rich_help_panel=NODES),
]
MaxCostOption = Annotated[float | None, typer.Option("--max-cost", help=MAX_COST_HELP, rich_help_panel=NODES)]
DaskOption = Annotated[
    str | None,
    typer.Option(
        "--dask", metavar="ADDRESS", help="Measure on the workers of a Dask cluster.", rich_help_panel=MACHINES
    ),
]
GithubOption = Annotated[
    bool, typer.Option("--github", help="Print a GitHub workflow with one job per cell.", rich_help_panel=MACHINES)
]
CountedElsewhereOption = Annotated[
    bool, typer.Option(hidden=True, help="Check the claims when the results are imported instead.")
]
KeepOption = Annotated[
    Literal["never", "failed", "always"],
    typer.Option(
        "--keep", metavar="WHEN", help="Keep nodes for eight hours: never, failed or always.", rich_help_panel=NODES
    ),
]
ResultsOption = Annotated[Path | None, typer.Option("--results", help=RESULTS_HELP)]
ArtifactsOption = Annotated[
    Path | None,
    typer.Option("--artifacts", envvar="LAB_ARTIFACTS", help="Folder with binaries.", rich_help_panel=NODES),
]
JunitOption = Annotated[Path | None, typer.Option("--junit", metavar="FILE", help=JUNIT_HELP, rich_help_panel=OUTPUT)]
DryRunOption = Annotated[
    bool, typer.Option("--dry-run", help="Only show the plan, like `lab plan`.", rich_help_panel=OUTPUT)
]
QuietOption = Annotated[
    bool, typer.Option("--quiet", "-q", help="Print results and errors only.", rich_help_panel=OUTPUT)
]
VerboseOption = Annotated[bool, typer.Option("--verbose", "-v", help=VERBOSE_HELP, rich_help_panel=OUTPUT)]
JsonOption = Annotated[bool, typer.Option("--json", help="Print JSON.", rich_help_panel=OUTPUT)]


@dataclass(frozen=True, slots=True, kw_only=True)
class Flags:
    """The values of these options."""

    folder: Path | None = None
    versions: list[str] | None = None
    preset: str | None = None
    stages: list[str] | None = None
    gate: list[str] | None = None
    gate_leg: list[str] | None = None
    path: str | None = None
    missing: bool = False
    parallel: int | None = None
    quick: bool = False
    reps: int | None = None
    order: Literal["alternate", "random"] = "alternate"
    seed: int | None = None
    distro: Distro | None = None
    max_cost: float | None = None
    dask: str | None = None
    github: bool = False
    counted_elsewhere: bool = False
    keep: Literal["never", "failed", "always"] = "never"
    results: Path | None = None
    artifacts: Path | None = None
    junit: Path | None = None
    dry_run: bool = False
    quiet: bool = False
    verbose: bool = False
    as_json: bool = False

    @classmethod
    def from_arguments(cls, arguments: Mapping[str, Any]) -> Flags:
        """Select the values among the arguments of a subcommand."""
        values = {field.name: arguments[field.name] for field in fields(cls)}
        return cls(**values)

    @property
    def is_remote(self) -> bool:
        """Whether other machines do the measuring."""
        return bool(self.dask) or self.github
