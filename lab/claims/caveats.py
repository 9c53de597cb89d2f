"""Warn about a claim that reads a value which one of the lab's substitutions decides."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from lab.claims.language import Claim
from lab.claims.reads import Read, list_reads
from lab.core.model import JSON
from lab.experiment import NODE
from lab.experiment.schema import to_tuple
from lab.experiment.substitution.decisions import COMMAND, DURATION, Decision
from lab.experiment.substitution.edited import EditedPod
from lab.experiment.substitution.table import HANDLER, TABLE
from lab.manifest.workloads import get_mapping
from lab.stages.common.contract import Stage

_AFTER_OTHER_CONTAINERS = ("container.started", "container.ready")
"""A container starts only after the init containers and sidecars before it."""


@dataclass(slots=True)
class _Caveat:
    """What one remedy would correct: the pods by action, and the names of the values."""

    pods: dict[str, set[str]] = field(default_factory=dict)
    names: set[str] = field(default_factory=set)

    def describe(self, remedy: str) -> str:
        actions = []
        for action, pods in self.pods.items():
            actions.append(action.format(pods=", ".join(sorted(pods))))
        names = ", ".join(sorted(self.names))
        return f"the lab {' and '.join(actions)}, which can decide {names}: {remedy}"


def write_warning(claim: Claim, stage: Stage, pods: Mapping[str, EditedPod], steps: Sequence[JSON]) -> str:
    """Return the warning for a claim about these pods and step tables, or an empty string."""
    if not pods:
        return ""
    reads = list_reads(claim, stage.record.describe({}))
    caveats: dict[str, _Caveat] = {}
    for name, pod in pods.items():
        own_reads = [read for read in reads if _concerns(read, name, steps)]
        for decision, read in _find_decided(pod, own_reads):
            caveat = caveats.setdefault(decision.remedy, _Caveat())
            caveat.pods.setdefault(decision.action, set()).add(name)
            caveat.names.add(read.name)
    return "; ".join(caveats[remedy].describe(remedy) for remedy in sorted(caveats))


def _find_decided(pod: EditedPod, reads: Sequence[Read]) -> Iterator[tuple[Decision, Read]]:
    decisions: list[Decision] = []
    for row in (*TABLE, HANDLER):
        if row.name in pod.rows:
            decisions.extend(row.decides)
    for decision in decisions:
        for read in reads:
            if read.value in decision.values and _applies(decision, pod, read):
                yield decision, read


def _applies(decision: Decision, pod: EditedPod, read: Read) -> bool:
    if read.container is None:
        return decision.applies(pod)
    container = pod.select_container(read.container)
    if not container.containers:
        return False
    if decision.applies(container):
        return True
    return read.value in _AFTER_OTHER_CONTAINERS and decision.applies(pod)


def _concerns(read: Read, pod: str, steps: Sequence[JSON]) -> bool:
    if read.pod is not None:
        return read.pod in (pod, f"{pod}-{NODE}")
    selected = [step for step in steps if read.step in (None, str(step.get("name")))]
    if read.value in COMMAND:
        return any(get_mapping(step, "exec").get("pod") == pod for step in selected)
    if read.value in DURATION:
        return any(pod in _list_awaited(step) for step in selected)
    return True


def _list_awaited(step: JSON) -> list[str]:
    """Return the names that a step applies, deletes, runs a command in, or mentions in a condition."""
    names = [
        *to_tuple(step.get("apply")),
        *to_tuple(step.get("delete")),
        get_mapping(step, "exec").get("pod", ""),
    ]
    for key in ("after", "wait", "until"):
        names += re.findall(r"[\w.-]+", step.get(key, ""))
    return names
