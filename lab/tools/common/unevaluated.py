"""Input that could produce or change a pod but was not evaluated, and how it is listed."""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from enum import Enum

from lab.core.formatting import count, group_pairs, wrap
from lab.core.model import JSON
from lab.core.texts import format_file_name, printable
from lab.manifest.read import Problem
from lab.manifest.workloads import Title

SHOWN = 10
"""The most entries of a group without --details."""
FEW = 3
"""More entries than this get one line, if one command covers them all."""
_LIVE = "check the cluster with --live"


class UnevaluatedReason(Enum):
    """The noun under which entries are counted, and why they were not evaluated."""

    CHART = "Helm chart", "Helm charts must be rendered"
    KUSTOMIZE = "kustomization", "Kustomize patches, charts and resources outside the input must be built"
    COMPONENT = "unused component", "No kustomization in the input includes these components"
    DISABLED = "disabled template", "These templates may contain a pod that the values switch off"
    BLOCK = "unrendered block", "These have a pod-level `resources` that none of the tried values render"
    RELEASE = "Helm release", "Helm releases must be rendered"
    CUSTOM = "custom resource", "A controller creates or changes the pods"
    REPOSITORY = "remote source", "Argo CD or Flux deploys these from a repository that is not known to be the input"
    OVERRIDES = "customized source", "Argo CD or Flux changes these with settings of their own"
    UNRENDERED = "template", "Values, patches and templates must be rendered, or their pods inspected"
    CODE = "source file", "Source code mentions pods; inspect them, or leave the files out with --exclude"
    UNNAMED = "path", "Hidden or linked directories and files with other extensions are read only if named"
    ARCHIVE = "archive", "Archives must be unpacked, or their pods inspected"
    FIELD = "unknown field", "kubectl rejects unknown fields, so correct them first"
    SCOPE = "unmatched object", "These reach no pod; give them and their pods one namespace, file or kustomization"
    ADMISSION = "admission object", "These affect admission, but are not applied"

    def __init__(self, noun: str, cause: str) -> None:
        self.noun = noun
        self.cause = cause


ABOUT_PODS = (
    UnevaluatedReason.DISABLED,
    UnevaluatedReason.CUSTOM,
    UnevaluatedReason.CODE,
    UnevaluatedReason.SCOPE,
    UnevaluatedReason.ADMISSION,
)
"""These concern only pods. The check of the objects names all other input that is left out."""
_REMEDIES = {
    UnevaluatedReason.CHART: "see --details for the cause",
    UnevaluatedReason.KUSTOMIZE: "see --details for the cause",
    UnevaluatedReason.COMPONENT: "include each in a kustomization",
    UnevaluatedReason.DISABLED: "render with values that switch each on",
    UnevaluatedReason.BLOCK: "scan with --helm CHART -f FILE",
    UnevaluatedReason.REPOSITORY: "pass that repository, or use --live",
    UnevaluatedReason.OVERRIDES: "render with the same settings, or use --live",
    UnevaluatedReason.UNRENDERED: "render each, or use --live",
    UnevaluatedReason.CODE: "use --live, or --exclude",
    UnevaluatedReason.UNNAMED: "name each as an argument",
    UnevaluatedReason.ARCHIVE: "unpack each",
    UnevaluatedReason.FIELD: "correct each",
    UnevaluatedReason.SCOPE: "give each the namespace of its pods",
    UnevaluatedReason.ADMISSION: "use lab try, with --live for webhooks and policies",
}
INSTALLATIONS = {
    UnevaluatedReason.CHART: "install helm 3.16 or later: https://helm.sh/docs/intro/install/",
    UnevaluatedReason.KUSTOMIZE: "install kubectl: https://kubernetes.io/docs/tasks/tools/",
}


@dataclass(frozen=True, slots=True)
class Unevaluated:
    """A directory, file or object, and the command that gives the answer for it, if there is one."""

    reason: UnevaluatedReason
    command: str
    file: str
    line: int | None = None
    title: str = ""
    namespace: str | None = None
    error: str = ""
    """Why ``--render`` failed."""
    is_renderable: bool = False
    """Whether ``--render`` would try to render it, and was not passed."""
    for_all: str = ""
    """One command that gives the answer for all entries with this reason."""
    subject: Title | None = None
    """The object, which ``title`` describes."""
    lacks_dependencies: bool = False
    lacks_program: bool = False

    def __str__(self) -> str:
        location = f"{self.file}:{self.line}" if self.line else self.file
        text = f"{location} ({self.title})" if self.title else location
        return printable(f"{text}: {self.error}" if self.error else text)

    @property
    def advice(self) -> str:
        """The cause and the command."""
        if not self.command:
            return printable(self.reason.cause)
        return printable(f"{self.reason.cause}: {self.command}")

    @property
    def remedy(self) -> str:
        """A few words that hold for many entries."""
        if self.is_renderable:
            return "add --render"
        if self.lacks_program:
            return INSTALLATIONS[self.reason]
        if self.lacks_dependencies:
            return "run helm dependency build"
        return _REMEDIES.get(self.reason, _LIVE)

    def as_json(self) -> JSON:
        """Return the JSON representation."""
        fields = {name: getattr(self, name) for name in ("file", "line", "title", "namespace", "command")}
        return {"reason": self.advice, **fields, "error": printable(self.error) or None}


