"""Parse the claims in CLAIM.md and evaluate them against the view of a stage.

Expressions run in ``simpleeval`` with restricted syntax: no method calls, no ``None``, and arithmetic and ordering only
for numbers (as strings, v1.34.9 sorts after v1.34.12). Accessing an absent or None value raises Missing, as does
iterating over or counting its container, so a missing measurement never makes a comparison false.
"""

from __future__ import annotations

import ast
import functools
import math
import operator
import re
import statistics
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import simpleeval
import yaml

from lab.claims import operands
from lab.claims.blocks import Block, find_blocks
from lab.claims.operands import OperandError, abbreviate
from lab.core.formatting import MIB
from lab.core.model import (
    GATED_COMPONENTS,
    PRIMARY_COMPONENTS,
    Cell,
    Extended,
    Missing,
    Outcome,
    UsageError,
    Verdict,
    sha256_json,
)
from lab.manifest.yaml_values import read_values

_REQUIRED = ("id", "stage", "title", "when", "predict", "falsify")
_KEYS = (*_REQUIRED, "source", "headline", "effect")
_EXPRESSIONS = ("when", "predict", "falsify")
_EFFECT_EXPRESSIONS = ("show", "good")
_KEBAB = re.compile(r"[a-z][a-z0-9]*(-[a-z0-9]+)*")
_HINTS = {
    "\u00a0": "replace the no-break space with a space",
    "\n---": "put each claim in its own block, without ---",
    "\n\t": "indent with spaces, not tabs",
}
NOT_MEASURED = "not measured"
_MAX_READS = 6
_PYTHON_ERRORS = (ArithmeticError, LookupError, RecursionError, TypeError, ValueError)
_ALLOWED_NODES = (
    ast.And, ast.Or, ast.Not, ast.USub, ast.UAdd, ast.Add, ast.Sub, ast.Mult, ast.Div, ast.FloorDiv, ast.Mod,
    ast.Eq, ast.NotEq, ast.Lt, ast.LtE, ast.Gt, ast.GtE, ast.In, ast.NotIn, ast.Load, ast.Store, ast.keyword,
    ast.BoolOp, ast.UnaryOp, ast.BinOp, ast.Compare, ast.IfExp, ast.Call, ast.Name, ast.Attribute, ast.Slice,
    ast.Subscript, ast.Constant, ast.List, ast.Tuple, ast.ListComp, ast.GeneratorExp, ast.comprehension,
)  # fmt: skip


@dataclass(frozen=True, slots=True, kw_only=True)
class Effect:
    """A row of a report's effects table. The expression ``show`` gives the value, and ``good`` its colour."""

    label: str
    show: str
    good: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Claim:
    """A claim that starts at ``line`` of CLAIM.md.

    ``headline`` is shown if the claim is not falsified, with ``{versions}`` replaced by the supporting versions.
    ``effect`` is shown for every version, regardless of ``when``.
    """

    id: str
    stage: str
    title: str
    when: str
    predict: str
    falsify: str
    source: str | None = None
    headline: str | None = None
    effect: Effect | None = None
    line: int

    @property
    def digest(self) -> str:
        """The SHA-256 of the id, stage and three expressions. Editing descriptive text does not change it."""
        return sha256_json({key: getattr(self, key) for key in ("id", "stage", *_EXPRESSIONS)})


