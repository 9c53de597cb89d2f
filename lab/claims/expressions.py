"""Compile the expressions of claims and evaluate them against the view of a stage.

Expressions run in ``simpleeval`` with restricted syntax: no method calls, no ``None``, and arithmetic and ordering only
for numbers (as strings, v1.34.9 sorts after v1.34.12). Accessing an absent or None value raises Missing, as does
iterating over or counting its container, so a missing measurement never makes a comparison false. Masked or cut
text follows the rules of :mod:`lab.claims.hidden`, and a pod's status those of :mod:`lab.claims.api_objects`.
"""

import ast
import functools
import operator
import statistics
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

import simpleeval

from lab.claims import hidden, operands
from lab.claims.hidden import Hidden, HiddenList, HiddenText, Truth, Undecided
from lab.claims.operands import OperandError, abbreviate
from lab.claims.view_records import FileText, Trace, Unexplained, ViewRecord, unwrap
from lab.core.blame import Blame
from lab.core.formatting import MIB
from lab.core.model import GATED_COMPONENTS, PRIMARY_COMPONENTS, Cell, Missing
from lab.core.partial_text import UnknownValue
from lab.core.samples import Bytes

_MAX_READS = 6
_PYTHON_ERRORS = (ArithmeticError, LookupError, RecursionError, TypeError, ValueError)
_ALLOWED_NODES = (
    ast.And, ast.Or, ast.Not, ast.USub, ast.UAdd, ast.Add, ast.Sub, ast.Mult, ast.Div, ast.FloorDiv, ast.Mod,
    ast.Eq, ast.NotEq, ast.Lt, ast.LtE, ast.Gt, ast.GtE, ast.In, ast.NotIn, ast.Load, ast.Store, ast.keyword,
    ast.BoolOp, ast.UnaryOp, ast.BinOp, ast.Compare, ast.IfExp, ast.Call, ast.Name, ast.Attribute, ast.Slice,
    ast.Subscript, ast.Constant, ast.List, ast.Tuple, ast.ListComp, ast.GeneratorExp, ast.comprehension,
)  # fmt: skip
_ALLOWED_NODE_SET = frozenset(_ALLOWED_NODES)


class ExpressionError(Exception):
    """An expression has invalid or disallowed syntax."""


@functools.lru_cache(maxsize=1024)
def compile_expression(expression: str) -> ast.expr:
    """Return the syntax tree, or raise ExpressionError."""
    if "#" in expression or "\\" in expression:
        raise ExpressionError("comments and backslashes are not allowed")
    try:
        tree = ast.parse(expression.strip(), mode="eval").body
    except (SyntaxError, ValueError, RecursionError, MemoryError) as error:
        raise ExpressionError(str(error)) from error
    for node in ast.walk(tree):
        _check_node(node)
        # The library tests these with bool(), for which 'False' is true. `not not` applies is_true() instead.
        if isinstance(node, ast.IfExp):
            node.test = _negate_twice(node.test)
        elif isinstance(node, ast.comprehension):
            node.ifs = [_negate_twice(test) for test in node.ifs]
    return tree


def _negate_twice(node: ast.expr) -> ast.expr:
    return ast.UnaryOp(ast.Not(), ast.UnaryOp(ast.Not(), node))


def _check_node(node: ast.AST) -> None:
    if not isinstance(node, _ALLOWED_NODES):
        raise ExpressionError(f"{type(node).__name__} is not allowed")
    if isinstance(node, ast.Constant) and node.value is None:
        raise ExpressionError("None is not allowed, because a missing value is UNKNOWN; for no limit, write 'max'")
    if isinstance(node, ast.Constant) and type(node.value) not in (bool, int, float, str):
        raise ExpressionError(f"{node.value!r} is not allowed")
    if isinstance(node, ast.comprehension) and (node.is_async or not isinstance(node.target, ast.Name)):
        raise ExpressionError("the target of a comprehension must be a single name")
    if isinstance(node, ast.Call):
        name = node.func.id if isinstance(node.func, ast.Name) else ""
        if name != "gate" and name not in _FUNCTIONS:
            available = ", ".join(sorted([*_FUNCTIONS, "gate"]))
            raise ExpressionError(f"unknown function; the functions are {available}")
        allowed_keywords = ["component"] if name == "gate" else []
        if any(keyword.arg not in allowed_keywords for keyword in node.keywords):
            raise ExpressionError(f"{name}() got an unexpected keyword argument")


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """The value of an expression and what it read. If it is undecided, the value is None and ``reason`` says why."""

    value: Any
    reason: str = ""
    trace: Trace
    lacks_cause: bool = False
    """Whether ``reason`` only names a missing value."""
    blame: Blame | None = Blame.PODS
    """Who left it undecided. None if a value is missing, and only the attempt as a whole can tell why."""

    def format_reads(self) -> str:
        """Format the accessed values for a verdict: ``; found pods.emp.adj=1000``."""
        shown = list(self.trace.shown.items())
        if not shown:
            return ""
        parts = [f"{path}={abbreviate(value)}" for path, value in shown[:_MAX_READS]]
        if len(shown) > _MAX_READS:
            parts.append("…")
        return f"; found {', '.join(parts)}"


