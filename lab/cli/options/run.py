"""The options that `lab run` and `lab plan` share, except those of the providers."""

import inspect
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any, Literal, get_type_hints

import typer

from lab.cli.options.providers import NODES, NodeFlags, Subcommand, add_node_flags
from lab.cli.options.results import JUNIT_HELP, RESULTS_HELP, FolderArgument
from lab.cli.setup import VERBOSE_HELP, Distro

# The headings in --help. The common options have none, and come first.
MEASURE = "Presets, feature gates and upgrades"
REPETITIONS = "Repetitions"
MACHINES = "Other machines"
OUTPUT = "Output"

MAX_COST_HELP = "Do not start if the estimate exceeds this many US dollars."
ANY_NODES = NodeFlags(provider=None, given={})


@dataclass(frozen=True, slots=True, kw_only=True)
class Flags:
    """Each option with its help, in the order of ``--help``."""

    folder: FolderArgument = None
    versions: Annotated[
        list[str] | None,
        typer.Option(
            "--versions",
            help="Releases, such as v1.36.5,v1.37.1, or folders of binaries. 1.36 means the pinned patch release.",
        ),
    ] = None
    stages: Annotated[
        list[str] | None,
        typer.Option(
            "--stages",
            "--stage",
            help="Any of class, kernel, quota, cpu, eviction, eviction-priority, dry-run, steps and watch.",
        ),
    ] = None
    quick: Annotated[
        bool,
        typer.Option("--quick", help="Run one short repetition, whatever --reps says. It is in no summary."),
    ] = False
    missing: Annotated[
        bool, typer.Option("--missing", help="Skip the stages for which you have a current result, as after Ctrl-C.")
    ] = False
    results: Annotated[Path | None, typer.Option("--results", help=RESULTS_HELP)] = None
    preset: Annotated[
        str | None, typer.Option("--preset", help="Use a preset from cases.toml.", rich_help_panel=MEASURE)
    ] = None
    gate: Annotated[
        list[str] | None,
        typer.Option(
            "--gate",
            help="NAME=false, for every version and leg. It applies to all components that know it, unless you "
            "append @apiserver, @kubelet, @scheduler or @controller-manager.",
            rich_help_panel=MEASURE,
        ),
    ] = None
    gate_leg: Annotated[
        list[str] | None,
        typer.Option(
            "--gate-leg", help="Add a cell with other feature gates: VERSION:NAME=false,...", rich_help_panel=MEASURE
        ),
    ] = None
    path: Annotated[
        str | None,
        typer.Option(
            "--path",
            help="Upgrade with running pods: v1.36.5,v1.37.1,v1.36.5 or GATE=on,off,on.",
            rich_help_panel=MEASURE,
        ),
    ] = None
    junit: Annotated[Path | None, typer.Option("--junit", metavar="FILE", help=JUNIT_HELP, rich_help_panel=OUTPUT)] = (
        None
    )
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Only show the plan, like `lab plan`.", rich_help_panel=OUTPUT)
    ] = False
    quiet: Annotated[
        bool, typer.Option("--quiet", "-q", help="Print results and errors only.", rich_help_panel=OUTPUT)
    ] = False
    verbose: Annotated[bool, typer.Option("--verbose", "-v", help=VERBOSE_HELP, rich_help_panel=OUTPUT)] = False
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.", rich_help_panel=OUTPUT)] = False
    reps: Annotated[
        int | None,
        typer.Option(
            "--reps",
            metavar="N",
            min=1,
            help="Repetitions of the cpu, eviction and watch stages (default: 3), "
            "and rounds of steps, each on new nodes (default: 1).",
            rich_help_panel=REPETITIONS,
        ),
    ] = None
    order: Annotated[
        Literal["alternate", "random"],
        typer.Option(
            "--order",
            metavar="ORDER",
            help="Order of the pods in each CPU repetition: alternate or random.",
            rich_help_panel=REPETITIONS,
        ),
    ] = "alternate"
    seed: Annotated[
        int | None, typer.Option("--seed", help="Seed for --order random.", rich_help_panel=REPETITIONS)
    ] = None
    nodes: NodeFlags = ANY_NODES
    parallel: Annotated[
        int | None,
        typer.Option(
            "--parallel",
            min=1,
            metavar="N",
            help="Nodes at a time. Default: as many as fit into the memory, with two node CPUs per core, "
            "but one node CPU per core for steps and watch; "
            "the account's droplet limit, or 3 if the token may not read it; one on --host.",
            rich_help_panel=NODES,
        ),
    ] = None
    keep: Annotated[
        Literal["never", "failed", "always"],
        typer.Option(
            "--keep",
            metavar="WHEN",
            help="Keep nodes until you delete them with `lab down`: never, failed or always.",
            rich_help_panel=NODES,
        ),
    ] = "never"
    distro: Annotated[
        Distro | None,
        typer.Option("--distro", metavar="NAME", help="upstream (local nodes only) or k3s.", rich_help_panel=NODES),
    ] = None
    max_cost: Annotated[float | None, typer.Option("--max-cost", help=MAX_COST_HELP, rich_help_panel=NODES)] = None
    artifacts: Annotated[
        Path | None,
        typer.Option("--artifacts", envvar="LAB_ARTIFACTS", help="Folder with binaries.", rich_help_panel=NODES),
    ] = None
    dask: Annotated[
        str | None,
        typer.Option(
            "--dask", metavar="ADDRESS", help="Measure on the workers of a Dask cluster.", rich_help_panel=MACHINES
        ),
    ] = None
    github: Annotated[
        bool, typer.Option("--github", help="Print a GitHub workflow with one job per cell.", rich_help_panel=MACHINES)
    ] = False
    counted_elsewhere: Annotated[
        bool, typer.Option(hidden=True, help="Check the claims when the results are imported instead.")
    ] = False

    @property
    def is_remote(self) -> bool:
        """Whether other machines do the measuring."""
        return bool(self.dask) or self.github


def take_flags(function: Callable[[Flags], int]) -> Subcommand:
    """Return a subcommand that has every field of :class:`Flags` as a parameter."""

    def subcommand(**arguments: Any) -> int:
        return function(Flags(**arguments))

    hints = get_type_hints(Flags, include_extras=True)
    signature = inspect.signature(Flags)
    parameters = [parameter.replace(annotation=hints[name]) for name, parameter in signature.parameters.items()]
    subcommand.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
    subcommand.__doc__ = function.__doc__
    return add_node_flags()(subcommand)
