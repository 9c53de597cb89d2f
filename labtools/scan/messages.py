"""Describe a finding in a message that stands alone, as code scanning tools show it: cause, consequence and fix."""

from collections.abc import Sequence

from lab.core.texts import printable
from labtools.scan.advice import select_primary
from labtools.scan.answer import format_subject
from labtools.scan.diagnosis import RUNNER_CONFIG, TEMPLATE, ScanDiagnosis
from labtools.scan.facts import COMPLETED_BLOCK, EMPTY_BLOCK, POSTED_CLASS, STORED_CLASS

_EMPTY = "an empty pod-level `resources`"
_PARTIAL = "an incomplete pod-level `resources`"
_CAUSES = {
    EMPTY_BLOCK: _EMPTY,
    TEMPLATE: _EMPTY,
    COMPLETED_BLOCK: _PARTIAL,
    POSTED_CLASS: "`status.qosClass` in the manifest",
}
_RULES = {
    EMPTY_BLOCK: "An empty pod-level `resources` makes the pod BestEffort on Kubernetes 1.34-1.36",
    TEMPLATE: "A template may render an empty pod-level `resources`, which makes the pod BestEffort",
    COMPLETED_BLOCK: "An incomplete pod-level `resources` gives another QoS class on Kubernetes 1.34-1.36 than on 1.37",
    POSTED_CLASS: "`status.qosClass` in the manifest gives the pod the wrong QoS class",
    STORED_CLASS: "The pod runs with the wrong QoS class",
    RUNNER_CONFIG: "GitLab Runner job pods get the wrong QoS class or pod-level resources",
}


def describe_rule(reason: str) -> str:
    return _RULES.get(reason, reason)


def format_message(diagnosis: ScanDiagnosis, overlays: Sequence[str] = ()) -> str:
    if diagnosis.affected is False:
        return f"{format_subject(diagnosis)}: {diagnosis.warning}"
    problem = _describe_problem(diagnosis)
    for name in diagnosis.defaults:
        problem += f", with defaults from {name}"
    if overlays:
        problem += f", {format_overlays(overlays)}"
    if diagnosis.member:
        problem += f", at {printable(diagnosis.member)}"
    sentences = [f"{format_subject(diagnosis)}: {problem}."]
    # The note of a stored class only repeats the problem.
    if diagnosis.note and diagnosis.reason != STORED_CLASS:
        sentences.append(f"Note: {diagnosis.note}.")
    sentences.append(f"Fix: {join_fixes(diagnosis.fixes)}.")
    if diagnosis.warning:
        sentences.append(f"Warning: {diagnosis.warning}")
    return " ".join(sentences)


def format_overlays(overlays: Sequence[str]) -> str:
    """Name the kustomizations that a line reaches."""
    return printable(f"in the output of {', '.join(overlays)}")


def join_fixes(fixes: tuple[str, ...]) -> str:
    return "; ".join(select_primary(fixes))


def _describe_problem(diagnosis: ScanDiagnosis) -> str:
    classes = _compare_classes(diagnosis)
    if diagnosis.reason == STORED_CLASS:
        return f"the pod runs with {classes}"
    if diagnosis.reason == RUNNER_CONFIG:
        # Only a runner with pod-level values has classes.
        cause = _PARTIAL if diagnosis.classes else _EMPTY
        pods = "its job pods"
    else:
        cause = _CAUSES.get(diagnosis.reason, diagnosis.reason)
        pods = "the pod"
    if diagnosis.stored_wrong:
        return f"the pod has {cause} and runs with {classes}"
    verb = "gives" if diagnosis.affected else "may give"
    return f"{cause} {verb} {pods} {classes} on Kubernetes 1.34-1.36"


def _compare_classes(diagnosis: ScanDiagnosis) -> str:
    if diagnosis.right not in (None, diagnosis.wrong):
        return f"the QoS class {diagnosis.wrong} instead of {diagnosis.right}"
    if diagnosis.reason in (EMPTY_BLOCK, TEMPLATE) or not diagnosis.classes:
        return "the QoS class BestEffort despite container requests"
    return "the wrong QoS class"
