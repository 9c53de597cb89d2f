"""Read the input of `lab try`, and find its workloads among the objects that the API servers get."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from lab.core.model import EXIT_USAGE, Cell, UsageError
from lab.core.version import Version
from lab.manifest.workloads import Workload
from labtools.check.results import Exchange
from labtools.pods.finder import PodFinder
from labtools.pods.load import place_workloads, require_workloads
from labtools.reader.kept import InputParts, keep_parts
from labtools.reader.rendering import ChartRendering
from labtools.reader.stream import InputPart, read_parts
from labtools.reader.walk import InputReader, require_namespace, require_paths
from labtools.tryout.trial import Trial
from labtools.tryout.unmeasured import Unmeasured
from labtools.unjudged.gaps import Unjudged
from labtools.unjudged.printing import note_reserved_values, show_problems, warn_about_unused_patterns
from labtools.unjudged.wording import WORDS, describe_unjudged


@dataclass(frozen=True, slots=True, kw_only=True)
class TryInput:
    """The ``workloads`` for the nodes, and the ``finder`` that has found them."""

    workloads: Sequence[Workload]
    unmeasured: Sequence[Unmeasured]
    finder: PodFinder


@dataclass(frozen=True, slots=True, kw_only=True)
class KeptInput:
    """All ``parts`` of the input, and the ``objects`` among them for the API servers."""

    reader: InputReader
    parts: Sequence[InputPart]
    objects: InputParts


def read(trial: Trial) -> KeptInput:
    """Read the input, or raise UsageError for its arguments."""
    flags = trial.flags
    require_paths(flags.paths)
    require_namespace(flags.namespace or None)
    reader = InputReader(replace(flags.select_input(), namespace=flags.namespace))
    parts = list(read_parts(reader, builds_bases=True))
    note_reserved_values(reader.charts.reserved_values)
    return KeptInput(reader=reader, parts=parts, objects=keep_parts(reader, parts))


def find_pods(trial: Trial, kept: KeptInput, exchanges: Mapping[Cell, Exchange]) -> TryInput:
    """Return the input with its workloads. Raise UsageError if it has nothing that the mode can answer for."""
    objects = kept.objects
    served: dict[tuple[str, int], ChartRendering] = {}
    for cell, exchange in exchanges.items():
        for rendering in exchange.questions.renderings:
            # The first has the defaults, or the values of -f.
            served.setdefault((rendering.job.chart.folder, cell.minor), rendering)
    cells = sorted(trial.cells, key=lambda cell: cell.minor)
    versions = [Version.parse(cell.version).upstream.removeprefix("v") for cell in cells]
    finder = PodFinder(kept.reader, "try", trial.mode.context_kinds, versions=versions, served=served, parts=kept.parts)
    found = list(finder.stream())
    placed = place_workloads(finder, found)
    if not objects.has_objects:
        _explain_lack_of_objects(objects, finder, found)
    if trial.mode.needs_pods or not objects.has_objects:
        require_workloads(finder, found, placed, finder.listing.name)
    finder.skip_context()
    unreadable = {part.file for part in objects.parts if isinstance(part, Unjudged) and part.gap.fails()}
    show_problems(problem for problem in finder.account.problems if problem.file not in unreadable)
    warn_about_unused_patterns(finder.exclusions)
    elsewhere = [] if placed else found
    unmeasured = [Unmeasured(workload, "it is not in the namespace of -n", EXIT_USAGE) for workload in elsewhere]
    return TryInput(workloads=trial.mode.select(placed), unmeasured=unmeasured, finder=finder)


def _explain_lack_of_objects(objects: InputParts, finder: PodFinder, found: Sequence[Workload]) -> None:
    """Raise UsageError with the reasons of the check, unless the search for pods has any of its own."""
    parts = [
        entry if isinstance(entry, Unjudged) else entry.leave_unjudged(entry.gap)
        for entry in objects.parts
        if entry.gap
    ]
    lines = [f"  {describe_unjudged(part)}: {WORDS[part.gap].reason}" for part in parts]
    if lines and not (found or finder.account.unevaluated or finder.account.problems):
        raise UsageError("\n".join([f"{finder.listing.name}: no object can be judged as it is:", *lines]))
