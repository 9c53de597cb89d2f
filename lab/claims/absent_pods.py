"""Find the pods that did not run although a verdict is about them. Such a pod has not survived.

A Pending pod is not evicted, restarted or OOM-killed, so ``'db' not in steps.low.evicted`` and
``steps.low.pods.db.reason != 'Evicted'`` are true of it too.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from lab.claims.named_pods import name_pod, select_victim_lists
from lab.claims.walk import Mention
from lab.core.model import AbsentPod
from lab.core.reads import Read
from lab.manifest.workloads import get_mapping
from lab.stages.common.pod_use import Absences

OF_SURVIVAL = frozenset({"phase", "reason", "message", "events", "restarts", "restartCount", "lastState", "ended"})
"""The fields of a pod or container that can look alike if it has survived and if it has never started."""
SHOWING_START = frozenset({"ready", "started", "conditions", "state", "exit_code"})
"""The fields of a pod or container that tell whether it has started."""
REASONS = frozenset({"reason", "ended", "message"})
"""These tell it only if they have a text, such as ``OutOfcpu`` or ``StartError``."""
EVENTS = frozenset({"started", "rejected", "ready"})
PHASES = frozenset({"Pending", "Running"})


def find_absent_pods(
    reads: Sequence[Read],
    mentions: Sequence[Mention],
    texts: Collection[str],
    view: Mapping[str, Any],
    absences: Absences,
) -> tuple[list[AbsentPod], list[AbsentPod]]:
    """Return the pods that did not run when a verdict read them, unless it also read a value that shows this.

    ``texts`` are the constants of the claim. The first list has the pods that the verdict asks about. The second has
    those that have never started, if it reads a whole list of victims. If ``db`` is Pending:

    * ``'db' not in steps.low.evicted`` and ``steps.low.pods.db.reason != 'Evicted'`` have it in the first,
    * ``steps.low.evicted == ['batch']`` in the second,
    * ``'db' not in steps.low.ranked and steps.low.pods.db.phase == 'Pending'`` in neither.
    """
    victims = select_victim_lists(reads)
    excluded = {mention.text for mention in mentions if mention.is_exclusion}
    asked = []
    others = []
    for pod in dict.fromkeys(pod for absent in absences.values() for pod in absent):
        if any(_shows_start(read, pod, view, texts) for read in reads):
            continue
        searched = _list_steps(_select_searched(pod, victims, mentions), absences)
        if searched and all(pod in absences[step] for step in searched):
            fact = f"did not run in step {' or '.join(searched)}"
            absence = absences[searched[-1]][pod]
            asked.append(AbsentPod(pod, fact, absence.reason, absence.is_unstarted))
        elif own := [read for read in reads if read.pod == pod and OF_SURVIVAL & _list_fields(read)]:
            asked += _describe_unstarted(pod, own, absences)
        elif pod not in excluded:
            others += _describe_unstarted(pod, [read for read in victims if read.item is None], absences)
    return asked, others


def _select_searched(pod: str, victims: Sequence[Read], mentions: Sequence[Mention]) -> list[Read]:
    """Return the lists in which the verdict has looked for a pod, or with whose items it has compared the name."""
    named = [item for item in mentions if name_pod(item.text, item.lists) == pod and not item.is_exclusion]
    compared = {(read.name, read.step) for mention in named for read in mention.lists}
    searched = []
    for read in victims:
        if read.item is None:
            is_searched = not compared.isdisjoint({(read.name, read.step), (read.name, None)})
        else:
            is_searched = name_pod(read.item, [read]) == pod
        if is_searched:
            searched.append(read)
    return searched


def _describe_unstarted(pod: str, reads: Sequence[Read], absences: Absences) -> list[AbsentPod]:
    """Return the pod if it had never started by the last step of these values."""
    for step in _list_steps(reads, absences)[-1:]:
        absence = absences[step].get(pod)
        if absence and absence.is_unstarted:
            return [AbsentPod(pod, f"had not started by the end of step {step}", absence.reason, is_unstarted=True)]
    return []


def _shows_start(read: Read, pod: str, view: Mapping[str, Any], texts: Collection[str]) -> bool:
    """Return whether a value tells whether a pod has started."""
    step = get_mapping(get_mapping(view, "steps"), str(read.step))
    if read.owner == "step":
        is_stuck = read.name == "hangs" and pod in str(step["hangs"]).split()
        is_sought = read.item == pod if read.item else pod in texts
        return is_stuck or (read.name in ("rejected", "became_ready") and is_sought)
    if read.pod != pod:
        return False
    fields = _list_fields(read)
    values = get_mapping(get_mapping(step, "pods"), pod)
    if "events" in fields:
        return read.item in EVENTS if read.item else not EVENTS.isdisjoint(texts)
    if "phase" in fields:
        return values.get("phase") != "Pending" or not PHASES.isdisjoint(texts)
    if read.owner == "container":
        values = get_mapping(get_mapping(values, "containers"), str(read.container))
    return bool(fields & SHOWING_START) or any(values.get(name) for name in fields & REASONS)


def _list_fields(read: Read) -> set[str]:
    """Return ``status`` and ``phase`` for ``status.phase``."""
    return set(read.name.split("."))


def _list_steps(reads: Sequence[Read], absences: Absences) -> list[str]:
    names = {read.step for read in reads}
    return [step for step in absences if step in names]
