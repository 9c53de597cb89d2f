"""Parse Kubernetes quantities into exact numbers, following ``k8s.io/apimachinery/pkg/api/resource/quantity.go``."""

import functools
import math
import re
from fractions import Fraction

from lab.core.model import ParseError

QuantityLike = str | int | float

_NANO = 10**9
_MAX_BINARY = 2**63 - 1
"""ParseQuantity caps a quantity with a binary suffix at the largest int64, without an error."""

_QUANTITY = re.compile(
    r"(?P<number>[+-]?(?:[0-9]{1,1000}(?:\.[0-9]{0,1000})?|\.[0-9]{1,1000}))"
    r"(?:(?P<suffix>[KMGTPE]i|[numkMGTPE])|[eE](?P<exponent>[+-]?[0-9]{1,3}))?",
    re.ASCII,
)
"""The lengths are bounded, unlike in Kubernetes, because Python does not convert numbers of over 4,300 digits."""
_DECIMAL = {"n": -9, "u": -6, "m": -3, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18}
_BINARY = {"Ki": 10, "Mi": 20, "Gi": 30, "Ti": 40, "Pi": 50, "Ei": 60}


def parse_quantity(value: QuantityLike) -> Fraction:
    """Return the value in cores or bytes, rounded away from zero to nano precision. Raise ParseError if invalid."""
    return _parse(str(value))


@functools.lru_cache(maxsize=4096)
def _parse(text: str) -> Fraction:
    """Parse with a cache, because a scan reads the same few quantities many times."""
    match = _QUANTITY.fullmatch(text)
    if match is None:
        raise ParseError("not a Kubernetes quantity", text)
    quantity = Fraction(match["number"])
    suffix = match["suffix"]
    if suffix in _BINARY:
        maximum = Fraction(_MAX_BINARY)
        quantity *= 1 << _BINARY[suffix]
        quantity = max(-maximum, min(quantity, maximum))
    else:
        exponent = _DECIMAL[suffix] if suffix else int(match["exponent"] or 0)
        quantity *= Fraction(10) ** exponent
    return Fraction(_round_away_from_zero(quantity * _NANO), _NANO)


def parse_memory_bytes(value: QuantityLike) -> int:
    """Return whole bytes, rounded away from zero (``Quantity.Value``)."""
    return _round_away_from_zero(parse_quantity(value))


def _round_away_from_zero(quantity: Fraction) -> int:
    return math.ceil(quantity) if quantity >= 0 else math.floor(quantity)
