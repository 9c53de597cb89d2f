"""Find the values that a claim reads in the view of an attempt, for a report that lists them."""

import ast
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from itertools import pairwise
from typing import Any

from lab.claims.api_objects import ApiObject
from lab.claims.expressions import compile_expression, evaluate_expression
from lab.claims.language import Claim
from lab.core.model import Cell
from lab.core.reads import Keys
from lab.core.samples import SampleList
from lab.parsers.cgroup_files import KeyedText

ABSENT = "absent"
"""The value of a field that the API server has omitted."""


class Relation(Enum):
    """How a value relates to a sought text. Each member has the expression that tests it."""

    IS = "value == sought"
    CONTAINS = "sought in value"
    IS_PART_OF = "value in sought"


@dataclass(frozen=True, slots=True)
class Search:
    """A text that a claim looks for in a value, or with which it compares the whole value."""

    text: str
    relation: Relation


def list_read_keys(claim: Claim, cell: Cell, view: Mapping[str, Any]) -> list[Keys]:
    """Return the keys of each value that the conditions of a claim read, even after ``and`` or ``or`` has decided."""
    found: list[Keys] = []
    for condition in (claim.predict, claim.falsify):
        for operand in _split_at_operators(compile_expression(condition)):
            trace = evaluate_expression(ast.unparse(operand), cell, view).trace
            read = dict.fromkeys(_name_items(view, keys) for keys, _ in trace.places)
            wholes = {_name_items(view, keys) for keys in trace.wholes}
            # A loop reads a collection on its way to the members. A comparison of records reads all their members.
            parents = {keys[:end] for keys in read for end in range(len(keys))} - wholes
            found += [keys for keys in read if keys not in parents and not _is_inside(keys, wholes)]
    return list(dict.fromkeys(found))


def _split_at_operators(node: ast.expr) -> list[ast.expr]:
    if isinstance(node, ast.BoolOp):
        return [operand for value in node.values for operand in _split_at_operators(value)]
    return [node]


def _is_inside(keys: Keys, records: set[Keys]) -> bool:
    return any(keys[:end] in records for end in range(len(keys)))


def _name_items(view: Mapping[str, Any], keys: Keys) -> Keys:
    """Replace positions, which differ between attempts. A record is found by its name, and a name by its list."""
    named: Keys = ()
    for key in keys:
        owner = look_up(view, named)
        if isinstance(key, int) and isinstance(owner, list | tuple) and not isinstance(owner, SampleList):
            item = look_up(owner, (key,))
            if not isinstance(item, Mapping):
                return named
            key = name_record(item) or key
        elif key in ("type", "name") and named and look_up(owner, (key,)) == named[-1]:
            # A loop looks for one record of the list.
            return named[:-1]
        named = (*named, key)
    return named


def name_record(record: Mapping[str, Any]) -> str:
    """Return what identifies a record in a list of the API, such as the type of a condition. It may be empty."""
    return str(record.get("type") or record.get("name") or "")


def look_up(value: Any, keys: Keys) -> Any:
    """Return a part of a view, or None if it was not measured."""
    for key in keys:
        if isinstance(value, KeyedText):
            value = value.by_key
        elif isinstance(value, list) and isinstance(key, str):
            value = ApiObject({name_record(item): item for item in value if isinstance(item, Mapping)}, ())
        if isinstance(value, ApiObject) and key not in value:
            return ABSENT
        try:
            value = SampleList(value[key]) if isinstance(key, slice) else value[key]
        except LookupError, TypeError:
            return None
    return value


def list_searches(claim: Claim, keys: Keys) -> list[Search]:
    """Return the texts that a claim has written out, and tests against the value with these keys."""
    conditions = [compile_expression(condition) for condition in (claim.predict, claim.falsify)]
    nodes = [node for condition in conditions for node in ast.walk(condition)]
    searches = []
    for left, operator, right in _iter_comparisons(nodes):
        is_equality = isinstance(operator, ast.Eq | ast.NotEq)
        if _may_lead_to(right, keys):
            relation = Relation.IS if is_equality else Relation.CONTAINS
            searches += [Search(text, relation) for text in _list_texts(left, nodes)]
        elif _may_lead_to(left, keys):
            relation = Relation.IS if is_equality or isinstance(right, ast.List | ast.Tuple) else Relation.IS_PART_OF
            searches += [Search(text, relation) for text in _list_texts(right, nodes)]
    return list(dict.fromkeys(searches))


def _iter_comparisons(nodes: Sequence[ast.AST]) -> Iterator[tuple[ast.expr, ast.cmpop, ast.expr]]:
    for node in nodes:
        if isinstance(node, ast.Compare):
            for (left, right), operator in zip(pairwise([node.left, *node.comparators]), node.ops, strict=True):
                if isinstance(operator, ast.Eq | ast.NotEq | ast.In | ast.NotIn):
                    yield left, operator, right


def _may_lead_to(node: ast.expr, keys: Keys) -> bool:
    """Return whether an expression such as ``steps[name].output`` can select these keys. A variable can be any."""
    match node:
        case ast.Attribute(value=owner, attr=key) | ast.Subscript(value=owner, slice=ast.Constant(str(key))):
            return keys[-1:] == (key,) and (isinstance(owner, ast.Name) or _may_lead_to(owner, keys[:-1]))
        case ast.Subscript(value=owner):
            return isinstance(owner, ast.Name) or _may_lead_to(owner, keys[:-1])
    return False


def _list_texts(node: ast.expr, nodes: Sequence[ast.AST]) -> list[str]:
    """Return a constant text, those of a list, or those through which a variable loops."""
    match node:
        case ast.Constant(str(text)):
            return [text]
        case ast.List(items) | ast.Tuple(items):
            return [text for item in items for text in _list_texts(item, ())]
        case ast.Name(name):
            loops = [loop for loop in nodes if isinstance(loop, ast.comprehension) and ast.unparse(loop.target) == name]
            return [text for loop in loops for text in _list_texts(loop.iter, ())]
    return []
