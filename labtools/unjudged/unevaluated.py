"""How `lab scan`, `lab why` and `lab try` list the input that could produce or change a pod but was not evaluated."""

import sys
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from lab.core.formatting import count, group_pairs, wrap
from lab.core.model import JSON
from lab.core.texts import printable
from labtools.unjudged.account import InputAccount
from labtools.unjudged.gaps import CHART, KUSTOMIZATION, TEMPLATE, Gap, Unjudged

SHOWN = 10
"""The most entries of a group without --details."""
FEW = 3
"""More entries than this get one line, if one command covers them all."""


class Heading(NamedTuple):
    """The noun under which entries are counted, why they were not evaluated, and what holds for many of them."""

    noun: str
    cause: str
    remedy: str = "check the cluster with --live"


_DETAILS = "see --details for the cause"
_HEADINGS: dict[Gap | str, Heading] = {
    CHART: Heading(CHART, "Helm charts must be rendered", _DETAILS),
    KUSTOMIZATION: Heading(
        KUSTOMIZATION, "Kustomize patches, charts and resources outside the input must be built", _DETAILS
    ),
    Gap.LINK: Heading(
        "link", "Links that lead out of the input are not followed", "if you trust its target, name that too"
    ),
    Gap.COMPONENT: Heading(
        "unused component", "No kustomization in the input includes these components", "include each in a kustomization"
    ),
    Gap.DISABLED: Heading(
        "disabled template",
        "These templates may contain a pod that the values switch off",
        "render with values that switch each on",
    ),
    Gap.BLOCK: Heading(
        "unrendered block",
        "These have a pod-level `resources` that none of the tried values render",
        "scan with --helm CHART -f FILE",
    ),
    Gap.RELEASE: Heading("Helm release", "Helm releases must be rendered"),
    Gap.CUSTOM: Heading("custom resource", "A controller creates or changes the pods"),
    Gap.GIT_SOURCE: Heading(
        "remote source",
        "Argo CD or Flux deploys these from a repository that is not known to be the input",
        "pass that repository, or use --live",
    ),
    Gap.OVERRIDES: Heading(
        "customized source",
        "Argo CD or Flux changes these with settings of their own",
        "render with the same settings, or use --live",
    ),
    Gap.TEMPLATE: Heading(
        "template",
        "Values, patches and templates must be rendered, or their pods inspected",
        "render each, or use --live",
    ),
    Gap.CODE: Heading(
        "source file",
        "Source code mentions pods; inspect them, or leave the files out with --exclude",
        "use --live, or --exclude",
    ),
    Gap.NOT_ENTERED: Heading(
        "path",
        "Hidden or linked directories and files with other extensions are read only if named",
        "name each as an argument",
    ),
    Gap.OTHER_FORMAT: Heading("archive", "Archives must be unpacked, or their pods inspected", "unpack each"),
    Gap.FIELD: Heading("unknown field", "kubectl rejects unknown fields, so correct them first", "correct each"),
    Gap.SCOPE: Heading(
        "unmatched object",
        "These reach no pod; give them and their pods one namespace, file or kustomization",
        "give each the namespace of its pods",
    ),
    Gap.ADMISSION: Heading(
        "admission object",
        "These affect admission, but are not applied",
        "use lab try, with --live for webhooks and policies",
    ),
}
"""By the noun of a chart or a kustomization, and else by the gap."""
_FLAGS = {Gap.NOT_RENDERED: "--render", Gap.REMOTE_BASE: "--download", Gap.REMOTE_DEPENDENCY: "--download"}
ABOUT_PODS = (Gap.DISABLED, Gap.CUSTOM, Gap.CODE, Gap.SCOPE, Gap.ADMISSION)
"""These concern only pods. The check of the objects names all other input that is left out."""
INSTALLATIONS = {
    CHART: "install helm 3.16 or later: https://helm.sh/docs/intro/install/",
    KUSTOMIZATION: "install kubectl: https://kubernetes.io/docs/tasks/tools/",
}


def get_heading(entry: Unjudged) -> Heading:
    """Return the heading under which an entry is listed."""
    by_noun = None if entry.gap is Gap.LINK else _HEADINGS.get(entry.noun)
    return by_noun or _HEADINGS[entry.gap]


def format_entry(entry: Unjudged) -> str:
    """Return the place, the title and the error of an entry."""
    location = f"{entry.file}:{entry.line}" if entry.line else entry.file
    text = f"{location} ({entry.title})" if entry.title else location
    return printable(f"{text}: {entry.error}" if entry.error else text)


def format_advice(entry: Unjudged) -> str:
    """Return the cause and the command."""
    cause = get_heading(entry).cause
    return printable(f"{cause}: {entry.command}" if entry.command else cause)


def format_remedy(entry: Unjudged) -> str:
    """Return a few words that hold for many entries."""
    if entry.gap in _FLAGS:
        return f"add {_FLAGS[entry.gap]}"
    return INSTALLATIONS[entry.noun] if entry.gap is Gap.TOOL_MISSING else get_heading(entry).remedy


