"""The answer for programs and pages: Markdown, SARIF and GitLab's code quality report; and queries for Prometheus."""

from __future__ import annotations

import hashlib
import os
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from urllib.parse import quote

from lab.core.model import JSON
from lab.core.texts import printable, shown_name
from lab.scan.advice import nearest
from lab.scan.answer import Report, title
from lab.scan.diagnosis import Diagnosis

_SCHEMA = "https://docs.oasis-open.org/sarif/sarif/v2.1.0/errata01/os/schemas/sarif-schema-2.1.0.json"


def markdown(report: Report) -> str:
    """A table to paste into an issue."""
    rows = [f"**{_escaped(report.headline()[0])}**"]
    listed = [*report.hits, *report.later_hits]
    if listed:
        rows += ["", "| where | what | has, or gets on 1.34-1.36 | should be | fix |", "|:--|:--|:--|:--|:--|"]
    for cause in report.causes(listed):
        first = cause.diagnoses[0]
        fix = _fix(cause.fixes)
        if cause.restarts:
            namespace, name = cause.restarts
            fix = f"`{report.kubectl('rollout', 'restart', '-n', namespace, name)}`"
        has = "possibly BestEffort" if first.affected is None or first.depends else first.wrong
        cells = [*map(_escaped, (cause.place, cause.title, has, first.right or "")), _outside_code(fix)]
        rows.append(f"| {' | '.join(cells)} |")
    for diagnosis in report.warnings:
        rows += ["", _escaped(f"Warning: {diagnosis.where}, {title(diagnosis)}: {diagnosis.warning}")]
    if cure := report.cure():
        rows += ["", cure[0], "", f"    {cure[1]}"]
    rows += [f"\nCould not be read: {_escaped(printable(str(problem)))}" for problem in report.problems]
    return "\n".join(rows)


def sarif(report: Report, version: str) -> JSON:
    """A SARIF 2.1.0 log for code-scanning pages. ``version`` is the lab's."""
    results = [
        {
            "ruleId": _rule(diagnosis),
            "level": "error" if diagnosis.affected else "warning",
            "message": {"text": _message(diagnosis)},
            "locations": [_location(diagnosis)],
            "partialFingerprints": {"podSpec/v1": fingerprint},
        }
        for diagnosis, fingerprint in _with_fingerprints(_select_findings(report))
    ]
    notes = [
        {
            "level": "error",
            "message": {"text": printable(problem.text)},
            "locations": [_physical(problem.file, problem.line)],
        }
        for problem in report.problems
    ]
    rules = {_rule(diagnosis): diagnosis.reason for diagnosis in _select_findings(report)}
    driver = {
        "name": "node lab scan",
        "version": version,
        "rules": [{"id": rule, "shortDescription": {"text": text}} for rule, text in rules.items()],
    }
    invocation = {"executionSuccessful": not notes, "toolExecutionNotifications": notes}
    return {
        "$schema": _SCHEMA,
        "version": "2.1.0",
        "runs": [{"tool": {"driver": driver}, "invocations": [invocation], "results": results}],
    }


def codequality(report: Report) -> list[JSON]:
    """GitLab's code quality report, which merge requests show."""
    return [
        {
            "description": _message(diagnosis),
            "check_name": _rule(diagnosis),
            "fingerprint": fingerprint,
            "severity": "major" if diagnosis.affected else "minor",
            "location": {"path": _path(diagnosis.file), "lines": {"begin": diagnosis.line or 1}},
        }
        for diagnosis, fingerprint in _with_fingerprints(_select_findings(report))
    ]


def _select_findings(report: Report) -> list[Diagnosis]:
    return [diagnosis for diagnosis in report.diagnoses if diagnosis.affected is not False or diagnosis.warning]


def _escaped(text: str) -> str:
    """Text that Markdown shows as it is, also in a table."""
    return re.sub(r"([\\`*_\[\]<>|~&$])", r"\\\1", text)


def _outside_code(text: str) -> str:
    """Our own sentence with `code` in it: code needs no escapes but for what ends a cell."""
    parts = enumerate(text.split("`"))
    return "`".join(part.replace("|", "\\|") if index % 2 else _escaped(part) for index, part in parts)


def _fix(fixes: tuple[str, ...]) -> str:
    """The nearest fix in one line: settings to paste are for people at a terminal."""
    return "; ".join(fix for fix in nearest(fixes) if "\n" not in fix)


def _rule(diagnosis: Diagnosis) -> str:
    return diagnosis.reason.lower().replace(" ", "-").replace("'", "")


def _message(diagnosis: Diagnosis) -> str:
    if diagnosis.warning:
        return f"{title(diagnosis)}: {diagnosis.warning}"
    becomes = (
        f"{diagnosis.wrong} on Kubernetes 1.34-1.36 instead of {diagnosis.right}" if diagnosis.right else diagnosis.note
    )
    return f"{title(diagnosis)}: {becomes or diagnosis.reason}. Fix: {_fix(diagnosis.fixes)}."


def _with_fingerprints(diagnoses: Sequence[Diagnosis]) -> Iterator[tuple[Diagnosis, str]]:
    """Each with a fingerprint of its own, which stays the same for the same object when lines move."""
    seen: Counter[str] = Counter()
    for diagnosis in diagnoses:
        key = "|".join([_path(diagnosis.file), title(diagnosis), diagnosis.path, diagnosis.reason])
        seen[key] += 1
        # Objects without a name of their own are told apart by their order.
        text = key if seen[key] == 1 else f"{key}|{seen[key]}"
        yield diagnosis, hashlib.sha256(text.encode()).hexdigest()


def _path(file: str) -> str:
    """Relative to the working directory where it is inside: such pages know files by their path in the repository."""
    file = shown_name(file)
    path = os.path.relpath(file)
    return file if path.startswith("..") else path


def _location(diagnosis: Diagnosis) -> JSON:
    if diagnosis.file == "cluster":
        return {"logicalLocations": [{"fullyQualifiedName": title(diagnosis), "kind": "resource"}]}
    return _physical(diagnosis.file, diagnosis.line)


def _physical(file: str, line: int | None) -> JSON:
    region = {"region": {"startLine": line}} if line else {}
    return {"physicalLocation": {"artifactLocation": {"uri": quote(_path(file))}, **region}}


PROMQL = """\
# Pods whose class is BestEffort although a container requests cpu or memory. Needs kube-state-metrics. The second half
# of the union covers pods whose init containers alone request something.
  (kube_pod_status_qos_class{qos_class="BestEffort"} == 1)
and on (namespace, pod, uid)
  (
      sum by (namespace, pod, uid) (kube_pod_container_resource_requests{resource=~"cpu|memory"}) > 0
    or
      sum by (namespace, pod, uid) (kube_pod_init_container_resource_requests{resource=~"cpu|memory"}) > 0
    )
  and on (namespace, pod, uid)
    (kube_pod_status_phase{phase=~"Pending|Running"} == 1)

# API servers from 1.37 on with the fix switched off. Needs their /metrics.
kubernetes_feature_enabled{name="PodLevelResourcesFixKubeletQOSClass"} == 0
"""
