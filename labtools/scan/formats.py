"""Output formats of a scan: Markdown, SARIF, GitLab Code Quality, and Prometheus queries."""

import os
from collections import Counter
from dataclasses import replace
from urllib.parse import quote

from lab.core.markdown import escape_literal, escape_outside_code
from lab.core.model import JSON, sha256_text
from lab.core.texts import format_file_name, printable
from labtools.scan.answer import Culprit, Report, format_subject, list_causes
from labtools.scan.diagnosis import ScanDiagnosis
from labtools.scan.messages import describe_rule, format_message, format_overlays, join_fixes
from labtools.unjudged.gaps import Gap, Unjudged
from labtools.unjudged.unevaluated import format_advice, format_count, format_entry, format_omissions
from labtools.unjudged.wording import get_words

_SCHEMA = "https://docs.oasis-open.org/sarif/sarif/v2.1.0/errata01/os/schemas/sarif-schema-2.1.0.json"


def render_markdown(report: Report) -> str:
    """Render the report as a Markdown table."""
    rows = [f"**{escape_literal(report.format_headline())}**"]
    listed = [*report.hits, *report.later_hits]
    if listed:
        rows += ["", "| where | what | has, or gets on 1.34-1.36 | should be | fix |", "|:--|:--|:--|:--|:--|"]
    for cause in report.group_by_cause(listed):
        rows.append(_render_cause_row(report, cause))
    for diagnosis in report.warnings:
        warning = f"Warning: {diagnosis.where}, {format_subject(diagnosis)}: {diagnosis.warning}"
        rows += ["", escape_literal(warning)]
    if cure := report.suggest_cure():
        description, command = cure
        rows += ["", description, "", f"    {command}"]
    for problem in report.account.problems:
        text = escape_literal(format_entry(problem))
        rows += ["", f"Could not be read: {text}"]
    if report.account.unevaluated:
        rows += [
            "",
            f"**{format_count(report.account.unevaluated)}**",
            "",
            "| where | why | command |",
            "|:--|:--|:--|",
        ]
    for entry in report.account.unevaluated:
        rows.append(_render_unevaluated_row(entry))
    if files := [printable(file) for file in report.account.list_files(Gap.VALUES_UNUSED)]:
        rows += ["", escape_literal(f"These values files were not used: {', '.join(files)}")]
    if omitted := format_omissions(report.account):
        rows += ["", omitted]
    return "\n".join(rows)


def _render_cause_row(report: Report, cause: Culprit) -> str:
    first = cause.diagnoses[0]
    fix = join_fixes(cause.fixes)
    if cause.restarts:
        namespace, owner = cause.restarts
        command = report.format_kubectl("rollout", "restart", "-n", namespace, owner)
        fix = f"`{command}`"
    actual = "possibly BestEffort" if first.affected is None or first.depends else first.wrong
    name = ", with defaults from ".join([cause.title, *cause.list_texts("defaults")])
    if cause.overlays:
        name += f", {format_overlays(cause.overlays)}"
    cells = [escape_literal(text) for text in (cause.place, name, actual, first.right or "")]
    cells.append(escape_outside_code(fix))
    return f"| {' | '.join(cells)} |"


def _render_unevaluated_row(entry: Unjudged) -> str:
    command = ""
    if entry.command:
        code = printable(entry.command).replace("`", "")
        command = escape_outside_code(f"`{code}`")
    return f"| {escape_literal(format_entry(entry))} | {get_words(entry).reason} | {command} |"


