"""Kubernetes quantities as exact numbers.

Follows ``ParseQuantity``, ``Value`` and ``MilliValue`` of
``k8s.io/apimachinery/pkg/api/resource/quantity.go``: a number with a binary suffix (Ki … Ei), a decimal
suffix (n u m k M G T P E) or a decimal exponent (e3), kept down to nano.
"""

from __future__ import annotations

import functools
import math
import re
from fractions import Fraction

from lab.core.model import ParseError

QuantityLike = str | int | float

_NANO = 10**9
_MAX_BINARY = 2**63 - 1
"""ParseQuantity caps a quantity with a binary suffix at the largest int64, without an error."""

_FORM = re.compile(
    r"(?P<number>[+-]?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+))"
    r"(?:(?P<suffix>[KMGTPE]i|[numkMGTPE])|[eE](?P<exponent>[+-]?[0-9]{1,3}))?",
    re.ASCII,
)
_DECIMAL = {"n": -9, "u": -6, "m": -3, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18}
_BINARY = {"Ki": 10, "Mi": 20, "Gi": 30, "Ti": 40, "Pi": 50, "Ei": 60}


def parse_quantity(value: QuantityLike) -> Fraction:
    """The exact amount, in the resource's own unit (cores, bytes).

    ``value`` is text as in a manifest, or the int or float that YAML made of it. A non-zero amount finer
    than nano is rounded away from zero, as the API server does. ParseError for anything else, booleans and
    NaN included.
    """
    if isinstance(value, bool):
        raise ParseError("not a Kubernetes quantity", str(value))
    return _parsed(str(value))


@functools.lru_cache(maxsize=4096)
def _parsed(text: str) -> Fraction:
    """A cluster has few different amounts, and a scan reads each many times."""
    match = _FORM.fullmatch(text)
    if match is None:
        raise ParseError("not a Kubernetes quantity", text)
    amount, suffix = Fraction(match["number"]), match["suffix"]
    if suffix in _BINARY:
        most = Fraction(_MAX_BINARY)
        amount = max(-most, min(amount * (1 << _BINARY[suffix]), most))
    else:
        amount *= Fraction(10) ** (_DECIMAL[suffix] if suffix else int(match["exponent"] or 0))
    return Fraction(_away_from_zero(amount * _NANO), _NANO)


def memory_bytes(value: QuantityLike) -> int:
    """Bytes, a fraction rounded away from zero (``Value``). ParseError for bad text."""
    return _away_from_zero(parse_quantity(value))


def _away_from_zero(amount: Fraction) -> int:
    """The nearest integer whose magnitude is not smaller."""
    return math.ceil(amount) if amount >= 0 else math.floor(amount)
