"""Decide whether the check passes, and how much of the input that covers."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from lab.core.formatting import count, group_pairs
from lab.core.model import EXIT_FALSIFIED, EXIT_NODE, EXIT_OK, EXIT_USAGE, Cell, UsageError, combine_exit_codes
from lab.core.version import rank_version
from lab.report.changes.effects import Effect
from lab.report.changes.entries import ChangeEntry
from labtools.check.comparing import Comparison, compare_versions
from labtools.check.results import Exchange, PartResult, list_results, list_unjudged
from labtools.check.scopes import UnmatchedPolicy
from labtools.check.sources import (
    list_outdated_archives,
    list_overlays_with_charts,
    list_quotas,
    list_unmatched_policies,
)
from labtools.check.undeployed import drop_undeployed
from labtools.unjudged.gaps import Gap, Unjudged, name_values_once
from labtools.unjudged.wording import count_nouns

HARMS = {Effect.REJECTED: "newly rejected", Effect.STOPPED: "no longer running", Effect.CLASS: "with a lower class"}
NOTHING_JUDGED = "no object was judged"
_FAULT_CODES = {Gap.TOOL_MISSING: EXIT_USAGE, Gap.TOOL_FAILED: EXIT_NODE}


@dataclass(frozen=True, slots=True, kw_only=True)
class Coverage:
    """How many objects the input has, how many every version has judged, and why not the others."""

    total: int
    compared: int
    gaps: Mapping[Gap, int]
    one_sided: int
    """Those that a chart renders only for some versions."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckVerdict:
    """The results of the ``versions`` that have answered, oldest first, and those that have not."""

    versions: Sequence[Cell]
    unanswered: Sequence[Cell]
    results: Sequence[PartResult]
    comparisons: Sequence[Comparison]
    unjudged: Sequence[Unjudged] = ()
    has_charts: bool = False
    outdated_archives: Sequence[str] = ()
    overlays_with_charts: Sequence[str] = ()
    quotas: Sequence[str] = ()
    """The ResourceQuotas that would apply to a pod. No server gets them."""
    unmatched_policies: Sequence[UnmatchedPolicy] = ()
    allows_unjudged: bool = False
    is_strict: bool = False
    """Whether every gap that may hide an object fails. `lab try --strict` does not set it."""
    typed_versions: str = ""
    """The argument of ``--versions``, if it is known. It can name a folder, which a cell does not."""

    @classmethod
    def reach(
        cls, cells: Sequence[Cell], exchanges: Mapping[Cell, Exchange], *, allows_unjudged: bool = False
    ) -> CheckVerdict:
        """Return the verdict on the answers of at least one version."""
        versions = sorted(exchanges, key=lambda cell: rank_version(cell.version))
        ordered = {cell: exchanges[cell] for cell in versions}
        results, failed_values = drop_undeployed(list_results(ordered))
        renderings = [rendering for exchange in exchanges.values() for rendering in exchange.questions.renderings]
        asked = [exchange.questions for exchange in exchanges.values()]
        return cls(
            versions=versions,
            unanswered=[cell for cell in cells if cell not in exchanges],
            results=results,
            comparisons=compare_versions(results, ordered),
            unjudged=name_values_once([*list_unjudged(results, ordered), *failed_values]),
            outdated_archives=list_outdated_archives(asked),
            overlays_with_charts=list_overlays_with_charts(asked),
            quotas=list_quotas(asked),
            unmatched_policies=list_unmatched_policies(asked),
            has_charts=any(not rendering.error for rendering in renderings),
            allows_unjudged=allows_unjudged,
        )

    @property
    def judged(self) -> list[PartResult]:
        return [result for result in self.results if result.gap is None]

    @property
    def fault_code(self) -> int:
        """The exit code for the servers and tools that have failed, or 0."""
        codes = [_FAULT_CODES.get(part.gap, EXIT_OK) for part in self.unjudged]
        return EXIT_NODE if self.unanswered else combine_exit_codes(codes)

    @property
    def exit_code(self) -> int:
        return self.fault_code or (EXIT_FALSIFIED if self.list_failures() else EXIT_OK)

    def group_gaps(self) -> dict[Gap, list[Unjudged]]:
        """Return the parts without a verdict, by their reason, the gravest first."""
        groups = group_pairs((part.gap, part) for part in self.unjudged)
        return {gap: groups[gap] for gap in Gap if gap in groups}

    def is_failure(self, gap: Gap) -> bool:
        """Return whether a part with this gap fails the check."""
        if self.is_strict:
            return gap.may_hide_object
        return gap.fails(allows_unjudged=self.allows_unjudged)

    def list_failures(self, further: Iterable[ChangeEntry] = ()) -> list[str]:
        """Return a phrase for each reason to fail, such as ``2 objects newly rejected``. Nodes add ``further`` ones."""
        failures = self.list_harms(further)
        parts = [part for part in self.unjudged if part.gap is not Gap.NO_LONGER_RENDERS]
        if unjudged := count_nouns(part for part in parts if self.is_failure(part.gap)):
            failures.append(f"{unjudged} not judged")
        return failures if failures or self.judged else [NOTHING_JUDGED]

    def list_harms(self, further: Iterable[ChangeEntry] = ()) -> list[str]:
        """Return those of the failures that the upgrade causes."""
        entries = [*(entry for comparison in self.comparisons for entry in comparison.entries), *further]
        failures = []
        for effect, words in HARMS.items():
            harmed = [entry for entry in entries if entry.effect is effect and entry.is_worse]
            owners = {(owner.noun, owner.key) for entry in harmed for owner, _ in entry.members}
            phrase = "rejected" if effect is Effect.REJECTED and len(self.versions) == 1 else words
            nouns = Counter(noun for noun, _ in sorted(owners))
            failures += [f"{count(total, noun)} {phrase}" for noun, total in nouns.items()]
        stopped = Counter(part.noun for part in self.unjudged if part.gap is Gap.NO_LONGER_RENDERS)
        failures += [f"{count(total, noun)} newly refused by helm" for noun, total in stopped.items()]
        return failures

    def measure_coverage(self) -> Coverage:
        objects = [result for result in self.results if result.is_object]
        judged = [result for result in objects if result.gap is None]
        compared = sum(len(result.answers) == len(self.versions) for result in judged)
        gaps = Counter(result.gap for result in objects if result.gap)
        return Coverage(
            total=len(objects), compared=compared, gaps=dict(gaps.most_common()), one_sided=len(judged) - compared
        )

    def require_objects(self, paths: str, namespace: str | None) -> None:
        """Raise UsageError if the selection has left nothing to judge."""
        others = {result.part.namespace for result in self.results if result.gap is Gap.OTHER_NAMESPACE}
        selected = [result for result in self.results if result.is_object and result.gap is not Gap.OTHER_NAMESPACE]
        is_named = any(result.part.names_namespace for result in selected)
        has_rival = any(_names_rival(result) for result in self.results if result.gap is Gap.OTHER_NAMESPACE)
        if (others and not any(map(_is_namespaced, selected))) or (has_rival and not is_named):
            names = ", ".join(sorted(map(str, others)))
            raise UsageError(
                f"{paths}: no object names the namespace {namespace}; pass -n with one of {names}, or omit it"
            )
        if not selected and not any(gap.fails() or gap is Gap.EMPTY for gap in self.group_gaps()):
            raise UsageError(
                f"{paths}: no Kubernetes object is left to check; pass the manifests, charts or kustomizations"
            )


def _is_namespaced(result: PartResult) -> bool:
    return all(answer.is_namespaced for answer in result.answers.values())


def _names_rival(result: PartResult) -> bool:
    """Return whether an object that ``-n`` leaves out suggests another value. Any application may use kube-system."""
    return result.part.names_namespace and not str(result.part.namespace).startswith("kube-")