def render_sarif(report: Report, version: str) -> JSON:
    """Render the report as a SARIF 2.1.0 log. ``version`` is the lab's version."""
    findings = _list_results(report)
    results = [
        {
            "ruleId": _make_rule_id(diagnosis),
            "level": "error" if diagnosis.affected else "warning",
            "message": {"text": format_message(diagnosis, overlays)},
            "locations": [_locate_finding(diagnosis)],
            "partialFingerprints": {"podSpec/v1": fingerprint},
        }
        for diagnosis, overlays, fingerprint in findings
    ]
    rules = {_make_rule_id(diagnosis): describe_rule(diagnosis.reason) for diagnosis, _, _ in findings}
    driver = {
        "name": "node lab scan",
        "version": version,
        "rules": [{"id": rule, "shortDescription": {"text": text}} for rule, text in rules.items()],
    }
    errors = [_notify_of_problem(problem) for problem in report.account.problems]
    skipped = [_notify_of_unevaluated(entry) for entry in report.account.unevaluated]
    invocation = {"executionSuccessful": not report.account.has_errors, "toolExecutionNotifications": errors + skipped}
    run = {"tool": {"driver": driver}, "invocations": [invocation], "results": results}
    return {"$schema": _SCHEMA, "version": "2.1.0", "runs": [run]}


def _notify_of_problem(problem: Unjudged) -> JSON:
    return {
        "level": "error" if problem.gap is Gap.UNREADABLE else "note",
        "message": {"text": printable(problem.error)},
        "locations": [_locate(problem.file, problem.line)],
    }


def _notify_of_unevaluated(entry: Unjudged) -> JSON:
    return {
        "level": "warning",
        "message": {"text": f"Not evaluated: {format_entry(entry)}. {format_advice(entry)}"},
        "locations": [_locate(entry.file, entry.line)],
    }


def render_codequality(report: Report) -> list[JSON]:
    """Render the report in GitLab's Code Quality format."""
    return [
        {
            "description": format_message(diagnosis, overlays),
            "check_name": _make_rule_id(diagnosis),
            "fingerprint": fingerprint,
            "severity": "major" if diagnosis.affected else "minor",
            "location": {"path": _relativize(diagnosis.file), "lines": {"begin": diagnosis.line or 1}},
        }
        for diagnosis, overlays, fingerprint in _list_results(report)
    ]


def _list_results(report: Report) -> list[tuple[ScanDiagnosis, list[str], str]]:
    """Return each finding at the line to fix, the kustomizations that the line reaches, and its fingerprint.

    A fingerprint is unique, and does not depend on line numbers.
    """
    findings = [diagnosis for diagnosis in report.diagnoses if diagnosis.affected is not False or diagnosis.warning]
    located: list[tuple[ScanDiagnosis, list[str]]] = [(entry, []) for entry in findings if not entry.sources]
    for cause in list_causes(findings):
        if cause.source:
            diagnosis = replace(cause.diagnoses[0], **cause.source._asdict())
            located.append((diagnosis, cause.overlays))
    results = []
    counts: Counter[str] = Counter()
    for diagnosis, overlays in located:
        key = "|".join([_relativize(diagnosis.file), format_subject(diagnosis), diagnosis.path, diagnosis.reason])
        counts[key] += 1
        # Objects without a unique name are distinguished by their order.
        text = key if counts[key] == 1 else f"{key}|{counts[key]}"
        results.append((diagnosis, overlays, sha256_text(text)))
    return results


def _make_rule_id(diagnosis: ScanDiagnosis) -> str:
    return diagnosis.reason.lower().replace(" ", "-").replace("'", "")


def _relativize(file: str) -> str:
    """Make a path under the working directory relative, as code scanning expects repository paths."""
    file = format_file_name(file)
    try:
        path = os.path.relpath(file)
    except ValueError:
        # The file is on another Windows drive.
        path = file
    if path.startswith(".."):
        path = file
    return path.replace(os.sep, "/")


def _locate_finding(diagnosis: ScanDiagnosis) -> JSON:
    if diagnosis.file == "cluster":
        return {"logicalLocations": [{"fullyQualifiedName": format_subject(diagnosis), "kind": "resource"}]}
    return _locate(diagnosis.file, diagnosis.line)


def _locate(file: str, line: int | None) -> JSON:
    uri = quote(_relativize(file))
    location: JSON = {"artifactLocation": {"uri": uri}}
    if line:
        location["region"] = {"startLine": line}
    return {"physicalLocation": location}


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

# API servers from 1.37 on with the fix disabled. Needs their /metrics.
kubernetes_feature_enabled{name="PodLevelResourcesFixKubeletQOSClass"} == 0
"""
