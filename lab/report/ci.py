"""Render verdicts as JUnit XML."""

from __future__ import annotations

import re
from xml.etree import ElementTree

from lab.claims.language import applies
from lab.core.model import Outcome
from lab.report.finding import Finding

_NOT_XML = re.compile("[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
"""Characters that node output can contain but XML cannot represent, even escaped."""


def render_junit(finding: Finding) -> str:
    """Render a test suite per cell and a test case per claim.

    FALSIFIED is a failure and UNKNOWN an error. MISSED passes with a note, so that precise predictions are not
    penalised. Claims that do not apply or were not measured are skipped.
    """
    root = ElementTree.Element("testsuites", name="node lab")
    verdicts = finding.verdicts()
    for cell in finding.group.cells:
        suite = ElementTree.SubElement(root, "testsuite", name=cell.name)
        for claim in finding.claims:
            case = ElementTree.SubElement(suite, "testcase", classname=f"{cell.name}.{claim.stage}", name=claim.id)
            verdict = verdicts.get(claim.id, {}).get(cell.name)
            if verdict is None:
                message = "not measured" if applies(claim, cell) else f"not applicable to {cell.label}"
                ElementTree.SubElement(case, "skipped", message=message)
                continue
            text = _NOT_XML.sub("�", f"{claim.title}\n{verdict.outcome.value}: {verdict.reason}")
            kind = {Outcome.FALSIFIED: "failure", Outcome.UNKNOWN: "error"}.get(verdict.outcome, "system-out")
            ElementTree.SubElement(case, kind).text = text
        counts = {"tests": len(suite), "failures": len(suite.findall(".//failure"))}
        counts |= {"errors": len(suite.findall(".//error")), "skipped": len(suite.findall(".//skipped"))}
        suite.attrib |= {name: str(count) for name, count in counts.items()}
    ElementTree.indent(root)
    return ElementTree.tostring(root, encoding="unicode", xml_declaration=True) + "\n"
