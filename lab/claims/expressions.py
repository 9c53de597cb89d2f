"""Compile the expressions of claims and evaluate them against the view of a stage.

Expressions run in ``simpleeval`` with restricted syntax: no method calls, no ``None``, and arithmetic and ordering only
for numbers (as strings, v1.34.9 sorts after v1.34.12). Accessing an absent or None value raises Missing, as does
iterating over or counting its container, so a missing measurement never makes a comparison false. Masked or cut
text follows the rules of :mod:`lab.claims.hidden`, and a pod's status those of :mod:`lab.claims.api_objects`.
"""

from __future__ import annotations

import ast
import functools
import math
import operator
import statistics
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import simpleeval

from lab.claims import hidden, operands
from lab.claims.api_objects import ApiObject
from lab.claims.hidden import Hidden, HiddenList, HiddenText, Truth, Undecided
from lab.claims.operands import OperandError, abbreviate
from lab.core.formatting import MIB
from lab.core.model import GATED_COMPONENTS, PRIMARY_COMPONENTS, Cell, Extended, Missing
from lab.core.partial_text import UNKNOWN_KEYS, PartialList, PartialText, TextReader, UnknownPart

Doubts = Mapping[ast.AST, Collection[str]]
"""The comparisons that are undecided if an operand has one of these texts."""
ANY_TEXT = "CONTAINER"
"""In :data:`Doubts`, it stands for whichever name of a container is compared."""

_MAX_READS = 6
_PYTHON_ERRORS = (ArithmeticError, LookupError, RecursionError, TypeError, ValueError)
_ALLOWED_NODES = (
    ast.And, ast.Or, ast.Not, ast.USub, ast.UAdd, ast.Add, ast.Sub, ast.Mult, ast.Div, ast.FloorDiv, ast.Mod,
    ast.Eq, ast.NotEq, ast.Lt, ast.LtE, ast.Gt, ast.GtE, ast.In, ast.NotIn, ast.Load, ast.Store, ast.keyword,
    ast.BoolOp, ast.UnaryOp, ast.BinOp, ast.Compare, ast.IfExp, ast.Call, ast.Name, ast.Attribute, ast.Slice,
    ast.Subscript, ast.Constant, ast.List, ast.Tuple, ast.ListComp, ast.GeneratorExp, ast.comprehension,
)  # fmt: skip
_ALLOWED_NODE_SET = frozenset(_ALLOWED_NODES)


class Unexplained(Missing):
    """A value is missing, and its own record does not say why."""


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
    reads: Mapping[str, Any]
    lacks_cause: bool = False
    """Whether ``reason`` only names a missing value."""

    def format_reads(self) -> str:
        """Format the accessed values for a verdict: ``; found pods.emp.adj=1000``."""
        if not self.reads:
            return ""
        shown = list(self.reads.items())[:_MAX_READS]
        parts = [f"{path}={abbreviate(value)}" for path, value in shown]
        if len(self.reads) > _MAX_READS:
            parts.append("…")
        return f"; found {', '.join(parts)}"


def evaluate_condition(expression: str, cell: Cell, view: Mapping[str, Any], doubts: Doubts | None = None) -> Result:
    """Evaluate an expression that must be true or false. A measured list, such as ``killed``, is true unless empty."""
    result = evaluate_expression(expression, cell, view, is_condition=True, doubts=doubts)
    if result.reason:
        return result
    if (value := operands.parse_boolean(result.value)) is not None:
        return Result(value=value, reads=result.reads)
    is_measured_list = isinstance(result.value, _ViewRecord) and not result.value.is_mapping
    if is_measured_list:
        return evaluate_expression(f"len({expression}) > 0", cell, view)
    reason = f"{expression} is neither true nor false; write a comparison"
    return Result(value=None, reason=reason, reads=result.reads)


def evaluate_expression(
    expression: str, cell: Cell, view: Mapping[str, Any], *, is_condition: bool = False, doubts: Doubts | None = None
) -> Result:
    """Evaluate an expression. A missing value or an error leaves it undecided."""
    reads: dict[str, Any] = {}
    names = _ViewRecord("", {**view, "minor": cell.minor, "version": cell.version}, reads)
    gate = functools.partial(_read_gate, cell, reads)
    try:
        evaluator = _build_evaluator(names, gate)
        if doubts is not None:
            _allow_doubts(evaluator, doubts)
        value = evaluator.eval(expression, previously_parsed=compile_expression(expression))
        if is_condition and isinstance(value, HiddenList):
            value = operands.is_true(value)
        hidden.require_known(value)
    except Missing as error:
        return Result(value=None, reason=str(error), reads=reads, lacks_cause=isinstance(error, Unexplained))
    except OperandError as error:
        return Result(value=None, reason=f"{error} (in {expression})", reads=reads)
    except (simpleeval.InvalidExpression, ExpressionError, *_PYTHON_ERRORS) as error:
        return Result(value=None, reason=f"{expression}: {type(error).__name__}: {error}", reads=reads)
    return Result(value=value, reads=reads)


