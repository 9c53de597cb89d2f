"""Say which of the article's five findings were reproduced. Only the verdicts of the bundled claims decide."""

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass

from lab.claims.language import applies
from lab.core.formatting import group_pairs, join_with_and
from lab.core.model import Cell, Verdict
from lab.report import article_claims as article
from lab.report import article_values
from lab.report.analysis import Analysis
from lab.report.versions import name_in_sentence
from lab.results.pool import Pool, get_worst

CellsByStage = Mapping[str, Sequence[Cell]]
PASSING = (Verdict.HELD, Verdict.MISSED)
"""A claim that missed its prediction is not falsified, so its effect is there."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """The worst verdict of a finding's claims in a cell. It is None if the pods or claims are not the article's."""

    stage: str
    cell: Cell
    verdict: Verdict | None


def describe_for_report(analysis: Analysis) -> str:
    """Return the paragraph of the summary and the page, or an empty string if the results are not about the article."""
    sentences = list_sentences(analysis)
    if not sentences:
        return ""
    answer, *others = sentences
    return " ".join([f"**{answer}**", *others, f"The article is *{article.TITLE}*."])


def list_sentences(analysis: Analysis) -> list[str]:
    """Return the answer, the worst news first. What could not be judged follows it directly.

    Only a cell with the bug can reproduce a finding. One with the fix reproduces what the article measured with it.
    """
    counted = [attempt for attempt in analysis.group.attempts if attempt.shown.is_counted and not attempt.shown.quick]
    results = list_results(analysis, counted)
    digests = {claim.digest for finding in article.FINDINGS for claim in article.list_claims(finding)}
    has_own_pods = not any(article_values.has_same_pods(analysis.group.tables[result.stage]) for result in results)
    if has_own_pods or digests.isdisjoint(claim.digest for claim in analysis.claims):
        return []
    with_bug = [result for result in results if article.has_bug(result.cell)]
    with_fix = [result for result in results if article.has_fix(result.cell)]
    falsified = _select(results, Verdict.FALSIFIED)
    reproduced = _select(with_bug, *PASSING)
    fixed = _select(with_fix, *PASSING)
    not_judged = _explain_not_judged(analysis, results)
    sentences = []
    if with_bug or falsified or not fixed:
        sentences.append(_state_answer(falsified, reproduced, {result.stage for result in with_bug}))
    if falsified and reproduced:
        sentences.append(f"Reproduced: {_name(reproduced)}.")
    if not (falsified or not_judged) and _repeats_stages(fixed, reproduced):
        stages = "stage" if len(fixed) == 1 else "stages"
        versions = _name_common_versions(fixed)
        sentences.append(f"In the same {stages}, its results with the fix were reproduced on {versions}.")
    elif fixed:
        owner = "Its" if sentences and not not_judged else "The article's"
        sentences.append(f"{owner} results with the fix were reproduced{_locate(fixed)}.")
    answer, *others = sentences
    sentences = [answer, *not_judged, *others]
    cells = [cell for group in analysis.groups_of_owner for cell in group.cells]
    if not analysis.is_partial and not any(map(article.has_bug, cells)):
        sentences.append("No version with the bug was measured.")
    if analysis.has_other_kinds and sentences:
        sentences[0] = f"On {analysis.kind}, {sentences[0][0].lower()}{sentences[0][1:]}"
    return sentences


def list_results(analysis: Analysis, readings: Sequence[Pool]) -> list[Result]:
    """Return what these attempts say about each finding, in the cells that have the bug or its fix."""
    attempts = {(attempt.stage, attempt.cell): attempt for attempt in readings}
    cells = [cell for cell in analysis.ordered_cells if article.has_bug(cell) or article.has_fix(cell)]
    results = []
    for finding in article.FINDINGS:
        for cell in cells:
            if attempt := attempts.get((finding.stage, cell)):
                has_same_pods = article_values.has_same_pods(analysis.group.tables[finding.stage])
                verdict = _judge(finding, attempt) if has_same_pods else None
                results.append(Result(stage=finding.stage, cell=cell, verdict=verdict))
    return results


def _judge(finding: article.Finding, attempt: Pool) -> Verdict | None:
    verdicts = {(judgement.claim, judgement.claim_digest): judgement.verdict for judgement in attempt.judgements}
    keys = [(claim.id, claim.digest) for claim in article.list_claims(finding) if applies(claim, attempt.cell)]
    if any(key not in verdicts for key in keys):
        return None
    return get_worst(verdicts[key] for key in keys)


def _select(results: Sequence[Result], *verdicts: Verdict | None) -> CellsByStage:
    return group_pairs((result.stage, result.cell) for result in results if result.verdict in verdicts)


def _explain_not_judged(analysis: Analysis, results: Sequence[Result]) -> list[str]:
    """Return a sentence for each reason why a finding was measured, but neither reproduced nor falsified."""
    # Another sentence of the report names the stages that ran other pods.
    changed = _select([result for result in results if result.stage not in analysis.stages_with_other_pods], None)
    same_pods = {stage for stage in changed if article_values.has_same_pods(analysis.group.tables[stage])}
    unknown = _select(results, Verdict.UNKNOWN)
    outdated = {stage for stage in unknown if analysis.group.tables[stage].is_outdated}
    by_reason = {
        "the pods have changed": {stage: cells for stage, cells in changed.items() if stage not in same_pods},
        "the claims have changed": {stage: cells for stage, cells in changed.items() if stage in same_pods},
        "an input has changed": {stage: cells for stage, cells in unknown.items() if stage in outdated},
        "a verdict is unknown": {stage: cells for stage, cells in unknown.items() if stage not in outdated},
    }
    return [f"Not judged, because {reason}: {_name(stages)}." for reason, stages in by_reason.items() if stages]


def _state_answer(falsified: CellsByStage, reproduced: CellsByStage, measured: Set[str]) -> str:
    """Count the falsified findings, or else the reproduced ones. ``measured`` has the stages that ran with the bug."""
    judged = falsified.keys() | reproduced.keys()
    if not judged:
        return "These results cannot tell whether the article's five findings hold."
    counted = falsified or reproduced
    subject = _count(len(counted), len(judged), is_all_judged=measured <= judged)
    verb = "was" if len(counted) == 1 else "were"
    return f"{subject} {verb} {'not ' if falsified else ''}reproduced{_locate(counted)}."


def _count(number: int, judged: int, *, is_all_judged: bool) -> str:
    """Return the subject of the answer, such as ``1 of the 3 findings that could be judged``."""
    if number == len(article.FINDINGS):
        return "All five findings of the article"
    if judged == len(article.FINDINGS):
        return f"{number} of the article's five findings"
    noun = "finding" if judged == 1 else "findings"
    findings = f"measured {noun} of the article" if is_all_judged else f"{noun} that could be judged"
    if judged == 1:
        return f"The one {findings}"
    return f"The {judged} {findings}" if number == judged else f"{number} of the {judged} {findings}"


def _locate(cells_by_stage: CellsByStage) -> str:
    """Continue a sentence with the versions, and with the stages unless all five have the same versions."""
    versions = _name_common_versions(cells_by_stage)
    if len(cells_by_stage) == len(article.FINDINGS) and versions:
        return f" on {versions}"
    return f": {_name(cells_by_stage)}"


def _repeats_stages(fixed: CellsByStage, reproduced: CellsByStage) -> bool:
    """Return whether the sentence about the fix would list the stages that the answer has just listed."""
    is_partial = len(fixed) < len(article.FINDINGS)
    return is_partial and fixed.keys() == reproduced.keys() and bool(_name_common_versions(fixed))


def _name_common_versions(cells_by_stage: CellsByStage) -> str:
    versions = {_name_versions(cells) for cells in cells_by_stage.values()}
    return versions.pop() if len(versions) == 1 else ""


def _name(cells_by_stage: CellsByStage) -> str:
    by_versions = group_pairs((_name_versions(cells), stage) for stage, cells in cells_by_stage.items())
    return "; ".join(f"{join_with_and(stages)} on {versions}" for versions, stages in by_versions.items())


def _name_versions(cells: Sequence[Cell]) -> str:
    return join_with_and([name_in_sentence(cell) for cell in cells])
