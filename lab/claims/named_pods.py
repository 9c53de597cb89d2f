"""Tell from an attempt's record whether the pods of a claim can support its verdict."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from lab.claims.expressions import Doubts
from lab.claims.language import Claim
from lab.claims.reads import Mention, Read, list_mentions, list_reads
from lab.claims.unstarted import describe_unstarted
from lab.core.formatting import group_pairs
from lab.core.model import AbsentPod
from lab.experiment.substitution.table import NODE
from lab.stages.common.contract import Stage
from lab.stages.common.pod_use import Absences
from lab.stages.common.values.declarations import Shape

VICTIM_LISTS = ("evicted", "ranked", "preempted", "killed", "killed_containers")


def find_impossible_texts(
    claim: Claim,
    stage: Stage,
    view: Mapping[str, Any],
    measured: Collection[str] | None,
    read_entries: Callable[[], Collection[str]],
) -> tuple[Doubts, str]:
    """Return the comparisons with a pod or container that no list can have, and an error message if there is one."""

    def explain(mentions: Sequence[Mention]) -> str:
        error = _explain_unknown_pods(mentions, stage, view, measured)
        return error or _explain_unknown_containers(mentions, view, measured or (), read_entries)

    impossible = [mention for mention in list_mentions(claim, stage.record.describe({})) if explain([mention])]
    doubts = group_pairs((mention.comparison, mention.text) for mention in impossible if mention.comparison)
    return doubts, explain(impossible)


def _explain_unknown_pods(
    mentions: Sequence[Mention], stage: Stage, view: Mapping[str, Any], measured: Collection[str] | None
) -> str:
    """Say which pods of a claim the stage did not have, or calls otherwise. Such a name is in no list."""
    unknown = []
    for mention in mentions:
        if mention.is_pod and measured is not None and _name_pod(mention) not in measured:
            unknown.append(mention.text)
        if spelling := _find_other_spelling(mention, view):
            return f"{mention.lists[0].name} has {spelling!r}: write that in place of {mention.text!r}"
    if not unknown:
        return ""
    remedy = f"correct the claim, or add the pod to {stage.pod_list} in cases.toml"
    return f"the {stage.name} stage measured no pod {' or '.join(dict.fromkeys(unknown))}: {remedy}"


def _explain_unknown_containers(
    mentions: Sequence[Mention],
    view: Mapping[str, Any],
    measured: Collection[str],
    read_entries: Callable[[], Collection[str]],
) -> str:
    """Say which texts of a claim ``killed_containers`` cannot have. ``read_entries`` returns those that it can."""
    errors = []
    for mention in mentions:
        if mention.is_container and mention.text not in _list_recorded(mention, view):
            errors.append(_explain_entry(mention.text, read_entries(), measured))
    return "; ".join(dict.fromkeys(filter(None, errors)))


def _explain_entry(text: str, entries: Collection[str], measured: Collection[str]) -> str:
    """Return what is wrong with a text such as ``proxy``, ``web/envoy`` or ``wbe/proxy``, or an empty string."""
    if text in entries:
        return ""
    problem = f"killed_containers cannot have {text!r}"
    *_, pod, container = ["", *text.split("/")]
    if not pod:
        similar = [entry for entry in entries if text in entry.split("/")[-2:]]
        return f"{problem}: write {_join_entries(similar) or 'POD/CONTAINER'}"
    # The name of a static pod ends with that of its node.
    of_pod = [entry for entry in entries if entry.split("/")[-2:-1] in ([pod], [f"{pod}-{NODE}"])]
    if not of_pod:
        # Only a pod that a snapshot has listed shows its containers.
        return "" if pod in measured else f"{problem}, because the stage measured no pod {pod}: correct the claim"
    if same := [entry for entry in of_pod if entry.endswith(f"/{container}")]:
        return f"{problem}: write {_join_entries(same)}"
    return f"{problem}, because pod {pod} has no container {container}: write {_join_entries(of_pod)}"


def _join_entries(entries: Iterable[str]) -> str:
    return " or ".join(map(repr, entries))


def find_absent_victims(
    claim: Claim, shape: Mapping[str, Shape], read_absences: Callable[[], Absences]
) -> tuple[list[AbsentPod], list[AbsentPod]]:
    """Return the pods that took no part in the steps whose victims a claim reads.

    The first list has those that it looks for in such a list, and of which it reads nothing else. The second has
    those that it does not name, and that have never started. If ``db`` is Pending:

    * ``'db' not in steps.low.evicted`` has it in the first,
    * ``steps.low.evicted == ['batch']`` in the second,
    * ``'db' not in steps.low.ranked and steps.low.pods.db.phase == 'Pending'`` in neither.
    """
    claim = replace(claim, effect=None)
    reads = list_reads(claim, shape)
    if not _select_victim_lists(reads):
        return [], []
    absences = read_absences()
    reads_any_pod = any(
        read.owner in ("pod", "container") and read.pod is None and not read.is_of_listed_pod for read in reads
    )
    by_pod = group_pairs((_name_pod(mention), mention) for mention in list_mentions(claim, shape))

    sought = []
    for pod, mentions in by_pod.items():
        if reads_any_pod or not all(_select_victim_lists(mention.lists) for mention in mentions):
            continue
        searched = [read for mention in mentions if not mention.is_exclusion for read in mention.lists]
        steps = _list_steps(searched, absences)
        if steps and all(pod in absences[step] for step in steps):
            sought.append(AbsentPod(pod, f"did not run in step {' or '.join(steps)}", absences[steps[-1]][pod].reason))

    others = []
    for step in _list_steps(reads, absences)[-1:]:
        for pod, absence in absences[step].items():
            if absence.is_unstarted and pod not in by_pod:
                others.append(describe_unstarted(pod, step, absence))
    return sought, others


def _name_pod(mention: Mention) -> str:
    """Return the ``dns`` of ``kube-system/dns`` or ``dns/main``, if that text is compared with a list of a step."""
    lists = {read.name for read in mention.lists if read.owner == "step"}
    if not lists:
        return mention.text
    parts = mention.text.split("/")
    return parts[-2] if "killed_containers" in lists and len(parts) > 1 else parts[-1]


def _find_other_spelling(mention: Mention, view: Mapping[str, Any]) -> str:
    """Return how a list has the pod that a claim looks for in vain."""
    listed = _list_recorded(mention, view)
    if mention.text in listed:
        return ""
    return next((entry for entry in listed if mention.is_pod and entry.split("/")[-1] == _name_pod(mention)), "")


def _list_recorded(mention: Mention, view: Mapping[str, Any]) -> list[str]:
    """Return the victims among which a claim looks for a text."""
    pods: list[str] = []
    for read in _select_victim_lists(mention.lists):
        for name, step in view["steps"].items():
            if read.step in (None, str(name)):
                pods += step.get(read.name) or ()
    return pods


def _select_victim_lists(reads: Iterable[Read]) -> list[Read]:
    return [read for read in reads if read.owner == "step" and read.name in VICTIM_LISTS]


def _list_steps(reads: Sequence[Read], absences: Absences) -> list[str]:
    """Return the recorded steps whose victims are read, in their order."""
    names = {read.step for read in _select_victim_lists(reads)}
    return [step for step in absences if step in names or None in names]