def decide_from_name(test: ast.expr, variable: str, name: str) -> bool | None:
    """Return the truth of a test if one ``variable`` is ``name``, or None if it depends on anything else."""

    def read_gate(*_: Any, **__: Any) -> bool:
        raise Missing("the feature gates are unknown")

    evaluator = _build_evaluator(_ViewRecord("", {variable: operands.Text(name)}, {}), read_gate)
    _allow_doubts(evaluator, {})
    try:
        return bool(operands.is_true(evaluator.eval("", previously_parsed=test)))
    except (Missing, simpleeval.InvalidExpression, *_PYTHON_ERRORS):
        return None


def _build_evaluator(names: _ViewRecord, gate: Callable[..., bool]) -> Any:
    evaluator = simpleeval.EvalWithCompoundTypes(operators=dict(_OPERATORS), names=names)
    # Replace the functions that the constructor adds (list, tuple, dict and set).
    evaluator.functions = {**_FUNCTIONS, "gate": gate}
    evaluator.nodes = {kind: run for kind, run in evaluator.nodes.items() if kind in _ALLOWED_NODE_SET}

    def evaluate_attribute(node: ast.Attribute) -> Any:
        value = evaluator._eval(node.value)
        if not isinstance(value, _ViewRecord):
            raise TypeError(f"cannot read .{node.attr}: {abbreviate(value)} is not a record")
        return value[node.attr]

    # The library would try Python attributes first: pods.values would be a method, not the key of that name.
    evaluator.nodes[ast.Attribute] = evaluate_attribute
    evaluator.nodes[ast.BoolOp] = functools.partial(_evaluate_and_or, evaluator._eval)
    return evaluator


def _allow_doubts(evaluator: Any, doubts: Doubts) -> None:
    """Make a doubtful comparison undecided, and also a missing value, so that the rest can decide the expression."""
    original = dict(evaluator.nodes)

    def evaluate_or_leave_undecided(evaluate: Callable[[ast.expr], Any], node: ast.expr) -> Any:
        try:
            return evaluate(node)
        except Missing as error:
            return Undecided(str(error))

    def evaluate_comparison(node: ast.expr) -> Any:
        if node in doubts and _rests_on(doubts[node], node, evaluator._eval):
            return Undecided("it compares an impossible text")
        return original[type(node)](node)

    def evaluate_comprehension(node: ast.expr) -> Any:
        items = original[type(node)](node)
        # `any(pod == 'wbe' for pod in evicted)` is as doubtful as `'wbe' in evicted`, even if the list is empty.
        if not items and any(child in doubts for child in ast.walk(node)):
            return Undecided("it looks for an impossible text")
        return items

    for kind in (ast.Compare, ast.Call):
        evaluator.nodes[kind] = functools.partial(evaluate_or_leave_undecided, evaluate_comparison)
    evaluator.nodes[ast.ListComp] = evaluator.nodes[ast.GeneratorExp] = evaluate_comprehension
    evaluate_operand = functools.partial(evaluate_or_leave_undecided, evaluator._eval)
    evaluator.nodes[ast.BoolOp] = functools.partial(_evaluate_and_or, evaluate_operand)


def _rests_on(texts: Collection[str], comparison: ast.expr, evaluate: Callable[[ast.expr], Any]) -> bool:
    """Return whether a comparison needs one of these texts. ``pod in ['web', 'wbe']`` does not for the pod ``web``."""

    def has_text(value: Any) -> bool:
        if isinstance(value, list):
            return any(map(has_text, value))
        return isinstance(value, str) and (value in texts or ANY_TEXT in texts)

    children = comparison.args if isinstance(comparison, ast.Call) else ast.iter_child_nodes(comparison)
    sides = [_unwrap(evaluate(child)) for child in children if isinstance(child, ast.expr)]
    match comparison, sides:
        case ast.Compare(ops=[ast.In() | ast.NotIn()]), [item, list(members)] if not has_text(item):
            if operands.contains(item, [member for member in members if not has_text(member)]) is True:
                return False
    return has_text(sides)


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


