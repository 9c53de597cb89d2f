"""Find the texts of a claim that no list of pods or containers can have, such as a misspelt name."""

import ast
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from lab.claims import language
from lab.claims.expressions import compile_expression
from lab.claims.hidden import Undecided
from lab.claims.language import Claim
from lab.claims.walk import Mention
from lab.core.model import Cell, Doubt, DoubtKind, Judgement
from lab.core.reads import Read
from lab.experiment.schema import NODE
from lab.stages.common.contract import Stage

VICTIM_LISTS = ("evicted", "ranked", "preempted", "killed", "killed_containers")
_UNDECIDED = "undecided"


def find_impossible_texts(
    claim: Claim,
    mentions: Sequence[Mention],
    judgement: Judgement,
    cell: Cell,
    stage: Stage,
    view: Mapping[str, Any],
    measured: Collection[str] | None,
    read_entries: Callable[[], Collection[str]],
) -> list[Doubt]:
    """Return doubts if a verdict rests on a comparison with a pod or container that no list can have."""

    def explain(mentions: Sequence[Mention]) -> list[Doubt]:
        doubts = _explain_unknown_pods(mentions, stage, view, measured)
        return doubts or _explain_unknown_containers(mentions, view, measured or (), read_entries)

    if impossible := [mention for mention in mentions if explain([mention])]:
        comparisons = {mention.comparison for mention in impossible}
        predict, falsify = (_suspend(compile_expression(text), comparisons) for text in (claim.predict, claim.falsify))
        suspended = replace(claim, predict=predict, falsify=falsify)
        judged = language.judge(suspended, cell, {**view, _UNDECIDED: Undecided("it has an impossible text")})
        if judged.verdict is not judgement.verdict:
            return explain(impossible)
        judgement = judged
    # A claim can also compute the name of a container.
    searches = [read for read in judgement.reads if read.name == "killed_containers" and read.item]
    return explain([Mention(str(read.item), is_pod=False, lists=(read,), is_container=True) for read in searches])


def _suspend(node: ast.expr, comparisons: Collection[ast.AST | None]) -> str:
    """Return an expression in which each condition that has one of the comparisons is neither true nor false."""
    match node:
        case ast.BoolOp():
            operator = " and " if isinstance(node.op, ast.And) else " or "
            return f"({operator.join(_suspend(operand, comparisons) for operand in node.values)})"
        case ast.UnaryOp(op=ast.Not()):
            return f"(not {_suspend(node.operand, comparisons)})"
        case ast.Call(func=ast.Name(id="any" | "all" as function), args=[ast.List(elts=items)]):
            return f"{function}([{', '.join(_suspend(item, comparisons) for item in items)}])"
    return _UNDECIDED if any(child in comparisons for child in ast.walk(node)) else f"({ast.unparse(node)})"


def _explain_unknown_pods(
    mentions: Sequence[Mention], stage: Stage, view: Mapping[str, Any], measured: Collection[str] | None
) -> list[Doubt]:
    """Say which pods of a claim the stage did not have, or calls otherwise. Such a name is in no list."""
    unknown = []
    for mention in mentions:
        if mention.is_pod and measured is not None and name_pod(mention.text, mention.lists) not in measured:
            unknown.append(mention.text)
        if spelling := _find_other_spelling(mention, view):
            return _doubt(f"{mention.lists[0].name} has {spelling!r}", f"write that in place of {mention.text!r}")
    if not unknown:
        return []
    remedy = f"correct the claim, or add the pod to {stage.pod_list} in cases.toml"
    return _doubt(f"the {stage.name} stage measured no pod {' or '.join(dict.fromkeys(unknown))}", remedy)


def _explain_unknown_containers(
    mentions: Sequence[Mention],
    view: Mapping[str, Any],
    measured: Collection[str],
    read_entries: Callable[[], Collection[str]],
) -> list[Doubt]:
    """Say which texts of a claim ``killed_containers`` cannot have. ``read_entries`` returns those that it can."""
    doubts = []
    for mention in mentions:
        if mention.is_container and mention.text not in _list_recorded(mention, view):
            doubts += _explain_entry(mention.text, read_entries(), measured)
    return doubts


def _explain_entry(text: str, entries: Collection[str], measured: Collection[str]) -> list[Doubt]:
    """Return what is wrong with a text such as ``proxy``, ``web/envoy`` or ``wbe/proxy``, if anything."""
    if text in entries:
        return []
    problem = f"killed_containers cannot have {text!r}"
    *_, pod, container = ["", *text.split("/")]
    if not pod:
        similar = [entry for entry in entries if text in entry.split("/")[-2:]]
        return _doubt(problem, f"write {_join_entries(similar) or 'POD/CONTAINER'}")
    # The name of a static pod ends with that of its node.
    of_pod = [entry for entry in entries if entry.split("/")[-2:-1] in ([pod], [f"{pod}-{NODE}"])]
    if not of_pod:
        # Only a pod that a snapshot has listed shows its containers.
        if pod in measured:
            return []
        return _doubt(f"{problem}, because the stage measured no pod {pod}", "correct the claim")
    if same := [entry for entry in of_pod if entry.endswith(f"/{container}")]:
        return _doubt(problem, f"write {_join_entries(same)}")
    return _doubt(f"{problem}, because pod {pod} has no container {container}", f"write {_join_entries(of_pod)}")


def _doubt(cause: str, remedy: str) -> list[Doubt]:
    return [Doubt(kind=DoubtKind.IMPOSSIBLE_TEXT, cause=cause, remedy=remedy)]


def _join_entries(entries: Iterable[str]) -> str:
    return " or ".join(map(repr, entries))


def name_pod(text: str, lists: Iterable[Read]) -> str:
    """Return the ``dns`` of ``kube-system/dns`` or ``dns/main``, if that text is compared with a list of a step."""
    names = {read.name for read in lists if read.owner == "step"}
    if not names:
        return text
    parts = text.split("/")
    return parts[-2] if "killed_containers" in names and len(parts) > 1 else parts[-1]


def _find_other_spelling(mention: Mention, view: Mapping[str, Any]) -> str:
    """Return how a list has the pod that a claim looks for in vain."""
    listed = _list_recorded(mention, view)
    if mention.text in listed:
        return ""
    pod = name_pod(mention.text, mention.lists)
    return next((entry for entry in listed if mention.is_pod and entry.split("/")[-1] == pod), "")


def _list_recorded(mention: Mention, view: Mapping[str, Any]) -> list[str]:
    """Return the victims among which a claim looks for a text."""
    pods: list[str] = []
    for read in select_victim_lists(mention.lists):
        for name, step in view["steps"].items():
            if read.step in (None, str(name)):
                pods += step.get(read.name) or ()
    return pods


def select_victim_lists(reads: Iterable[Read]) -> list[Read]:
    """Return the lists of the pods that a step has evicted, ranked, preempted or OOM-killed."""
    return [read for read in reads if read.owner == "step" and read.name in VICTIM_LISTS]