@dataclass
class Omissions:
    """The paths that are left out on purpose. They are counted, but do not fail ``--strict``."""

    excluded: Collection[str] = ()
    tests: dict[str, None] = field(default_factory=dict)
    """Tests that mention pods. Nothing deploys those."""
    unparsed: set[str] = field(default_factory=set)
    """Files with a syntax error where there is no pod. Each has a harmless problem."""

    def format_count(self) -> str:
        """Return a sentence for each kind, if there is any."""
        sentences = []
        if self.excluded:
            sentences.append(f"Excluded: {count(len(self.excluded), 'path')}.")
        skipped = ((self.tests, "test file"), (self.unparsed, "unparsable file"))
        if parts := [count(len(files), noun) for files, noun in skipped if files]:
            sentences.append(f"Skipped: {', '.join(parts)}.")
        return " ".join(sentences)

    def format_details(self) -> Iterator[tuple[str, bool]]:
        """Yield lines that list them, as :func:`format_groups` does."""
        for heading, paths in (("Excluded", self.excluded), ("Tests are skipped unless you name them", self.tests)):
            if paths:
                yield "", False
                yield f"{heading} ({len(paths)}):", True
                yield from ((f"  {printable(path)}", False) for path in paths)

    def as_json(self) -> JSON:
        """Return the keys that they add to a JSON document."""
        return {"excluded": list(map(format_file_name, self.excluded)), "skipped_tests": list(self.tests)}


def format_remedies(entries: Iterable[Unevaluated]) -> Iterator[str]:
    """Yield a line for each reason, with the number of its entries and what to do about them."""
    for reason, members in _group_by_reason(entries):
        remedies = dict.fromkeys(entry.remedy for entry in members)
        yield f"{count(len(members), reason.noun)}: {'; '.join(remedies)}"


def _group_by_reason(entries: Iterable[Unevaluated]) -> list[tuple[UnevaluatedReason, list[Unevaluated]]]:
    groups = group_pairs((entry.reason, entry) for entry in entries)
    return [(reason, groups[reason]) for reason in UnevaluatedReason if reason in groups]


def format_groups(
    entries: Iterable[Unevaluated], *, details: bool = False, width: int = sys.maxsize
) -> Iterator[tuple[str, bool]]:
    """Yield lines that list the entries by reason, and whether each is a heading. Other lines must not be wrapped."""
    for reason, members in _group_by_reason(entries):
        yield "", False
        yield f"{reason.cause} ({len(members)}):", True
        for line in _format_members(members, width, details=details):
            yield line, False


def _format_members(members: list[Unevaluated], width: int, *, details: bool) -> Iterator[str]:
    if members[0].for_all and len(members) > FEW and not details:
        nouns = Counter(f"{entry.subject.kind} object" if entry.subject else entry.reason.noun for entry in members)
        for noun, total in nouns.items():
            yield f"  {count(total, printable(noun))} (--details): {members[0].for_all}"
        return
    shown = members if details else members[:SHOWN]
    commands = {entry.command for entry in members}
    is_shared = len(commands) == 1
    for entry in shown:
        if is_shared or not entry.command:
            yield from wrap(str(entry), width, "  ", hang=4)
        elif entry.line or entry.title or entry.error or entry.file not in entry.command:
            yield from wrap(str(entry), width, "  ", hang=4)
            yield f"    {printable(entry.command)}"
        else:
            yield f"  {printable(entry.command)}"
    if len(shown) < len(members):
        yield f"  and {len(members) - len(shown)} more (--details)"
    if is_shared and members[0].command:
        yield f"  Use: {printable(members[0].command)}"


def format_count(entries: Iterable[Unevaluated], problems: Iterable[Problem] = ()) -> str:
    """Return a sentence that counts the entries and the files with errors; empty if there are none."""
    parts = [count(len(members), reason.noun) for reason, members in _group_by_reason(entries)]
    if files := {problem.file for problem in problems if not problem.harmless}:
        parts.append(f"{count(len(files), 'input')} with errors")
    return f"Not evaluated: {', '.join(parts)}." if parts else ""


def suggest_rendering(entries: Iterable[Unevaluated]) -> str:
    """Return a sentence to append to the count if ``--render`` could shorten the list; otherwise nothing."""
    return " Try --render." if any(entry.is_renderable for entry in entries) else ""


def format_problems(problems: Iterable[Problem], *, details: bool = False) -> Iterator[tuple[str, bool]]:
    """Yield a message for each problem and whether it is harmless. Long runs of one kind are cut short."""
    seen: Counter[tuple[bool, bool]] = Counter()
    for problem in problems:
        key = (problem.harmless, problem.is_template)
        seen[key] += 1
        if details or seen[key] <= SHOWN:
            yield printable(str(problem)), problem.harmless
    for (is_harmless, is_template), total in seen.items():
        if total > SHOWN and not details:
            noun = "more template" if is_template else "other"
            yield f"and {count(total - SHOWN, noun)} (--details)", is_harmless