def parse_claims(
    text: str, warn: Callable[[str], None] = lambda text: None, on_error: Callable[[str], None] | None = None
) -> tuple[Claim, ...]:
    """Parse the ``yaml`` blocks, each a claim or a list of claims. Raise UsageError with all errors and their lines.

    ``warn`` receives what looks like a claim but is not read. With ``on_error``, the valid claims are returned.
    """
    claims: dict[str, Claim] = {}
    errors = []
    # A retired copy without `yaml` must not take the id of its successor.
    for block in sorted(find_blocks(text), key=lambda block: block.kind != "standard"):
        try:
            for claim in _parse_block(block):
                if (first := claims.setdefault(claim.id, claim)) is not claim:
                    raise _make_error(
                        claim.line, f"id {claim.id!r} is already used on line {first.line}; choose another"
                    )
        except UsageError as error:
            if block.kind == "standard":
                errors.append(str(error))
            else:
                warn(f"{error}. This text is ignored")
    if not claims and not errors:
        errors.append(str(_make_error(1, "no claim found; write each claim as a mapping in a ```yaml block")))
    if errors:
        if on_error is None:
            raise UsageError("\n".join(errors))
        on_error("\n".join(errors))
    if "\ufffd" in text:
        line = text.count("\n", 0, text.index("\ufffd")) + 1
        warn(str(_make_error(line, "a character is not UTF-8 and is shown as \ufffd; save the file as UTF-8")))
    return tuple(sorted(claims.values(), key=lambda claim: claim.line))


def _parse_block(block: Block) -> list[Claim]:
    if not block.is_closed:
        raise _make_error(block.line - 1, "unclosed code block; close it with the fence that opens it")
    if block.kind == "foreign":
        raise _make_error(block.line, "if this is a claim, put it in a ```yaml block")
    return [_parse_claim(node, block.line) for node in _parse_mappings(block.text, block.line)]


def applies(claim: Claim, cell: Cell) -> bool:
    """Return whether the claim applies to the cell. Raise UsageError if ``when`` does not evaluate to a boolean."""
    result = _evaluate_condition(claim.when, cell, {})
    if result.value is None:
        message = f"`when` of claim {claim.id} fails for {cell.name} (it can use minor, version and gate()): "
        raise _make_error(claim.line, message + result.reason)
    return bool(result.value)


def list_expressions(claim: Claim) -> list[ast.expr]:
    """Return the syntax trees of all expressions that read the view."""
    effect = (claim.effect.show, claim.effect.good) if claim.effect else ()
    return [_compile(text) for text in (claim.predict, claim.falsify, *effect) if text]


def judge(claim: Claim, cell: Cell, view: Mapping[str, Any] | None, problem: str = "") -> Verdict:
    """Return the verdict of a claim that :func:`applies` to the cell. Missing or invalid values give UNKNOWN.

    If ``view`` is None, ``problem`` gives the reason. The cell's ``minor`` and ``version`` shadow names in the view.
    """
    outcome, reason = Outcome.UNKNOWN, problem or "there is no record to judge"
    if view is not None:
        predicted, falsified = (_evaluate_condition(text, cell, view) for text in (claim.predict, claim.falsify))
        outcome, reason = _decide_outcome(claim, predicted, falsified)
    return Verdict(claim=claim.id, outcome=outcome, reason=reason, claim_digest=claim.digest)


def evaluate_effect(effect: Effect, cell: Cell, view: Mapping[str, Any] | None) -> tuple[str, bool | None]:
    """Return an effect's text for a cell, and whether it is good (None if neutral or unknown)."""
    if view is None or (result := _evaluate_expression(effect.show, cell, view)).reason:
        return NOT_MEASURED, None
    value = result.value
    text = f"{value:g}" if isinstance(value, (int, float)) and not isinstance(value, bool) else str(value)
    return text, None if effect.good is None else _evaluate_condition(effect.good, cell, view).value


def _decide_outcome(claim: Claim, predicted: _Result, falsified: _Result) -> tuple[Outcome, str]:
    if falsified.value is None:
        return Outcome.UNKNOWN, f"falsifier undecided: {falsified.reason}"
    if falsified.value and predicted.value:
        return Outcome.UNKNOWN, "claim contradicts itself"
    if falsified.value:
        return Outcome.FALSIFIED, f"falsified by {claim.falsify}{falsified.format_reads()}"
    if predicted.value is None:
        return Outcome.UNKNOWN, f"prediction undecided: {predicted.reason}"
    if predicted.value:
        return Outcome.HELD, f"as predicted{predicted.format_reads()}"
    return Outcome.MISSED, f"predicted {claim.predict}{predicted.format_reads()}"