def evaluate_condition(expression: str, cell: Cell, view: Mapping[str, Any]) -> Result:
    """Evaluate an expression that must be true or false. A measured list, such as ``killed``, is true unless empty."""
    result = evaluate_expression(expression, cell, view, is_condition=True)
    if result.reason:
        return result
    if (value := operands.parse_boolean(result.value)) is not None:
        return Result(value=value, trace=result.trace)
    is_measured_list = isinstance(result.value, ViewRecord) and not result.value.is_mapping
    if is_measured_list:
        return evaluate_expression(f"len({expression}) > 0", cell, view)
    reason = f"{expression} is neither true nor false; write a comparison"
    return Result(value=None, reason=reason, trace=result.trace)


def evaluate_expression(expression: str, cell: Cell, view: Mapping[str, Any], *, is_condition: bool = False) -> Result:
    """Evaluate an expression. A missing value or an error leaves it undecided."""
    trace = Trace()
    names = ViewRecord((), {**view, "minor": cell.minor, "version": cell.version}, trace)
    gate = functools.partial(_read_gate, cell, trace.shown)
    try:
        value = _build_evaluator(names, gate).eval(expression, previously_parsed=compile_expression(expression))
        if is_condition and isinstance(value, HiddenList):
            value = operands.is_true(value)
        hidden.require_known(value)
    except UnknownValue as error:
        return Result(value=None, reason=str(error), trace=trace, blame=error.blame)
    except Missing as error:
        lacks_cause = isinstance(error, Unexplained)
        return Result(value=None, reason=str(error), trace=trace, lacks_cause=lacks_cause, blame=None)
    except OperandError as error:
        return Result(value=None, reason=f"{error} (in {expression})", trace=trace)
    except (simpleeval.InvalidExpression, ExpressionError, *_PYTHON_ERRORS) as error:
        return Result(value=None, reason=f"{expression}: {type(error).__name__}: {error}", trace=trace)
    return Result(value=value, trace=trace)


def _build_evaluator(names: ViewRecord, gate: Callable[..., bool]) -> Any:
    evaluator = simpleeval.EvalWithCompoundTypes(operators=dict(_OPERATORS), names=names)
    # Replace the functions that the constructor adds (list, tuple, dict and set).
    evaluator.functions = {**_FUNCTIONS, "gate": gate}
    evaluator.nodes = {kind: run for kind, run in evaluator.nodes.items() if kind in _ALLOWED_NODE_SET}

    def evaluate_attribute(node: ast.Attribute) -> Any:
        value = evaluator._eval(node.value)
        if not isinstance(value, ViewRecord | FileText):
            raise TypeError(f"cannot read .{node.attr}: {abbreviate(value)} is not a record")
        return value[node.attr]

    # The library would try Python attributes first: pods.values would be a method, not the key of that name.
    evaluator.nodes[ast.Attribute] = evaluate_attribute
    evaluator.nodes[ast.BoolOp] = functools.partial(_evaluate_and_or, evaluator._eval)
    return evaluator


def _evaluate_and_or(evaluate: Callable[[ast.expr], Any], node: ast.BoolOp) -> Any:
    stops_at = isinstance(node.op, ast.Or)
    for position, operand in enumerate(node.values[:-1], start=1):
        value = evaluate(operand)
        if isinstance(value, Undecided):
            rest = ast.BoolOp(node.op, node.values[position:])
            return _combine_undecided(value, _evaluate_and_or(evaluate, rest), stops_at=stops_at)
        if bool(operands.is_true(value)) == stops_at:
            return value
    return evaluate(node.values[-1])


def _combine_undecided(first: Undecided, rest: Any, *, stops_at: bool) -> Truth:
    """``undecided or True`` is true, and ``undecided and False`` is false."""
    if isinstance(rest, Undecided):
        return first
    truth = operands.parse_boolean(rest)
    if truth is None:
        first.refuse()
    return truth if truth == stops_at else first


def _read_gate(cell: Cell, reads: dict[str, Any], name: str, default: bool, component: str | None = None) -> bool:
    if not isinstance(default, bool) or component not in (None, *GATED_COMPONENTS):
        available = ", ".join(GATED_COMPONENTS)
        raise TypeError(f"write gate(name, True or False) or add component= with one of {available}")
    if component is None:
        named = [gate.component for gate in cell.gates if gate.name == name and gate.component]
        components = [*PRIMARY_COMPONENTS, *named]
        label = f"gate {name}"
    else:
        components = [component]
        label = f"gate {name}@{component}"
    values = [cell.select_gates(part).get(name, default) for part in components]
    if len(set(values)) > 1:
        raise Missing(f"gate {name} differs between components; the claim must name a component")
    reads[label] = values[0]
    return values[0]


