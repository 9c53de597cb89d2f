"""Numbers as kubectl sends them. It reads a decimal number as a float, and writes a whole float as an integer."""

import json
import math
import re
from decimal import Decimal
from typing import Any

import yaml

from lab.core.model import UsageError

NOT_FINITE = re.compile(r"[+-]?\.(?:inf|Inf|INF)|\.(?:nan|NaN|NAN)")
INT64 = range(-(1 << 63), 1 << 63)
_INTEGER = re.compile(r"[+-]?[1-9][0-9]{0,18}")


class Numeral(str):
    """An unquoted number that keeps its spelling, such as ``1.10``, ``2.592e+06`` or one of more than 18 digits."""

    __slots__ = ()

    def to_number(self) -> int | float:
        """Return the value that kubectl sends."""
        if NOT_FINITE.fullmatch(self):
            return float(self.replace(".", ""))
        if _INTEGER.fullmatch(self) and int(self) in INT64:
            return int(self)
        return parse_float(self)


def parse_float(text: str) -> int | float:
    """Return a number as Go writes it in JSON: ``2.592e+06`` is ``2592000``, and ``1e21`` keeps its exponent."""
    number = float(text)
    if number.is_integer() and abs(number) < 1e21:
        return int(Decimal(repr(number)))
    return number


def round_as_kubectl(value: Any) -> Any:
    """Return a copy in which ``80.0`` is ``80``, and an integer of more than 64 bits has the precision of a float."""
    if isinstance(value, dict):
        return {key: round_as_kubectl(child) for key, child in value.items()}
    if isinstance(value, list | tuple):
        return [round_as_kubectl(child) for child in value]
    is_float = isinstance(value, float) or (isinstance(value, int) and value not in INT64)
    return parse_float(str(value)) if is_float else value


def read_integer(value: object) -> int | None:
    number = value.to_number() if isinstance(value, Numeral) else round_as_kubectl(value)
    return number if type(number) is int else None


def convert_numerals(value: Any) -> Any:
    """Return a copy with numbers in the place of numerals. Raise UsageError for one that JSON cannot express."""
    if isinstance(value, dict):
        return {key: convert_numerals(child) for key, child in value.items()}
    if isinstance(value, list):
        return [convert_numerals(child) for child in value]
    if not isinstance(value, Numeral):
        return value
    number = value.to_number()
    if not math.isfinite(number):
        raise UsageError(f"kubectl cannot send the number {value}: put it in quotes if it is a string")
    return number


def convert_to_json(value: Any) -> Any:
    """Return a copy that has only the types of JSON: numerals become numbers, and dates become strings."""
    return json.loads(json.dumps(convert_numerals(value), default=str))


def _represent(dumper: yaml.SafeDumper, numeral: Numeral) -> yaml.Node:
    return dumper.represent_data(numeral.to_number())


yaml.SafeDumper.add_representer(Numeral, _represent)