def _make_error(line: int, message: str) -> UsageError:
    return UsageError(f"CLAIM.md line {line}: {message}")


def _parse_mappings(block: str, first_line: int) -> list[yaml.MappingNode]:
    """Parse a block into YAML nodes, which unlike values keep line numbers and duplicate keys."""
    try:
        list(read_values(block))  # It limits nesting and aliases.
        root = yaml.compose(block, Loader=yaml.CSafeLoader)
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        hint = next((hint for text, hint in _HINTS.items() if text in block), "quote strings that contain ': '")
        message = f"invalid YAML ({getattr(error, 'problem', None) or error}); {hint}"
        # PyYAML reports an unterminated value after the last line.
        raise _make_error(first_line + (min(mark.line, block.count("\n")) if mark else 0), message) from error
    nodes: list[Any] = root.value if isinstance(root, yaml.SequenceNode) else [root]
    for node in nodes:
        if not isinstance(node, yaml.MappingNode):
            line = first_line + (node.start_mark.line if node is not None else 0)
            raise _make_error(line, "a yaml block must be a claim or a list of claims; fence other data as text")
    return nodes


def _parse_claim(node: yaml.MappingNode, first_line: int) -> Claim:
    line = first_line + node.start_mark.line
    values = _parse_fields(node, first_line, _KEYS, _REQUIRED)
    if _KEBAB.fullmatch(values["id"]) is None:
        raise _make_error(line, f"id {values['id']!r} is not in kebab-case (example: empty-block-is-burstable)")
    claim = Claim(**values, line=line)
    for minor in range(28, 48):  # Report an invalid `when` now, not hours into a run.
        applies(claim, Cell(distro="upstream", version=f"v1.{minor}.0"))
    return claim


def _parse_fields(
    node: yaml.MappingNode, first_line: int, keys: Sequence[str], required: Sequence[str]
) -> dict[str, Any]:
    values: dict[str, Any] = {}
    for key_node, value_node in node.value:
        key, line = key_node.value, first_line + key_node.start_mark.line
        if not isinstance(key, str) or key not in keys:
            raise _make_error(line, f"unknown key {str(key)[:60]!r}; the keys are {', '.join(keys)}")
        if key in values:
            raise _make_error(line, f"duplicate key {key!r}; keep one")
        if key == "effect":
            if not isinstance(value_node, yaml.MappingNode):
                raise _make_error(line, "effect must have label and show")
            values[key] = Effect(**_parse_fields(value_node, first_line, ("label", "show", "good"), ("label", "show")))
        else:
            values[key] = _parse_scalar(key, value_node, line)
    missing = [key for key in required if key not in values]
    if missing:
        subject = f"claim {values.get('id', '?')}" if required is _REQUIRED else "this effect"
        raise _make_error(first_line + node.start_mark.line, f"{subject}: missing {', '.join(missing)}; add it")
    return values


def _parse_scalar(key: str, node: yaml.Node, line: int) -> str:
    if key == "when" and node.tag == "tag:yaml.org,2002:bool":
        return str(node.value.lower() in ("true", "yes", "on"))
    is_text = isinstance(node, yaml.ScalarNode) and node.tag == "tag:yaml.org,2002:str"
    if not is_text or not node.value.strip():
        raise _make_error(line, f"{key} must be a non-empty string; put it in quotes")
    if key not in (*_EXPRESSIONS, *_EFFECT_EXPRESSIONS):
        return str(node.value.strip())
    # Join the lines so that rewrapping an expression does not change the digest.
    expression = " ".join(part.strip() for part in node.value.strip().splitlines())
    try:
        _compile(expression)
    except _ExpressionError as error:
        raise _make_error(line, f"{key} {expression[:120]!r} is not a valid expression: {error}") from error
    return expression


class _ExpressionError(Exception):
    """An expression has invalid or disallowed syntax."""