def _wrap_arithmetic(function: Callable[..., Any]) -> Callable[..., Any]:
    return lambda *terms: function(*map(operands.to_term, terms))


def _wrap_sorting(function: Callable[..., Any]) -> Callable[..., Any]:
    def call(*arguments: Any) -> Any:
        values = arguments[0] if len(arguments) == 1 else arguments
        items = operands.to_list(values)
        return function(items, key=operands.choose_sort_key(items))

    return call


def _equal(left: Any, right: Any) -> Truth:
    return operands.equal(unwrap(left), unwrap(right))


def _contains(item: Any, container: Any) -> Truth:
    if isinstance(container, ViewRecord) and container.is_mapping:
        return container.has_key(item)
    if isinstance(container, ViewRecord) and isinstance(item, str):
        return operands.contains(item, container.search(item))
    return operands.contains(unwrap(item), unwrap(container))


def _to_truth(value: Any) -> Truth:
    truth = value if isinstance(value, Undecided) else operands.parse_boolean(value)
    if truth is None:
        raise TypeError("all() and any() require boolean values")
    return truth


def _any(values: Any) -> Truth:
    return hidden.is_any_true(map(_to_truth, values))


def _all(values: Any) -> Truth:
    items = list(values)
    if not items:
        raise Missing("all() was given an empty list, which proves nothing")
    return hidden.are_all_true(map(_to_truth, items))


def _len(value: Any) -> int | Hidden:
    return value.measure() if isinstance(value, HiddenText | HiddenList) else len(value)


def _median(values: Any) -> float:
    terms = [operands.to_term(value) for value in operands.to_list(values)]
    median = float(statistics.median(terms))
    return Bytes(median) if all(isinstance(term, Bytes) for term in terms) else median


def _within(value: Any, low: Any, high: Any) -> bool:
    value, low, high = operands.to_numbers((value, low, high))
    if low > high:
        raise ValueError(f"within(): lower bound {low} exceeds upper bound {high}")
    return bool(low <= value <= high)


def _percent(value: Any) -> str:
    return f"{operands.to_term(value):.0%}"


def _mib(text: Any) -> float:
    """Convert a quantity, a sample, or the content of a file such as ``memory.max``, to MiB; ``max`` is infinite."""
    hidden.require_known(text)
    if isinstance(text, ViewRecord):
        raise OperandError(f"mib() takes one value, and {text} has several; write mib(max(LIST)) or mib(LIST[-1])")
    if not isinstance(text, str | Bytes):
        raise OperandError(f"mib() requires a string, got {abbreviate(text)}; divide a number of bytes by 1048576")
    return operands.to_numbers([text])[0] / MIB


_FUNCTIONS: Mapping[str, Callable[..., Any]] = {
    "all": _all,
    "any": _any,
    "abs": _wrap_arithmetic(abs),
    "round": _wrap_arithmetic(round),
    "len": _len,
    "min": _wrap_sorting(min),
    "max": _wrap_sorting(max),
    "sorted": _wrap_sorting(sorted),
    "list": list,
    "median": _median,
    "within": _within,
    "same": _equal,
    "percent": _percent,
    "mib": _mib,
}
_OPERATORS: Mapping[type[ast.AST], Callable[..., Any]] = {
    ast.Add: lambda left, right: operands.add(unwrap(left), unwrap(right)),
    ast.Sub: _wrap_arithmetic(operator.sub),
    ast.Mult: _wrap_arithmetic(operator.mul),
    ast.Div: _wrap_arithmetic(operator.truediv),
    ast.FloorDiv: _wrap_arithmetic(operator.floordiv),
    ast.Mod: _wrap_arithmetic(operator.mod),
    ast.USub: _wrap_arithmetic(operator.neg),
    ast.UAdd: _wrap_arithmetic(operator.pos),
    ast.Lt: functools.partial(operands.compare, operator.lt),
    ast.LtE: functools.partial(operands.compare, operator.le),
    ast.Gt: functools.partial(operands.compare, operator.gt),
    ast.GtE: functools.partial(operands.compare, operator.ge),
    ast.Not: lambda value: hidden.negate(operands.is_true(value)),
    ast.Eq: _equal,
    ast.NotEq: lambda left, right: hidden.negate(_equal(left, right)),
    ast.In: _contains,
    ast.NotIn: lambda item, container: hidden.negate(_contains(item, container)),
}
