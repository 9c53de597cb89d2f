"""Generates the kubelet configuration, and verifies that it was applied."""

import re
from collections.abc import Mapping
from contextlib import suppress
from fractions import Fraction
from typing import Any

from lab.core.model import NodeError, ParseError
from lab.kubernetes.client.kubectl import parse_object
from lab.kubernetes.contract import KUBELET
from lab.rules.quantities import parse_quantity

_SECONDS = {
    "h": Fraction(3600),
    "m": Fraction(60),
    "s": Fraction(1),
    "ms": Fraction(1, 10**3),
    "us": Fraction(1, 10**6),
    "µs": Fraction(1, 10**6),
    "ns": Fraction(1, 10**9),
}
_DURATION = r"(\d+\.?\d*|\.\d+)(ms|us|µs|ns|h|m|s)"


def build_kubelet_config(gates: Mapping[str, bool], *settings: Mapping[str, Any]) -> dict[str, Any]:
    """Merge ``settings`` into the default KubeletConfiguration. Later settings take precedence, and ``gates`` last."""
    config = dict(KUBELET)
    for overrides in settings:
        config |= overrides
    if gates:
        own_gates = config.get("featureGates", {})
        # The kubelet reports a value of another type.
        if isinstance(own_gates, dict):
            config["featureGates"] = {**own_gates, **gates}
    return config


def check_config_applied(node: str, expected: Mapping[str, Any], configz: str) -> None:
    """Raise NodeError for settings that were not applied."""
    actual = parse_object(configz)["kubeletconfig"]
    mismatches = []
    for name, value in expected.items():
        if name in ("apiVersion", "kind"):
            continue
        if not _matches(actual.get(name), value):
            mismatches.append(f"{name} is {actual.get(name)!r}, not {value!r}")
    if mismatches:
        raise NodeError(f"{node}: kubelet configuration was not applied (/configz): {'; '.join(mismatches)}")


def _matches(actual: Any, expected: Any) -> bool:
    """Report whether ``expected`` is a subset of ``actual`` by value: Go writes 60s as 1m0s, and omits zeros."""
    if actual is None:
        return not expected or _normalize(expected) == 0
    if isinstance(expected, dict):
        if not isinstance(actual, dict):
            return False
        return all(_matches(actual.get(name), value) for name, value in expected.items())
    if isinstance(expected, list):
        if not isinstance(actual, list) or len(actual) != len(expected):
            return False
        return all(map(_matches, actual, expected, strict=True))
    return bool(actual == expected or _normalize(actual) == _normalize(expected))


def _normalize(value: Any) -> Any:
    """Return a duration in seconds, a quantity as a number, and anything else as it is."""
    if isinstance(value, str) and re.fullmatch(f"(?:{_DURATION})+", value):
        parts = re.findall(_DURATION, value)
        return sum(Fraction(number) * _SECONDS[unit] for number, unit in parts)
    with suppress(ParseError):
        return parse_quantity(value)
    return value
