"""Find the pods that had never started when a claim read their values.

A Pending pod is not evicted, restarted or OOM-killed, so ``steps.low.pods.db.reason != 'Evicted'`` holds for it too.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from lab.claims.language import Claim
from lab.claims.reads import Read, list_reads, list_words
from lab.core.model import AbsentPod
from lab.manifest.workloads import get_mapping
from lab.stages.common.pod_use import Absence, Absences
from lab.stages.common.values.declarations import Shape

FROM_SPEC = frozenset(
    {"qos", "qosClass", "status_class", "expected_class", "expected", "stored", "uid", "kind", "status"}
)
"""The values that a pod has from its creation on. ``status`` is only the way to a further field."""
SHOWING_START = frozenset({"phase", "ready", "started", "conditions", "state", "exit_code"})
"""The values of a pod or container that tell whether it has started."""
REASONS = frozenset({"reason", "ended", "message"})
"""These tell it only if they have a text, such as ``OutOfcpu`` or ``StartError``."""
STEP_VALUES = frozenset({"hangs", "rejected", "became_ready"})
"""The values of a step that tell it."""
EVENTS = frozenset({"started", "rejected", "ready"})


def find_unstarted(
    claim: Claim, shape: Mapping[str, Shape], view: Mapping[str, Any], read_absences: Callable[[], Absences]
) -> list[AbsentPod]:
    """Return the pods that had not started by the last step in which a claim reads them, unless it could see that."""
    claim = replace(claim, effect=None)
    reads = list_reads(claim, shape)
    pod_reads = [read for read in reads if read.owner in ("pod", "container") and not read.is_of_listed_pod]
    if not pod_reads or any(read.owner == "step" and read.name in STEP_VALUES for read in reads):
        return []
    absences = read_absences()
    found = []
    for pod in dict.fromkeys(pod for absent in absences.values() for pod in absent):
        of_pod = [read for read in pod_reads if read.may_be_of(pod)]
        steps = [step for step in absences if any(read.step in (None, str(step)) for read in of_pod)]
        if not steps or all(_get_field(read) in FROM_SPEC for read in of_pod):
            continue
        absence = absences[steps[-1]].get(pod)
        values = get_mapping(get_mapping(view["steps"], steps[-1]), "pods").get(pod)
        # The words of a claim do not tell in whose events it looks for them.
        has_only_its_events = all(read in of_pod for read in pod_reads if read.name == "events")
        words = list_words(claim) if has_only_its_events else set()
        if absence and absence.is_unstarted and values and not _shows_start(of_pod, values, words):
            found.append(describe_unstarted(pod, steps[-1], absence))
    return found


def describe_unstarted(pod: str, step: str, absence: Absence) -> AbsentPod:
    """Return the record of a pod that had never started by the end of a step."""
    return AbsentPod(pod, f"had not started by the end of step {step}", absence.reason)


def _shows_start(reads: Sequence[Read], pod: Mapping[str, Any], words: set[str]) -> bool:
    """Return whether a claim reads a value that shows that this pod did not start."""
    for read in reads:
        name = _get_field(read)
        owners = get_mapping(pod, "containers").values() if read.owner == "container" else [pod]
        has_reason = name in REASONS and any(owner.get(name) for owner in owners)
        has_event = name == "events" and not EVENTS.isdisjoint(words)
        if name in SHOWING_START or has_reason or has_event:
            return True
    return False


def _get_field(read: Read) -> str:
    """Return the ``phase`` of ``phase`` or ``status.phase``."""
    return read.name.rpartition(".")[2]
