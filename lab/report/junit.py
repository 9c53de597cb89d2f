"""Render verdicts as JUnit XML."""

import re
from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple
from xml.etree import ElementTree

from lab.claims.language import applies
from lab.core.blame import Blame
from lab.core.model import Cell, Verdict
from lab.report.analysis import Analysis
from lab.report.attempts import MORE_TIME, format_reason, list_deciding
from lab.results.pool import Pool
from lab.results.tables import format_facts

COMPLETED = "stage completed"
REFERENCE_NOTE = "This is a reference result that comes with the lab. You did not measure it."
_NOT_XML = re.compile("[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
"""Characters that node output can contain but XML cannot represent, even escaped."""
_ELEMENTS = {Verdict.FALSIFIED: "failure", Verdict.UNKNOWN: "error"}


class _Result(NamedTuple):
    """The child element of a test case."""

    element: str
    text: str


_Suite = dict[tuple[str, str], _Result]
"""The test cases of a cell, by stage and title."""


def render_junit(analyses: Sequence[Analysis], lost: Sequence[tuple[Cell, str]] = ()) -> str:
    """Render a test suite per cell and environment, and a test case per claim.

    FALSIFIED is a failure and UNKNOWN an error. MISSED passes with a note, so that precise predictions are not
    penalised. Claims that do not apply or were not measured are skipped. A stage is an error of its own if it failed,
    if its inputs have changed, or if it is among the ``lost`` ones, which a run could not store. What would fail
    in the reference is skipped.

    The suites of the summary's first environment are named after their cells alone. Those of other environments get a
    suffix.
    """
    suites: dict[str, _Suite] = {}
    for analysis in analyses:
        # The first environment keeps the plain names, which CI systems use to follow a test over time.
        is_first = analysis.group.facts == analyses[0].group.facts
        suffix = "" if is_first else f" ({format_facts(analysis.group.facts)})"
        _add_analysis(suites, analysis, suffix)
    for cell, stage in lost:
        cases = suites.setdefault(cell.name, {})
        cases[stage, COMPLETED] = _Result("error", "the run stored no result; see its output")
    root = ElementTree.Element("testsuites", name="node lab")
    for name, cases in suites.items():
        root.append(_build_suite(name, cases))
    ElementTree.indent(root)
    return ElementTree.tostring(root, encoding="unicode", xml_declaration=True) + "\n"


def _add_analysis(suites: dict[str, _Suite], analysis: Analysis, suffix: str) -> None:
    for cell in analysis.group.cells:
        cases = suites.setdefault(cell.name + suffix, {})
        if analysis.warnings:
            cases["experiment", "files are valid"] = _Result("error", "\n".join(analysis.warnings))
        for claim in analysis.claims:
            message = "not measured" if applies(claim, cell) else f"not applicable to {cell.label}"
            cases.setdefault((claim.stage, claim.id), _Result("skipped", message))
    for stage, comparison in analysis.group.tables.items():
        for attempt in comparison.attempts:
            cases = _build_cases(attempt, analysis)
            if comparison.changes and (attempt.judgements or not comparison.is_removed):
                cases[stage, "inputs are current"] = _Result("error", comparison.describe_changes())
            if attempt.is_reference:
                cases = {key: _mark_as_reference(result) for key, result in cases.items()}
            suites[attempt.cell.name + suffix].update(cases)


def _mark_as_reference(result: _Result) -> _Result:
    element = "skipped" if result.element in ("failure", "error") else result.element
    return _Result(element, f"{result.text}\n{REFERENCE_NOTE}")


def _build_cases(attempt: Pool, analysis: Analysis) -> _Suite:
    titles = {claim.id: claim.title for claim in analysis.claims}
    cases: _Suite = {}
    if attempt.problem:
        cases[attempt.stage, COMPLETED] = _Result("error", attempt.problem)
    for judgement in attempt.judgements:
        element = _ELEMENTS.get(judgement.verdict, "system-out")
        text = f"{titles[judgement.claim]}\n{judgement.verdict.value}: {format_reason(attempt, judgement)}"
        for deciding in list_deciding(attempt, judgement.claim):
            text += f"\nAttempt: {deciding.location}"
        if judgement.blame is Blame.UNFINISHED_STEP:
            text += f"\n{MORE_TIME}"
        cases[attempt.stage, judgement.claim] = _Result(element, text)
    return cases


def _build_suite(name: str, cases: _Suite) -> ElementTree.Element:
    counts = Counter(result.element for result in cases.values())
    suite = ElementTree.Element(
        "testsuite",
        name=name,
        tests=str(len(cases)),
        failures=str(counts["failure"]),
        errors=str(counts["error"]),
        skipped=str(counts["skipped"]),
    )
    for (stage, title), result in cases.items():
        case = ElementTree.SubElement(suite, "testcase", classname=f"{name}.{stage}", name=title)
        child = ElementTree.SubElement(case, result.element)
        text = _NOT_XML.sub("�", result.text)
        if result.element == "skipped":
            child.set("message", text)
        else:
            child.text = text
    return suite