class _ViewRecord:
    """A mapping or list in the view, with its path. Accessing a missing value raises Missing."""

    __slots__ = ("_path", "_raw", "_reads", "is_mapping")

    def __init__(self, path: str, raw: Any, reads: dict[str, Any]) -> None:
        self._path = path
        self._raw = raw
        self._reads = reads
        self.is_mapping = isinstance(raw, Mapping)

    def __repr__(self) -> str:
        return self._path

    def _format_path(self, key: Any) -> str:
        if isinstance(key, str) and key.isidentifier():
            return f"{self._path}.{key}" if self._path else key
        return f"{self._path}[{key!r}]"

    def _get_child(self, key: Any) -> Any:
        label = self._format_path(key)
        value = self._raw[key]
        if value is None or (isinstance(value, float) and not math.isfinite(value)):
            # A failed measurement records its cause under "problem".
            problem = self._raw.get("problem") if self.is_mapping else ""
            if problem:
                raise Missing(f"{label} was not measured: {problem}")
            raise Unexplained(f"{label} was not measured")
        if isinstance(value, UnknownPart):
            raise Missing(value.explain(self._path if key == UNKNOWN_KEYS else label))
        if type(value) is str:
            value = TextReader().read(value)
        if isinstance(value, PartialText):
            return HiddenText.from_text(label, value)
        if isinstance(value, PartialList):
            return HiddenList(label, value)
        if isinstance(value, ApiObject):
            return _ApiRecord(label, value, self._reads)
        if isinstance(value, (Mapping, list, tuple)):
            return _ViewRecord(label, value, self._reads)
        if not isinstance(value, (bool, int, float, str)):
            raise ValueError(f"{label} has the type {type(value).__name__}, which a claim cannot read")
        if key == "Ready" and value == "Unknown":
            return operands.UnknownReadiness(value)
        # The strings in lists are names.
        is_text = isinstance(value, str) and (not self.is_mapping or str(key).startswith("cpuset"))
        return operands.Text(value) if is_text else value

    def has_extra(self, key: Any) -> bool:
        """Return whether a key can be read although it is not listed."""
        return isinstance(self._raw, Extended) and key in self._raw.extras

    def has_key(self, key: Any) -> bool:
        """A key that is absent from a mapping was not measured, so this raises Missing instead of returning False."""
        return not self.has_extra(key) and self[key] is not None

    def _get_children(self) -> dict[Any, Any]:
        keys = self._raw if self.is_mapping else range(len(self._raw))
        return {key: self._get_child(key) for key in keys}

    def _is_listed(self, key: Any) -> bool:
        if self.is_mapping:
            return key in self._raw
        return bool(-len(self._raw) <= key < len(self._raw))

    def __getitem__(self, key: Any) -> Any:
        if isinstance(key, slice):
            return list(self)[key]
        if not (self._is_listed(key) or self.has_extra(key)):
            label = self._format_path(key)
            if self.is_mapping and UNKNOWN_KEYS in self._raw:
                raise Missing(self._raw[UNKNOWN_KEYS].explain(f"{label} was not found, and the log"))
            if self.is_mapping and not self._raw:
                # A pod that never ran has no containers, and the stage knows why.
                raise Unexplained(f"{label} was not measured")
            raise Missing(f"{label} was not measured: the record has no such value")
        child = self._get_child(key)
        if not isinstance(child, _ViewRecord):
            self._reads[self._format_path(key)] = child
        return child

    def __iter__(self) -> Iterator[Any]:
        keys = self._get_children()
        if self.is_mapping:
            return iter([operands.Text(key) if isinstance(key, str) else key for key in keys])
        return iter([self[key] for key in keys])

    def __len__(self) -> int:
        count = len(self._get_children())
        self._reads[f"len({self._path})"] = count
        return count

    def unwrap(self) -> Any:
        """Return the plain value. Raise Missing if any nested value is missing."""
        children = {key: _unwrap(child) for key, child in self._get_children().items()}
        value = children if self.is_mapping else list(children.values())
        self._reads[self._path] = value
        return value


class _ApiRecord(_ViewRecord):
    """An :class:`ApiObject` in the view, whose keys can be known to be absent."""

    __slots__ = ()

    def has_key(self, key: Any) -> bool:
        """Raise Missing for a key that may be mistyped."""
        if key in self._raw:
            return super().has_key(key)
        self._require_possible(key)
        self._reads[self._format_path(key)] = "absent"
        return False

    def _require_possible(self, key: Any) -> None:
        if key not in self._raw.possible_keys:
            available = ", ".join(sorted({*self._raw, *self._raw.possible_keys}))
            raise Missing(f"{self._path} has no {key}, and the lab knows no such key; available: {available}")

    def __getitem__(self, key: Any) -> Any:
        if key not in self._raw:
            self._require_possible(key)
            raise Missing(f"{self._format_path(key)} is absent; to test for that, write {key!r} not in {self._path}")
        return super().__getitem__(key)

    def __iter__(self) -> Iterator[Any]:
        # In a list of its keys, a mistyped one would be absent.
        raise OperandError(f"cannot list the keys of {self._path}; write 'KEY' in {self._path}")


def _unwrap(value: Any) -> Any:
    if isinstance(value, _ViewRecord):
        return value.unwrap()
    if isinstance(value, (list, tuple)):
        return [_unwrap(item) for item in value]
    return value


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
    return operands.equal(_unwrap(left), _unwrap(right))


def _contains(item: Any, container: Any) -> Truth:
    if isinstance(container, _ViewRecord) and container.is_mapping:
        return container.has_key(item)
    return operands.contains(_unwrap(item), _unwrap(container))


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
    return float(statistics.median(terms))


def _within(value: Any, low: Any, high: Any) -> bool:
    value, low, high = operands.to_numbers((value, low, high))
    if low > high:
        raise ValueError(f"within(): lower bound {low} exceeds upper bound {high}")
    return bool(low <= value <= high)


def _percent(value: Any) -> str:
    return f"{operands.to_term(value):.0%}"


def _mib(text: Any) -> float:
    """Convert a quantity, or the content of a file such as ``memory.max``, to MiB; ``max`` is infinite."""
    hidden.require_known(text)
    if not isinstance(text, str):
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
    ast.Add: lambda left, right: operands.add(_unwrap(left), _unwrap(right)),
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