def describe_unevaluated(entry: Unjudged) -> JSON:
    """Return an entry for a JSON document."""
    fields = {name: getattr(entry, name) for name in ("file", "line", "title", "namespace", "command")}
    return {"reason": format_advice(entry), **fields, "error": printable(entry.error) or None}


def format_omissions(account: InputAccount) -> str:
    """Return sentences that count what is left out on purpose; empty if nothing is."""
    sentences = []
    if files := sorted(account.other_values):
        more = f" and {len(files) - FEW} more" if len(files) > FEW else ""
        sentences.append(printable(f"The pods have the default values, not those of {', '.join(files[:FEW])}{more}."))
    if account.excluded:
        sentences.append(f"Excluded: {count(len(account.excluded), 'path')}.")
    skipped = {"test file": account.list_files(Gap.TEST), "unparsable file": account.list_files(Gap.NO_OBJECT)}
    if parts := [count(len(files), noun) for noun, files in skipped.items() if files]:
        sentences.append(f"Skipped: {', '.join(parts)}.")
    return " ".join(sentences)


def format_remedies(entries: Iterable[Unjudged]) -> Iterator[str]:
    """Yield a line for each reason, with the number of its entries and what to do about them."""
    for reason, members in _group_by_reason(entries):
        remedies = dict.fromkeys(map(format_remedy, members))
        if members[0].gap is Gap.LINK:
            remedies = dict.fromkeys([printable(members[0].error), *remedies])
        yield f"{count(len(members), reason.noun)}: {'; '.join(remedies)}"


def _group_by_reason(entries: Iterable[Unjudged]) -> list[tuple[Heading, list[Unjudged]]]:
    groups = group_pairs((get_heading(entry), entry) for entry in entries)
    return [(reason, groups[reason]) for reason in _HEADINGS.values() if reason in groups]


def format_groups(
    entries: Iterable[Unjudged], *, details: bool = False, width: int = sys.maxsize
) -> Iterator[tuple[str, bool]]:
    """Yield lines that list the entries by reason, and whether each is a heading. Other lines must not be wrapped."""
    for reason, members in _group_by_reason(entries):
        yield "", False
        yield f"{reason.cause} ({len(members)}):", True
        for line in _format_members(members, width, details=details):
            yield line, False


def _format_members(members: list[Unjudged], width: int, *, details: bool) -> Iterator[str]:
    if members[0].for_all and len(members) > FEW and not details:
        nouns = Counter(
            f"{entry.subject.kind} object" if entry.subject else get_heading(entry).noun for entry in members
        )
        for noun, total in nouns.items():
            yield f"  {count(total, printable(noun))} (--details): {members[0].for_all}"
        return
    shown = members if details else members[:SHOWN]
    commands = {entry.command for entry in members}
    is_shared = len(commands) == 1
    for entry in shown:
        if is_shared or not entry.command:
            yield from wrap(format_entry(entry), width, "  ", hang=4)
        elif entry.line or entry.title or entry.error or entry.file not in entry.command:
            yield from wrap(format_entry(entry), width, "  ", hang=4)
            yield f"    {printable(entry.command)}"
        else:
            yield f"  {printable(entry.command)}"
    if len(shown) < len(members):
        yield f"  and {len(members) - len(shown)} more (--details)"
    if is_shared and members[0].command:
        yield f"  Use: {printable(members[0].command)}"


def format_count(entries: Iterable[Unjudged], unreadable: Collection[str] = ()) -> str:
    """Return a sentence that counts the entries and the files with errors; empty if there are none."""
    parts = [count(len(members), reason.noun) for reason, members in _group_by_reason(entries)]
    if unreadable:
        parts.append(f"{count(len(unreadable), 'input')} with errors")
    return f"Not evaluated: {', '.join(parts)}." if parts else ""


def suggest_rendering(entries: Iterable[Unjudged]) -> str:
    """Return a sentence to append to the count if ``--render`` could shorten the list; otherwise nothing."""
    return " Try --render." if any(entry.gap is Gap.NOT_RENDERED for entry in entries) else ""


def format_problems(problems: Iterable[Unjudged], *, details: bool = False) -> Iterator[tuple[str, bool]]:
    """Yield a message for each problem and whether it is harmless. Long runs of one kind are cut short."""
    seen: Counter[tuple[bool, bool]] = Counter()
    for problem in problems:
        is_harmless = problem.gap is not Gap.UNREADABLE
        key = (is_harmless, problem.noun == TEMPLATE)
        seen[key] += 1
        if details or seen[key] <= SHOWN:
            yield format_entry(problem), is_harmless
    for (is_harmless, is_template), total in seen.items():
        if total > SHOWN and not details:
            noun = "more template" if is_template else "other"
            yield f"and {count(total - SHOWN, noun)} (--details)", is_harmless