@functools.lru_cache(maxsize=1024)
def _compile(expression: str) -> ast.expr:
    if "#" in expression or "\\" in expression:
        raise _ExpressionError("comments and backslashes are not allowed")
    try:
        tree = ast.parse(expression.strip(), mode="eval").body
    except (SyntaxError, ValueError, RecursionError, MemoryError) as error:
        raise _ExpressionError(str(error)) from error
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
        raise _ExpressionError(f"{type(node).__name__} is not allowed")
    if isinstance(node, ast.Constant) and node.value is None:
        raise _ExpressionError("None is not allowed, because a missing value is UNKNOWN; for no limit, write 'max'")
    if isinstance(node, ast.Constant) and type(node.value) not in (bool, int, float, str):
        raise _ExpressionError(f"{node.value!r} is not allowed")
    if isinstance(node, ast.comprehension) and (node.is_async or not isinstance(node.target, ast.Name)):
        raise _ExpressionError("the target of a comprehension must be a single name")
    if isinstance(node, ast.Call):
        name = node.func.id if isinstance(node.func, ast.Name) else ""
        if name != "gate" and name not in _FUNCTIONS:
            raise _ExpressionError(f"unknown function; the functions are {', '.join(sorted([*_FUNCTIONS, 'gate']))}")
        if any(name != "gate" or keyword.arg != "component" for keyword in node.keywords):
            raise _ExpressionError(f"{name}() got an unexpected keyword argument")


@dataclass(frozen=True, slots=True, kw_only=True)
class _Result:
    value: Any  # None if undecided; see reason.
    reason: str = ""
    reads: Mapping[str, Any]

    def format_reads(self) -> str:
        """Format the accessed values for a verdict: ``; found pods.emp.adj=1000``."""
        pairs = [f"{path}={abbreviate(value)}" for path, value in list(self.reads.items())[:_MAX_READS]]
        more = ", …" if len(self.reads) > _MAX_READS else ""
        return f"; found {', '.join(pairs)}{more}" if pairs else ""


def _evaluate_condition(expression: str, cell: Cell, view: Mapping[str, Any]) -> _Result:
    result = _evaluate_expression(expression, cell, view)
    if result.reason:
        return result
    if (value := operands.parse_boolean(result.value)) is not None:
        return _Result(value=value, reads=result.reads)
    return _Result(value=None, reason=f"{expression} is neither true nor false; write a comparison", reads=result.reads)


def _evaluate_expression(expression: str, cell: Cell, view: Mapping[str, Any]) -> _Result:
    reads: dict[str, Any] = {}
    names = _Record("", {**view, "minor": cell.minor, "version": cell.version}, reads)
    gate = functools.partial(_read_gate, cell, reads)
    try:
        value = _build_evaluator(names, gate).eval(expression, previously_parsed=_compile(expression))
    except Missing as error:
        return _Result(value=None, reason=str(error), reads=reads)
    except OperandError as error:
        return _Result(value=None, reason=f"{error} (in {expression})", reads=reads)
    except (simpleeval.InvalidExpression, _ExpressionError, *_PYTHON_ERRORS) as error:
        return _Result(value=None, reason=f"{expression}: {type(error).__name__}: {error}", reads=reads)
    return _Result(value=value, reads=reads)


def _build_evaluator(names: _Record, gate: Callable[..., bool]) -> Any:
    evaluator = simpleeval.EvalWithCompoundTypes(operators=dict(_OPERATORS), names=names)
    # Replace the functions that the constructor adds (list, tuple, dict and set).
    evaluator.functions = {**_FUNCTIONS, "gate": gate}
    evaluator.nodes = {kind: run for kind, run in evaluator.nodes.items() if kind in _ALLOWED_NODES}
    # The library would try Python attributes first: pods.values would be a method, not the key of that name.
    evaluator.nodes[ast.Attribute] = lambda node: _get_attribute(evaluator._eval(node.value), node.attr)
    evaluator.nodes[ast.BoolOp] = functools.partial(_evaluate_and_or, evaluator._eval)
    return evaluator


