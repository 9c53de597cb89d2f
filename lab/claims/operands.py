"""Compare the values in a claim by what they mean. An operation that has no meaning raises OperandError.

Cgroup files and node conditions are strings: ``'65535'`` is a number, ``'max'`` is infinite and ``'False'`` is false.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Sequence
from fractions import Fraction
from typing import Any

from lab.core.model import ParseError
from lab.rules.quantities import parse_quantity

_BOOLEANS = {"True": True, "False": False, "true": True, "false": False}
_CPU_MAX = re.compile(r"(max|\d+) ([1-9]\d*)")
_AMBIGUOUS = re.compile(r"Unknown|max(?: \d+)?")
_VERSION = re.compile(r"v(\d+(?:\.\d+)*)\S*")
_INVALID_UNIT = re.compile(r"[\d.]+ ?[kmgt]i?b?", re.IGNORECASE)


class OperandError(TypeError):
    """An operand does not fit its operation. The message says what to write instead."""


class Text(str):
    """A name or a list of CPUs. It is equal only to the same string, and true unless empty, whatever it looks like."""

    __slots__ = ()


class UnknownReadiness(Text):
    """The ``Ready`` condition of a node whose kubelet has stopped reporting. Kubernetes treats it as not ready."""

    __slots__ = ()


def abbreviate(value: Any) -> str:
    """Format a value for a message."""
    text = f"{value:.6g}" if isinstance(value, float) else repr(value)
    return text if len(text) <= 60 else text[:59] + "…"


def parse_number(value: Any) -> float | None:
    """Return the value of a number, a quantity or ``max``; otherwise None."""
    if not isinstance(value, str):
        return value if isinstance(value, (int, float)) and not isinstance(value, bool) else None
    try:
        quantity = parse_quantity(value)
    except ParseError:
        return math.inf if value == "max" else None
    return int(quantity) if quantity.denominator == 1 else float(quantity)


def parse_boolean(value: Any) -> bool | None:
    """Return the value of a boolean or a condition status; otherwise None."""
    if isinstance(value, UnknownReadiness):
        return False
    if isinstance(value, str):
        return _BOOLEANS.get(value)
    return value if isinstance(value, bool) else None


def to_numbers(operands: Sequence[Any]) -> list[float]:
    """Convert operands that are compared with each other. A bare number may be in MiB, so it rules out suffixes."""
    allow_suffix = all(isinstance(operand, str) for operand in operands)
    return [_to_number(operand, allow_suffix=allow_suffix) for operand in operands]


def add(left: Any, right: Any) -> Any:
    """Add numbers, or join two lists or two strings of which one is not a number."""
    is_text = isinstance(left, str) and isinstance(right, str) and not all(map(_is_number_text, (left, right)))
    if is_text or (isinstance(left, list) and isinstance(right, list)):
        return left + right
    return to_term(left) + to_term(right)


def to_term(value: Any) -> float:
    """Convert an operand of arithmetic. A comparison counts as 0 or 1."""
    if isinstance(value, bool):
        return int(value)
    if value == "max":
        raise OperandError("cannot calculate with 'max' (no limit); write VALUE != 'max' and ... first")
    return _to_number(value, allow_suffix=False)


def _to_number(value: Any, *, allow_suffix: bool) -> float:
    number = parse_number(value)
    if number is None or math.isnan(number):
        raise OperandError(f"{abbreviate(value)} is not a number; {_advise(value)}")
    if not allow_suffix and isinstance(value, str) and value != "max" and value[-1].isalpha():
        in_mib = f", or mib({value!r}) for MiB" if value.endswith("i") else ""
        raise OperandError(f"{value!r} has a unit, but a number has none; write {number}{in_mib}")
    return number


def is_true(value: Any) -> bool:
    """Return the truth of an operand of ``not``, ``and``, ``or`` or ``if``. Zero and empty values are false."""
    if (boolean := parse_boolean(value)) is not None:
        return boolean
    # Text that stands for zero or for no limit is not empty, so it could be meant either way.
    if type(value) is str and (_AMBIGUOUS.fullmatch(value) or parse_number(value) == 0):
        raise OperandError(f"{value!r} is neither true nor false; write a comparison, such as == {value!r}")
    return bool(value)


def equal(left: Any, right: Any) -> bool:
    """Compare by value. All pairs of items are compared, so that a difference cannot hide an error."""
    if isinstance(left, list) and isinstance(right, list):
        return sum(map(equal, left, right)) == len(left) == len(right)
    if isinstance(left, dict) and isinstance(right, dict):
        return sum(equal(left[key], right[key]) for key in left if key in right) == len(left) == len(right)
    if isinstance(left, str) and isinstance(right, str) and (isinstance(left, Text) or isinstance(right, Text)):
        return left == right
    if parse_boolean(left) is not None and parse_boolean(right) is not None:
        return parse_boolean(left) is parse_boolean(right)
    others = [value for value in (left, right) if parse_number(value) is None]
    if not others:
        first, second = to_numbers((left, right))
        return first == second
    # Numeric text is comparable with other text (a cpuset is '2' or '2-3'), but not with 'max 100000' or '128MB'.
    if isinstance(left, str) and isinstance(right, str) and (len(others) > 1 or not _looks_numeric(others[0])):
        return left == right
    subject = next((value for value in others if not isinstance(value, bool)), left)
    raise OperandError(f"cannot compare {abbreviate(left)} with {abbreviate(right)}; {_advise(subject)}")


def contains(item: Any, container: Any) -> bool:
    """Return whether a list has an equal item, or a string has a substring."""
    if isinstance(container, list):
        if isinstance(item, str) and all(isinstance(member, str) for member in container) and item in container:
            return True
        return sum(equal(item, member) for member in container) > 0
    if isinstance(item, str) and isinstance(container, str):
        return item in container
    raise OperandError(
        f"cannot look for {abbreviate(item)} in {abbreviate(container)}; write VALUE in [A, B] or 'text' in STRING"
    )


def to_list(items: Any) -> list[Any]:
    """Convert the argument of a function that takes a list."""
    if isinstance(items, (str, int, float)):
        raise OperandError(f"{abbreviate(items)} is not a list; write [A, B]")
    return list(items)


def choose_sort_key(items: Sequence[Any]) -> Callable[[Any], Any]:
    """Return the key that orders numbers, CPU quotas and versions by value, and other text alphabetically."""
    if all(isinstance(item, (list, tuple)) for item in items) or set(map(type, items)) == {bool}:
        return lambda item: item
    if all(isinstance(item, str) for item in items):
        if all(map(_CPU_MAX.fullmatch, items)):
            return lambda item: math.inf if item.startswith("max") else Fraction(item.replace(" ", "/"))
        if all(map(_VERSION.fullmatch, items)):
            return lambda item: [int(number) for number in _VERSION.sub(r"\1", item).split(".")]
        are_names = all(type(item) is Text for item in items) and None in map(parse_number, items)
        if are_names or not all(map(_looks_numeric, items)):
            return str
    to_numbers(items)
    return parse_number


def to_comparable(sides: Sequence[Any]) -> list[Any]:
    """Convert the operands of ``<`` and ``>``. Unlike sorting, these never compare a number with other text."""
    if all(isinstance(side, str) for side in sides) and len(set(map(_looks_numeric, sides))) == 1:
        return list(map(choose_sort_key(sides), sides))
    return list(to_numbers(sides))


def _is_number_text(text: str) -> bool:
    return type(text) is not Text and parse_number(text) is not None


def _looks_numeric(text: str) -> bool:
    return parse_number(text) is not None or bool(_CPU_MAX.fullmatch(text) or _INVALID_UNIT.fullmatch(text))


def _advise(value: Any) -> str:
    if parse_boolean(value) is not None:
        return "compare a boolean with True or False"
    if parse_number(value) is not None:
        return "compare a number with a number, as in VALUE > 0"
    if not isinstance(value, str):
        return "for a list or record, write ITEM in LIST, len(LIST), LIST[0] or RECORD.name"
    if _CPU_MAX.fullmatch(value):
        return f"compare quota and period together, as in == {value!r}"
    if _INVALID_UNIT.fullmatch(value):
        return "write a Kubernetes quantity, such as '128Mi'"
    return f"compare a string with a string, as in == {abbreviate(value)}"
