"""Read the input of `lab try`: its objects as `lab check` does, and its pods as `lab why` does."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from lab.core.model import EXIT_USAGE, UsageError
from lab.core.version import Version
from lab.manifest.workloads import Workload
from lab.tools.check.reading import Input, Selection, read_input, require_namespace, require_paths
from lab.tools.check.wording import WORDS
from lab.tools.common.accounting import show_problems, warn_about_unused_patterns
from lab.tools.common.exclusions import Exclusions
from lab.tools.inputs.load import place_workloads, require_workloads
from lab.tools.inputs.walk import Walker
from lab.tools.tryout.trial import Trial
from lab.tools.tryout.unmeasured import Unmeasured


@dataclass(frozen=True, slots=True, kw_only=True)
class TryInput:
    """The ``objects`` for the API servers, and the ``workloads`` for the nodes."""

    objects: Input
    workloads: Sequence[Workload]
    unmeasured: Sequence[Unmeasured]
    walker: Walker

    @property
    def has_errors(self) -> bool:
        """Whether a part that may have a pod cannot be read."""
        return any(not problem.harmless for problem in self.walker.problems)

    def require_anything(self) -> None:
        """Raise UsageError unless it has a pod. Call this if it has turned out to have no object."""
        require_workloads(self.walker, self.workloads, self.workloads, self.walker.listing.name)


def read(trial: Trial) -> TryInput:
    """Return the input. Raise UsageError if it has nothing that the mode can answer for."""
    flags = trial.flags
    require_paths(flags.paths)
    require_namespace(flags.namespace or None)
    releases = {cell.minor: Version.parse(cell.version).upstream.removeprefix("v") for cell in trial.cells}
    exclusions = Exclusions(flags.exclude, flags.paths)
    walker = Walker(
        flags.paths,
        "try",
        flags.namespace,
        trial.mode.context_kinds,
        render=flags.render,
        minors=tuple(sorted(releases)),
        releases=releases,
        exclusions=exclusions,
    )
    found = list(walker.stream())
    placed = place_workloads(walker, found)
    selection = Selection(listing=walker.listing, namespace=flags.namespace, renders=flags.render)
    objects = read_input(selection, lambda: "kubectl")
    if not objects.has_objects:
        _explain_lack_of_objects(objects, walker, found)
    if trial.mode.needs_pods or not objects.has_objects:
        require_workloads(walker, found, placed, walker.listing.name)
    walker.skip_context()
    unreadable = {part.file for part in objects.parts if part.gap and part.gap.fails()}
    show_problems(problem for problem in walker.problems if problem.file not in unreadable)
    warn_about_unused_patterns(exclusions)
    elsewhere = [] if placed else found
    unmeasured = [Unmeasured(workload, "it is not in the namespace of -n", EXIT_USAGE) for workload in elsewhere]
    return TryInput(objects=objects, workloads=trial.mode.select(placed), unmeasured=unmeasured, walker=walker)


def _explain_lack_of_objects(objects: Input, walker: Walker, found: Sequence[Workload]) -> None:
    """Raise UsageError with the reasons of the check, unless the walk for pods has any of its own."""
    lines = [f"  {part.subject.cite()}: {WORDS[part.gap].reason}" for part in objects.parts if part.gap]
    if lines and not (found or walker.unevaluated or walker.problems):
        raise UsageError("\n".join([f"{walker.listing.name}: no object can be judged as it is:", *lines]))
