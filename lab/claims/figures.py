"""Write the value of an effect with its unit, and so that rounding cannot seem to contradict the verdict."""

import ast
import math
import sys
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from lab.claims import hidden
from lab.claims.expressions import compile_expression, evaluate_expression
from lab.claims.operands import parse_number, to_term
from lab.claims.view_records import unwrap
from lab.core.formatting import MIB, format_number, format_percent
from lab.core.model import Cell, Missing
from lab.rules.cgroups import PAGE_BYTES, counts_bytes

_SELECTORS = frozenset({"min", "max", "median", "sorted", "list"})
"""The functions whose result has the unit of their arguments."""
_NAMED_BY_USER = frozenset({"log", "previous_log", "values", "env"})
"""A ``memory_max`` in one of these is no cgroup file, and can have any unit."""
PERCENT_UNIT = "%"
MIB_UNIT = " MiB"


@dataclass(frozen=True, slots=True)
class ShownValue:
    """The value of an effect's ``show``. For a number, ``figure`` has the rounded digits, and otherwise the text."""

    figure: str
    number: float | None = None
    unit: str = ""

    def __str__(self) -> str:
        return self.figure if self.number is None else self.figure + self.unit


def evaluate_shown(show: str, conditions: Sequence[str], cell: Cell, view: Mapping[str, Any]) -> ShownValue:
    """Return the value of the expression ``show``. Raise Missing if it has none.

    A figure gets more decimals if it would reach or cross a number that one of the claim's ``conditions`` compares.
    With ``x < 0.1``, ``percent(x)`` gives ``12.6%`` for 0.126, but ``9.96%`` for 0.0996.
    """

    def evaluate(node: ast.expr) -> Any:
        result = evaluate_expression(ast.unparse(node), cell, view)
        if result.reason:
            raise Missing(result.reason)
        value = unwrap(result.value)
        hidden.require_known(value)
        return value

    node = compile_expression(show)
    while isinstance(node, ast.IfExp):
        node = node.body if evaluate(node.test) else node.orelse
    value = evaluate(node)
    thresholds = Thresholds(conditions, cell, view)
    match node:
        case ast.Call(func=ast.Name("percent"), args=[argument]):
            fraction = to_term(evaluate(argument))
            figure = format_percent(fraction, thresholds=thresholds.list_for(fraction)).removesuffix(PERCENT_UNIT)
            return ShownValue(figure, fraction * 100, PERCENT_UNIT)
        case ast.Call(func=ast.Name("round"), args=[argument, *rest]):
            number = to_term(evaluate(argument))
            decimals = int(to_term(evaluate(rest[0]))) if rest else 0
            return ShownValue(format_number(number, decimals=decimals, thresholds=thresholds.list_for(number)), number)
        case ast.Call(func=ast.Name("mib")):
            return _show_value(value, thresholds, per_mib=1)
    return _show_value(value, thresholds, per_mib=MIB if _is_in_bytes(node) else None)


@dataclass(frozen=True)
class Thresholds:
    """The numbers that a claim's conditions compare."""

    conditions: Sequence[str]
    cell: Cell
    view: Mapping[str, Any]

    def list_for(self, number: float) -> list[float]:
        """Return those that the figure of a number must not cross. One that may count bytes is also there in MiB."""
        written = [limit for constant in self._constants for limit in (constant, -constant)]
        computed = self._operands + [limit / MIB for limit in written + self._operands if limit >= PAGE_BYTES]
        # One of the operands is usually the number itself.
        return written + [limit for limit in computed if not math.isclose(limit, number)]

    @cached_property
    def _nodes(self) -> list[ast.AST]:
        return [node for text in self.conditions for node in ast.walk(compile_expression(text))]

    @cached_property
    def _constants(self) -> list[float]:
        return _select_numbers(node.value for node in self._nodes if isinstance(node, ast.Constant))

    @cached_property
    def _operands(self) -> list[float]:
        operands: list[ast.expr] = []
        for node in self._nodes:
            match node:
                case ast.Compare():
                    operands += [node.left, *node.comparators]
                case ast.Call(func=ast.Name("within" | "same")):
                    operands += node.args
        texts = dict.fromkeys(map(ast.unparse, operands))
        return _select_numbers(evaluate_expression(text, self.cell, self.view).value for text in texts)


def _select_numbers(values: Iterable[Any]) -> list[float]:
    numbers = map(parse_number, values)
    return [number for number in numbers if number is not None and abs(number) < sys.float_info.max]


def _show_value(value: Any, thresholds: Thresholds, per_mib: int | None) -> ShownValue:
    """Show a number, a text or a list of them. For a size, ``per_mib`` says how many of its units make a MiB."""
    unit = MIB_UNIT if per_mib else ""
    if isinstance(value, list):
        items = [
            repr(item) if isinstance(item, str) and not per_mib else str(_show_value(item, thresholds, per_mib))
            for item in value
        ]
        return ShownValue(f"[{', '.join(items)}]", unit=unit)
    number = parse_number(value)
    if number is None:
        return ShownValue(str(value))
    if number == math.inf:
        return ShownValue("max")
    if isinstance(value, str) and not per_mib:
        # A cgroup file has its number as text. A quantity such as 128Mi is a setting, which forms no range.
        return ShownValue(str(value), number if value[-1].isdigit() else None)
    if per_mib:
        number /= per_mib
    figure = format_number(number, thresholds=() if number.is_integer() else thresholds.list_for(number))
    return ShownValue(figure, number, unit)


def _is_in_bytes(node: ast.expr) -> bool:
    """Return whether an expression reads bytes from a cgroup, and at most selects among them."""
    names: list[str] = []
    while isinstance(node, ast.Attribute | ast.Subscript):
        match node:
            case ast.Attribute(attr=name) | ast.Subscript(slice=ast.Constant(str(name))):
                names.insert(0, name)
        node = node.value
    match node:
        case ast.Name(name):
            names.insert(0, name)
            is_file = any(counts_bytes(names[start:]) for start in range(len(names)))
            return is_file and _NAMED_BY_USER.isdisjoint(names[-2:])
        case ast.List(elts=items) | ast.Tuple(elts=items):
            return all(map(_is_in_bytes, items))
        case ast.ListComp(elt=item) | ast.GeneratorExp(elt=item):
            return _is_in_bytes(item)
        case ast.Call(func=ast.Name(function), args=items) if function in _SELECTORS:
            return all(map(_is_in_bytes, items))
    return False