def _evaluate_and_or(evaluate: Callable[[ast.expr], Any], node: ast.BoolOp) -> Any:
    for operand in node.values[:-1]:
        if operands.is_true(value := evaluate(operand)) == isinstance(node.op, ast.Or):
            return value
    return evaluate(node.values[-1])


def _get_attribute(value: Any, name: str) -> Any:
    if not isinstance(value, _Record):
        raise TypeError(f"cannot read .{name}: {abbreviate(value)} is not a record")
    return value[name]


class _Record:
    """A mapping or list in the view, with its path. Accessing a missing value raises Missing."""

    __slots__ = ("_path", "_raw", "_reads", "is_mapping")

    def __init__(self, path: str, raw: Any, reads: dict[str, Any]) -> None:
        self._path, self._raw, self._reads = path, raw, reads
        self.is_mapping = isinstance(raw, Mapping)

    def __repr__(self) -> str:
        return self._path

    def _format_path(self, key: Any) -> str:
        if isinstance(key, str) and key.isidentifier():
            return f"{self._path}.{key}" if self._path else key
        return f"{self._path}[{key!r}]"

    def _get_child(self, key: Any) -> Any:
        label, value = self._format_path(key), self._raw[key]
        if value is None or (isinstance(value, float) and not math.isfinite(value)):
            # A failed measurement records its cause under "problem".
            problem = self._raw.get("problem") if self.is_mapping else ""
            raise Missing(f"{label} was not measured: {problem or f'its value is {value}'}")
        if isinstance(value, (Mapping, list, tuple)):
            return _Record(label, value, self._reads)
        if not isinstance(value, (bool, int, float, str)):
            raise ValueError(f"{label} has the type {type(value).__name__}, which a claim cannot read")
        if (key, value) == ("Ready", "Unknown"):
            return operands.UnknownReadiness(value)
        # The strings in lists are names.
        is_text = isinstance(value, str) and (not self.is_mapping or str(key).startswith("cpuset"))
        return operands.Text(value) if is_text else value

    def has_extra(self, key: Any) -> bool:
        """Return whether a key can be read although it is not listed."""
        return isinstance(self._raw, Extended) and key in self._raw.extras

    def _get_children(self) -> dict[Any, Any]:
        return {key: self._get_child(key) for key in (self._raw if self.is_mapping else range(len(self._raw)))}

    def __getitem__(self, key: Any) -> Any:
        if isinstance(key, slice):
            return list(self)[key]
        is_listed = key in self._raw if self.is_mapping else -len(self._raw) <= key < len(self._raw)
        if not (is_listed or self.has_extra(key)):
            raise Missing(f"{self._format_path(key)} was not measured: the record has no such value")
        child = self._get_child(key)
        if not isinstance(child, _Record):
            self._reads[self._format_path(key)] = child
        return child

    def __iter__(self) -> Iterator[Any]:
        keys = self._get_children()
        if self.is_mapping:
            return iter([operands.Text(key) if isinstance(key, str) else key for key in keys])
        return iter([self[key] for key in keys])

    def __len__(self) -> int:
        self._reads[f"len({self._path})"] = count = len(self._get_children())
        return count

    def unwrap(self) -> Any:
        """Return the plain value. Raise Missing if any nested value is missing."""
        children = {key: _unwrap(child) for key, child in self._get_children().items()}
        self._reads[self._path] = value = children if self.is_mapping else list(children.values())
        return value


def _unwrap(value: Any) -> Any:
    if isinstance(value, _Record):
        return value.unwrap()
    return [_unwrap(item) for item in value] if isinstance(value, (list, tuple)) else value


def _read_gate(cell: Cell, reads: dict[str, Any], name: str, default: bool, component: str | None = None) -> bool:
    named = [gate.component for gate in cell.gates if gate.name == name and gate.component]
    parts = [*PRIMARY_COMPONENTS, *named] if component is None else [component]
    if not isinstance(default, bool) or component not in (None, *GATED_COMPONENTS):
        raise TypeError(f"write gate(name, True or False) or add component= with one of {', '.join(GATED_COMPONENTS)}")
    values = [cell.gate(name, part, default) for part in parts]
    if len(set(values)) > 1:
        raise Missing(f"gate {name} differs between components; the claim must name a component")
    reads[f"gate {name}" + (f"@{component}" if component else "")] = values[0]
    return values[0]


