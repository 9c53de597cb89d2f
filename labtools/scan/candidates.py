"""Find out whether a pod would be affected by LimitRanges that are near it, but not known to be in its namespace."""

import copy
from dataclasses import replace
from typing import NamedTuple

from lab.core.formatting import group_pairs
from lab.core.model import ParseError
from lab.core.texts import printable
from lab.manifest.workloads import ContextObject, Workload
from lab.rules.defaults import COMPUTE, read_limit_range_defaults, read_pod
from lab.rules.qos import Behaviour, classify
from labtools.pods.scope import Candidates, Member, Scopes, cite, format_flag
from labtools.scan.diagnosis import ScanDiagnosis, diagnose

MAX_DISTINCT = 10
"""The most candidates with different defaults that are tried of one group. For an empty block, any one decides."""

_ASSUMED_SPEC = {"limits": [{"type": "Container", "defaultRequest": {"cpu": "1m"}}]}
"""Stands in for a spec that cannot be read, such as one with placeholders."""


class LimitRangeTrial(NamedTuple):
    """LimitRanges that may be applied with a pod, and the namespace in which that would be, if the input names one."""

    limit_ranges: tuple[ContextObject, ...]
    namespace: str | None


class Trials:
    """Tries the candidates of an input on its pods. Use it only after the whole input was read."""

    def __init__(self, scopes: Scopes) -> None:
        self._scopes = scopes
        self._distinct: dict[object, list[Member]] = {}
        self._wrong: dict[object, bool] = {}

    def select(self, file: str, namespace: str | None) -> list[LimitRangeTrial]:
        """Return each candidate for a pod alone, and then those of each namespace together."""
        pairs = []
        for key, group in self._scopes.find_candidates(file, namespace).items():
            if key not in self._distinct:
                self._distinct[key] = _select_distinct(group)
            for candidate in self._distinct[key]:
                pairs.append((namespace or candidate.namespace, candidate.obj))
        trials = [LimitRangeTrial((obj,), name) for name, obj in pairs]
        for name, objects in group_pairs(pairs).items():
            if len(objects) > 1:
                trials.append(LimitRangeTrial(tuple(objects), name))
        return trials

    def diagnose(self, workload: Workload, minor: int | None) -> ScanDiagnosis | None:
        """Return "possibly affected" if a candidate would make a placed workload affected."""
        trials = self.select(workload.item.file, workload.namespace)
        if not trials:
            return None
        shape = repr(read_pod(workload.spec))
        for trial in trials:
            variant = replace(workload, context=(*workload.context, *trial.limit_ranges))
            key = (shape, len(workload.context), *(obj.key for obj in variant.context))
            if key not in self._wrong:
                self._wrong[key] = _has_wrong_class(variant)
            if not self._wrong[key]:
                continue
            result = diagnose(variant, minor=minor)
            if result and (result.affected or result.after_upgrade):
                return qualify(result, trial)
        return None


def qualify(diagnosis: ScanDiagnosis, trial: LimitRangeTrial) -> ScanDiagnosis:
    """Make a diagnosis conditional on the LimitRanges that it was computed with."""
    condition = f"affected if deployed with {' and '.join(map(cite, trial.limit_ranges))}"
    note = printable(f"pass {format_flag(trial.namespace)} to decide: {condition}")
    if diagnosis.after_upgrade:
        return replace(diagnosis, depends=True, note=note)
    if diagnosis.affected is None:
        note = f"{note}; even then: {diagnosis.note}"
    return replace(diagnosis, affected=None, note=note)


def _has_wrong_class(workload: Workload) -> bool:
    """Return whether 1.34-1.36 and 1.37 disagree, which is quicker to compute than a diagnosis."""
    limit_ranges = workload.get_context("LimitRange")
    try:
        wrong = classify(workload.spec, Behaviour.EMPTY_BLOCK_SHADOWS, limit_ranges)
        return wrong != classify(workload.spec, Behaviour.FIXED, limit_ranges)
    except ParseError:
        # A LimitRange that reaches the pod and cannot be read has been reported.
        return False


def _select_distinct(group: Candidates) -> list[Member]:
    """Return the first candidate for each set of defaults that can change a class."""
    distinct: dict[object, Member] = {}
    for candidate in group.values():
        readable = _make_readable(candidate.obj)
        defaults = read_limit_range_defaults(readable)
        requests = [defaults.requests.get(name) for name in COMPUTE]
        limits = [defaults.limits.get(name) for name in COMPUTE]
        values = (*requests, *limits)
        if any(values):
            distinct.setdefault(values, candidate._replace(obj=readable))
        if len(distinct) == MAX_DISTINCT:
            break
    return list(distinct.values())


def _make_readable(limit_range: ContextObject) -> ContextObject:
    try:
        read_limit_range_defaults(limit_range)
    except ParseError:
        limit_range = copy.copy(limit_range)
        limit_range["spec"] = _ASSUMED_SPEC
    return limit_range
