"""Round the figure of an effect so that it cannot seem to contradict the verdict."""

import ast
from collections.abc import Collection, Iterable, Mapping
from typing import Any

from lab.claims.expressions import compile_expression, evaluate_expression
from lab.core.model import Cell

_MOST_DECIMALS = 6
_PERCENT_DECIMALS = 1
"""As in the tables of the stages. Inside a condition, ``percent()`` has none."""


def list_thresholds(expressions: Iterable[str]) -> list[float]:
    """Return the numbers that some expressions contain, with either sign."""
    nodes = [node for text in expressions for node in ast.walk(compile_expression(text))]
    values = [node.value for node in nodes if isinstance(node, ast.Constant)]
    numbers = [value for value in values if isinstance(value, int | float) and not isinstance(value, bool)]
    return numbers + [-number for number in numbers]


def format_precisely(show: str, thresholds: Collection[float], cell: Cell, view: Mapping[str, Any]) -> str:
    """Return ``percent(x)`` or ``round(x)`` as reports show it, or nothing if the expression's value will do.

    A percentage has one decimal. A figure gets more if it would reach or cross a threshold.
    With the threshold 0.1, ``percent(0.0996)`` gives ``9.96%`` and ``percent(0.126)`` gives ``12.6%``.
    """
    call = compile_expression(show)
    while isinstance(call, ast.IfExp):
        call = call.body if evaluate_expression(ast.unparse(call.test), cell, view).value else call.orelse
    if not isinstance(call, ast.Call) or ast.unparse(call.func) not in ("percent", "round"):
        return ""
    is_percentage = ast.unparse(call.func) == "percent"
    scale, unit = (100, "%") if is_percentage else (1, "")
    value, *rest = (evaluate_expression(ast.unparse(argument), cell, view).value for argument in call.args)
    if is_percentage and isinstance(value, int):
        value = float(value)
    if not isinstance(value, float):
        return ""
    written = rest[0] if rest else 0
    limits = [round(threshold * scale, _MOST_DECIMALS) for threshold in thresholds]
    exact = round(value * scale, _MOST_DECIMALS)
    decimals = _PERCENT_DECIMALS if is_percentage else written
    while any(_compare(round(exact, decimals), limit) != _compare(exact, limit) for limit in limits):
        decimals += 1
    return f"{exact:.{max(decimals, 0)}f}{unit}" if decimals > written else ""


def _compare(value: float, limit: float) -> int:
    return (value > limit) - (value < limit)
