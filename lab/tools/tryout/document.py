"""The JSON document of `lab try --json`: that of `lab check`, with what the nodes add."""

from __future__ import annotations

from collections.abc import Sequence

from lab.core.model import JSON
from lab.tools.check import document as check_document
from lab.tools.check.document import describe_entry, describe_subject
from lab.tools.check.verdict import CheckVerdict
from lab.tools.tryout.output.pod_changes import PodChanges


def build_document(
    verdict: CheckVerdict, pods: Sequence[PodChanges], failures: Sequence[str], not_measured: Sequence[JSON]
) -> JSON:
    """Return the document. ``failures`` are the reasons for which ``--strict`` fails."""
    document = check_document.build_document(verdict)
    del document["passed"]
    del document["failures"]
    document["strict_failures"] = list(failures)
    for part in document["not_judged"]:
        part["fails_strict"] = part.pop("fails")
    for measured in pods:
        document["entries"] += [describe_entry(entry, measured.before, measured.now) for entry in measured.entries]
        reason = f"its pod lacks an answer on {measured.before.label} or {measured.now.label}"
        document["not_compared"] += [{**describe_subject(subject), "reason": reason} for subject in measured.uncompared]
    return document | {"not_measured": list(not_measured)}