def _wrap_arithmetic(function: Callable[..., Any]) -> Callable[..., Any]:
    return lambda *terms: function(*map(operands.to_term, terms))


def _wrap_ordering(function: Callable[..., Any]) -> Callable[..., Any]:
    return lambda *sides: function(*operands.to_comparable(sides))


def _wrap_sorting(function: Callable[..., Any]) -> Callable[..., Any]:
    def call(*arguments: Any) -> Any:
        items = operands.to_list(arguments[0] if len(arguments) == 1 else arguments)
        return function(items, key=operands.choose_sort_key(items))

    return call


def _equal(left: Any, right: Any) -> bool:
    return operands.equal(_unwrap(left), _unwrap(right))


def _contains(item: Any, container: Any) -> bool:
    # A key that is absent from a mapping was not measured, so the lookup raises instead of returning False.
    if isinstance(container, _Record) and container.is_mapping:
        return not container.has_extra(item) and container[item] is not None
    return operands.contains(_unwrap(item), _unwrap(container))


def _any(values: Any) -> bool:
    truths = [operands.parse_boolean(value) for value in values]
    if None in truths:
        raise TypeError("all() and any() require boolean values")
    return any(truths)


def _all(values: Any) -> bool:
    if not (truths := list(values)):
        raise Missing("all() was given an empty list, which proves nothing")
    return _any(truths) and all(map(operands.is_true, truths))


def _median(values: Any) -> float:
    return float(statistics.median(map(operands.to_term, operands.to_list(values))))


def _within(value: Any, low: Any, high: Any) -> bool:
    value, low, high = operands.to_numbers((value, low, high))
    if low > high:
        raise ValueError(f"within(): lower bound {low} exceeds upper bound {high}")
    return bool(low <= value <= high)


def _percent(value: Any) -> str:
    return f"{operands.to_term(value):.0%}"


def _mib(text: Any) -> float:
    """Convert a quantity, or the content of a file such as ``memory.max``, to MiB; ``max`` is infinite."""
    if not isinstance(text, str):
        raise OperandError(f"mib() requires a string, got {abbreviate(text)}; divide a number of bytes by 1048576")
    return operands.to_numbers([text])[0] / MIB


_FUNCTIONS: Mapping[str, Callable[..., Any]] = {
    "all": _all, "any": _any, "abs": _wrap_arithmetic(abs), "round": _wrap_arithmetic(round), "len": len,
    "min": _wrap_sorting(min), "max": _wrap_sorting(max), "sorted": _wrap_sorting(sorted), "list": list,
    "median": _median, "within": _within, "same": _equal, "percent": _percent, "mib": _mib,
}  # fmt: skip
_OPERATORS: Mapping[type[ast.AST], Callable[..., Any]] = {
    **{kind: _wrap_arithmetic(getattr(operator, name)) for kind, name in {
        ast.Sub: "sub", ast.Mult: "mul", ast.Div: "truediv", ast.FloorDiv: "floordiv",
        ast.Mod: "mod", ast.USub: "neg", ast.UAdd: "pos"}.items()},
    ast.Add: lambda left, right: operands.add(_unwrap(left), _unwrap(right)),
    ast.Lt: _wrap_ordering(operator.lt), ast.LtE: _wrap_ordering(operator.le),
    ast.Gt: _wrap_ordering(operator.gt), ast.GtE: _wrap_ordering(operator.ge),
    ast.Not: lambda value: not operands.is_true(value),
    ast.Eq: _equal, ast.NotEq: lambda left, right: not _equal(left, right),
    ast.In: _contains, ast.NotIn: lambda item, container: not _contains(item, container),
}  # fmt: skip
