"""Render verdicts as JUnit XML."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from xml.etree import ElementTree

from lab.claims.language import applies
from lab.core.model import Cell, Outcome
from lab.report.finding import Finding
from lab.report.selection import format_facts
from lab.results.reading import Reading

COMPLETED = "stage completed"
_NOT_XML = re.compile("[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
"""Characters that node output can contain but XML cannot represent, even escaped."""


def render_junit(findings: Sequence[Finding], lost: Sequence[tuple[Cell, str]] = ()) -> str:
    """Render a test suite per cell and environment, and a test case per claim.

    FALSIFIED is a failure and UNKNOWN an error. MISSED passes with a note, so that precise predictions are not
    penalised. Claims that do not apply or were not measured are skipped. A stage is an error of its own if it failed,
    if its inputs have changed, or if it is among the ``lost`` ones, which a run could not store.
    """
    suites: dict[str, dict[tuple[str, str], tuple[str, str]]] = {}
    for finding in findings:
        # The first environment keeps the plain names, which CI systems use to follow a test over time.
        is_first = finding.group.facts == findings[0].group.facts
        suffix = "" if is_first else f" ({format_facts(finding.group)})"
        for cell in finding.group.cells:
            cases = suites.setdefault(cell.name + suffix, {})
            if finding.doubts:
                cases["experiment", "files are valid"] = "error", "\n".join(finding.doubts)
            for claim in finding.claims:
                message = "not measured" if applies(claim, cell) else f"not applicable to {cell.label}"
                cases.setdefault((claim.stage, claim.id), ("skipped", message))
        for stage, comparison in finding.group.comparisons.items():
            for attempt in comparison.attempts:
                suites[attempt.cell.name + suffix] |= _build_cases(attempt, finding)
                if comparison.changes:
                    message = f"changed since it was measured: {', '.join(comparison.changes)}"
                    suites[attempt.cell.name + suffix][stage, "inputs are current"] = "error", message
    for cell, stage in lost:
        suites.setdefault(cell.name, {})[stage, COMPLETED] = "error", "the run stored no result; see its output"
    root = ElementTree.Element("testsuites", name="node lab")
    root.extend([_build_suite(name, cases) for name, cases in suites.items()])
    ElementTree.indent(root)
    return ElementTree.tostring(root, encoding="unicode", xml_declaration=True) + "\n"


def _build_cases(attempt: Reading, finding: Finding) -> dict[tuple[str, str], tuple[str, str]]:
    titles = {claim.id: claim.title for claim in finding.claims}
    cases = {(attempt.stage, COMPLETED): ("error", attempt.problem)} if attempt.problem else {}
    for verdict in attempt.verdicts:
        kind = {Outcome.FALSIFIED: "failure", Outcome.UNKNOWN: "error"}.get(verdict.outcome, "system-out")
        cases[attempt.stage, verdict.claim] = (
            kind,
            f"{titles[verdict.claim]}\n{verdict.outcome.value}: {verdict.reason}",
        )
    return cases


def _build_suite(name: str, cases: Mapping[tuple[str, str], tuple[str, str]]) -> ElementTree.Element:
    kinds = Counter(kind for kind, _ in cases.values())
    counts = {"tests": len(cases), "failures": kinds["failure"], "errors": kinds["error"], "skipped": kinds["skipped"]}
    suite = ElementTree.Element("testsuite", {"name": name} | {key: str(count) for key, count in counts.items()})
    for (stage, title), (kind, text) in cases.items():
        case = ElementTree.SubElement(suite, "testcase", classname=f"{name}.{stage}", name=title)
        if kind == "skipped":
            ElementTree.SubElement(case, kind, message=text)
        else:
            ElementTree.SubElement(case, kind).text = _NOT_XML.sub("�", text)
    return suite
