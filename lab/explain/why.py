"""`lab why`: the QoS class of a pod on each version with its reason, and what a node would hold for it, computed."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from pathlib import Path
from typing import Any

from lab.core.model import UsageError
from lab.explain import tree
from lab.explain.tree import Key, PodTree
from lab.manifest.workloads import Trial
from lab.rules.cgroups import LOG_QUADRATIC
from lab.rules.defaults import apply_defaults
from lab.rules.expected import NodeRules, expected
from lab.rules.formulas import container_formulas, pod_formulas
from lab.rules.qos import Behaviour, behaviour_of
from lab.rules.reasons import Change, Reason, reason, refusals
from lab.rules.validation import miswritten

RELEASES = Path(__file__).parent.parent / "kubernetes" / "releases.toml"


@dataclass(frozen=True, slots=True, kw_only=True)
class Answer:
    """What versions that agree make of a pod. ``refused`` says why their API servers do not take it."""

    minors: tuple[int, ...]
    refused: tuple[str, ...]
    reason: Reason
    tree: PodTree
    formulas: Mapping[Key, str]

    @property
    def versions(self) -> str:
        """For people."""
        return versions_text(self.minors)

    def as_json(self) -> dict[str, Any]:
        """Plain form."""
        if self.refused:
            return {"versions": [f"1.{minor}" for minor in self.minors], "refused": list(self.refused)}
        return {
            "versions": [f"1.{minor}" for minor in self.minors],
            "class": self.reason.qos,
            "because": list(self.reason.because),
            "higher": {"class": self.reason.higher, "write": [_change_json(each) for each in self.reason.changes]}
            if self.reason.higher
            else None,
            "slice": self.tree.parent,
            "pod": dict(self.tree.files),
            "containers": [{"name": each.name, "kind": each.kind, **each.files} for each in self.tree.branches],
        }


def versions_text(minors: Sequence[int]) -> str:
    """``1.34 to 1.36``, or each of them where there are others in between."""
    if len(minors) > 1 and minors[-1] - minors[0] == len(minors) - 1:
        return f"1.{minors[0]} to 1.{minors[-1]}"
    return ", ".join(f"1.{minor}" for minor in minors)


def current_minors() -> tuple[int, ...]:
    """Minors of the releases that the lab knows."""
    return minors_in(",".join(tomllib.loads(RELEASES.read_text(encoding="utf-8"))["upstream"]))


def minors_in(text: str) -> tuple[int, ...]:
    """Minors in order from ``1.36,v1.37.1``; UsageError for other text and for versions that the rules do not cover."""
    found = set()
    for word in text.replace(",", " ").split():
        match = re.match(r"v?1\.(\d+)(?![0-9a-z])", word)
        if match is None:
            raise UsageError(f"{word!r} is no version of Kubernetes; give one such as 1.36 or v1.36.5")
        found.add(int(match[1]))
    return tuple(sorted(found))


def answers(trial: Trial, minors: Sequence[int], memory_bytes: int) -> list[Answer]:
    """What each version makes of the pod; neighbours that agree are one. ParseError for amounts that are none."""
    found: list[Answer] = []
    # All rules that changed did so together with those of the class.
    for behaviour, group in groupby(minors, key=lambda minor: behaviour_of(minor, {})):
        same = tuple(group)
        one = replace(answer(trial, same[0], behaviour, node_of(same[0], memory_bytes)), minors=same)
        last = found[-1] if found else None
        is_same = last is not None and (last.reason, last.tree) == (one.reason, one.tree)
        if last is not None and last.refused == one.refused and (one.refused or is_same):
            found[-1] = replace(one, minors=(*last.minors, *same))
        else:
            found.append(one)
    return found


def answer(trial: Trial, minor: int, behaviour: Behaviour, node: NodeRules) -> Answer:
    """What one version makes of the pod on a node."""
    pod = apply_defaults(trial.spec, behaviour.defaults, trial.limit_ranges)
    why = reason(trial.spec, behaviour, trial.limit_ranges)
    formulas = {("", file): text for file, text in pod_formulas(trial.spec, pod, why.qos, node).items()}
    for container, texts in container_formulas(trial.spec, pod, why.qos, node).items():
        formulas |= {(container, file): text for file, text in texts.items()}
    return Answer(
        minors=(minor,),
        refused=(*miswritten(trial.spec), *refusals(trial.spec, behaviour.defaults, trial.limit_ranges)),
        reason=why,
        tree=tree.computed(expected(trial.spec, pod, why.qos, node)),
        formulas=formulas,
    )


def is_completed(trial: Trial) -> bool:
    """Whether LimitRanges give the pod what it does not say itself."""
    bare = apply_defaults(trial.spec, Behaviour.FIXED.defaults)
    return apply_defaults(trial.spec, Behaviour.FIXED.defaults, trial.limit_ranges) != bare


def stored_reason(spec: Mapping[str, Any], qos: str) -> str:
    """Why a pod that an API server has completed is of class ``qos``; empty when no known version would say so."""
    for behaviour in (Behaviour.FIXED, Behaviour.EMPTY_BLOCK_SHADOWS, Behaviour.BEFORE_1_34):
        found = reason(spec, behaviour)
        if found.qos == qos:
            return ", ".join(found.because)
    return ""


def node_of(minor: int, memory_bytes: int) -> NodeRules:
    """A node of today: runc 1.3.2 or later, and the kubelet's gates as they are by default."""
    return NodeRules(kubelet_minor=minor, formula=LOG_QUADRATIC, memory_bytes=memory_bytes, pod_level=minor >= 34)


def _change_json(change: Change) -> dict[str, Any]:
    path = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in ("spec", *change.path))
    return {"path": path.removeprefix("."), "resources": dict(change.whole) or None, "is_example": change.is_example}
