"""The last lines of `lab check`: the gaps, the remedy, and the verdict with what it rests on."""

from collections.abc import Iterator, Sequence

from lab.core.formatting import count
from lab.core.texts import printable
from lab.report.changes.effects import Effect
from lab.report.changes.wording import join_names
from labtools.check.commands import fill_command, write_remedy
from labtools.check.scopes import UnmatchedPolicy
from labtools.check.subjects import build_subject
from labtools.check.verdict import CheckVerdict
from labtools.pods.scope import describe_unapplied
from labtools.reader.walk import STDIN
from labtools.unjudged.gaps import CHART, KUSTOMIZATION, Gap
from labtools.unjudged.wording import HELMFILE_PIPE, MAX_NAMED, RENDERERS, WORDS, count_nouns

_RENDERED_NOUNS = (CHART, KUSTOMIZATION, "Helm release", "helmfile", "source")
_FAULTS = (Gap.TOOL_MISSING, Gap.TOOL_FAILED, Gap.NO_VERDICT)
_DOWNLOADS = {Gap.REMOTE_BASE, Gap.REMOTE_DEPENDENCY}


def list_closing_lines(verdict: CheckVerdict) -> Iterator[str]:
    """Yield the lines above the verdict: the gaps, unapplied policies, the pipes that close gaps, and the remedy."""
    if gaps := "; ".join(_count_gaps(verdict)):
        yield f"Not judged: {gaps}."
    if verdict.quotas:
        yield f"Not applied: ResourceQuota {join_names(verdict.quotas, MAX_NAMED)}. `lab try` applies quotas."
    if verdict.unmatched_policies:
        yield _warn_about_policies(verdict.unmatched_policies)
    yield from name_renderers(verdict, "lab check").splitlines()
    if advice := advise(verdict, "lab check"):
        yield advice


def _warn_about_policies(policies: Sequence[UnmatchedPolicy]) -> str:
    """Name a value for ``-n`` only if the policies agree on it."""
    named = {policy.namespace for policy in policies if policy.namespace}
    namespace = named.pop() if len(named) == 1 else None
    first = build_subject(policies[0].part).cite()
    return f"Warning: {describe_unapplied(first, len(policies), 'the pods that have no namespace', namespace)}."


def write_last_line(verdict: CheckVerdict) -> str:
    """Return a line such as ``Passed: 29 of 432 objects compared; 403 objects not judged; no pod was judged.``."""
    failures = verdict.list_failures()
    if verdict.unanswered:
        failures.insert(0, f"no answer from {', '.join(cell.label for cell in verdict.unanswered)}")
    word = "Failed" if failures else "Passed"
    clauses = "; ".join(filter(None, [", ".join(failures), *_list_grounds(verdict)]))
    return f"{'Incomplete' if verdict.fault_code else word}: {clauses}."


def _list_grounds(verdict: CheckVerdict) -> Iterator[str]:
    coverage = verdict.measure_coverage()
    activity = "compared" if len(verdict.versions) > 1 else "judged"
    yield f"{coverage.compared} of {count(coverage.total, 'object')} {activity}"
    standing = [entry for pair in verdict.comparisons for entry in pair.standing if entry.effect is Effect.REJECTED]
    if rejected := {member for entry in standing for member in entry.members}:
        yield f"{len(rejected)} rejected by both versions"
    if node_changes := {change for pair in verdict.comparisons for change in pair.node_changes}:
        yield f"{count(len(node_changes), 'change')} on nodes can harm your pods"
    if coverage.one_sided:
        yield f"{coverage.one_sided} rendered for only some versions"
    unjudged = count_nouns(part for part in verdict.unjudged if part.gap is not Gap.EMPTY)
    if unjudged and not verdict.exit_code:
        yield f"{unjudged} not judged"
    if verdict.judged and not any(result.part.group_kind == ("", "Pod") for result in verdict.judged):
        yield "no pod was judged"


def _count_gaps(verdict: CheckVerdict) -> Iterator[str]:
    for gap, number in verdict.measure_coverage().gaps.items():
        singular, plural = WORDS[gap].counted
        yield f"{count(number, 'object')} {singular if number == 1 else plural}".rstrip()
    others = [part for part in verdict.unjudged if part.gap is not Gap.EMPTY and part.noun != "object"]
    if unrendered := [part for part in others if part.noun in _RENDERED_NOUNS]:
        is_piped = all(part.file == STDIN for part in unrendered)
        yield f"{count_nouns(unrendered)} ({'left to the pipe to render' if is_piped else 'not rendered'})"
    if nouns := count_nouns(part for part in others if part.noun not in _RENDERED_NOUNS):
        yield nouns


def advise(verdict: CheckVerdict, program: str) -> str:
    """Return the remedy for the gravest reason to fail, or nothing if there is none."""
    gaps = verdict.group_gaps()
    failing = set(filter(verdict.is_failure, gaps))
    if verdict.unanswered:
        return "The error above has the cause."
    if fault := next((gap for gap in _FAULTS if gap in gaps), None):
        return f"{gaps[fault][0].error}: {write_remedy(gaps[fault][0], verdict, program)}"
    if verdict.list_harms():
        return "Correct that before the upgrade." if len(verdict.versions) > 1 else "Correct what is rejected."
    if not verdict.judged:
        closable = [gap for gap in gaps if WORDS[gap].remedy and (gap in failing or not failing)]
        remedies = [write_remedy(gaps[gap][0], verdict, program) for gap in closable]
        return f"To judge an object, {remedies[0] if remedies else 'correct the input above.'}"
    if not failing:
        return ""
    if verdict.is_strict:
        return "Correct what was not judged; --strict lets none of it pass."
    if failing <= _DOWNLOADS:
        return "Add --download to fetch what is missing, or --allow-unjudged to pass without it."
    return "Correct what was not judged, or add --allow-unjudged to pass without it."


def name_renderers(verdict: CheckVerdict, program: str) -> str:
    """Return a line for each pipe that renders what a controller or helmfile deploys, unless the input is a pipe."""
    deployed = [part for part in verdict.unjudged if part.gap in (Gap.RELEASE, Gap.GIT_SOURCE)]
    groups = {part.group for part in deployed if part.file != STDIN}
    pipes = [pipe for ending, pipe in RENDERERS.items() if any(group.endswith(ending) for group in groups)]
    lines = [f"For the releases and sources: {fill_command(pipe, verdict, program)}" for pipe in pipes]
    # A controller's release is an object, and a helmfile is none.
    helmfiles = {part.file for part in deployed if part.subject is None and part.file != STDIN}
    if helmfiles:
        file = helmfiles.pop() if len(helmfiles) == 1 else "FILE"
        lines.append(f"For helmfile's releases: {fill_command(HELMFILE_PIPE, verdict, program, printable(file))}")
    return "\n".join(lines)
