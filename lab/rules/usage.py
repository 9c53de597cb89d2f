"""Compute what a pod takes of a node and of a ResourceQuota."""

from collections.abc import Mapping
from fractions import Fraction
from typing import Any

from lab.rules.cgroups import BEST_EFFORT
from lab.rules.defaults import PodLevelDefaults, aggregate, apply_defaults, parse_resource_list
from lab.rules.qos import Behaviour, classify

Usage = dict[str, Fraction]
_ONE = Fraction(1)


def compute_node_usage(spec: Mapping[str, Any]) -> Usage:
    """Return the requests of a pod under the names of ``status.allocatable``. Raise ParseError if it is malformed.

    >>> compute_node_usage({"containers": [{"resources": {"limits": {"cpu": "500m"}}}]})
    {'cpu': Fraction(1, 2), 'pods': Fraction(1, 1)}
    """
    return _sum_resources(spec)[0] | {"pods": _ONE}


def compute_quota_usage(spec: Mapping[str, Any]) -> Usage:
    """Return the usage of a pod under the names of a quota's ``hard`` (pkg/quota/v1/evaluator/core/pods.go)."""
    requests, limits = _sum_resources(spec)
    usage = {"pods": _ONE, "count/pods": _ONE, **requests}
    usage |= {f"requests.{name}": quantity for name, quantity in requests.items()}
    return usage | {f"limits.{name}": quantity for name, quantity in limits.items()}


def is_in_scope(spec: Mapping[str, Any], quota: Mapping[str, Any]) -> bool:
    """Return whether the ``scopes`` and the ``scopeSelector`` in the spec of a quota select a pod."""
    terms = [{"scopeName": scope, "operator": "Exists"} for scope in quota.get("scopes") or ()]
    terms += (quota.get("scopeSelector") or {}).get("matchExpressions") or ()
    return all(_is_term_met(spec, term) for term in terms)


def _is_term_met(spec: Mapping[str, Any], term: Mapping[str, Any]) -> bool:
    scope = str(term.get("scopeName"))
    if scope == "PriorityClass":
        name = spec.get("priorityClassName")
        is_listed = name in term["values"] if term.get("values") else bool(name)
        return is_listed == (term.get("operator") in ("In", "Exists"))
    if scope.endswith("BestEffort"):
        return (classify(spec, Behaviour.FIXED) == BEST_EFFORT) == (scope == "BestEffort")
    if scope.endswith("Terminating"):
        return ("activeDeadlineSeconds" in spec) == (scope == "Terminating")
    return False


def _sum_resources(spec: Mapping[str, Any]) -> tuple[Usage, Usage]:
    pod = apply_defaults(spec, PodLevelDefaults.AT_CREATE)
    requests = aggregate(pod, "requests")
    limits = aggregate(pod, "limits")
    if pod.block:
        requests |= pod.block.requests
        limits |= pod.block.limits
    for name, overhead in parse_resource_list(spec, "overhead").items():
        requests[name] = requests.get(name, Fraction(0)) + overhead
        if name in limits:
            limits[name] += overhead
    return requests, limits
