"""Tell whether some values make the text below a key ``resources`` print a mapping without any quantity.

Each branch of the text is followed, together with what its conditions prove: inside ``if .Values.a``, that value
is not empty. A key without any text is null, which is not an empty block.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from typing import NamedTuple

from lab.manifest.templates.actions import (
    ACTION,
    ELSE,
    OPENING,
    Expression,
    get_keyword,
    is_silent,
    parse_expression,
)

_STRING = re.compile(r'"[^"]*"')
_COMMENT = re.compile(r"(?:^|\s)#.*")
_NO_QUANTITY = re.compile(r"(?:[{},]|[\"']?(?:requests|limits)[\"']?:(?:null|~)?)*")
"""Matches text after its whitespace is removed."""
_VALUE = re.compile(r"(?:\$\w*)?(?:\.\w+)+|\$\w+|(?<=\s)\.(?=\s|$)")
_ASSIGNMENT = re.compile(r"(\$\w*(?:\s*,\s*\$\w*)?)\s*:?=")
_TESTS = ("not", "eq", "ne", "lt", "le", "ge", "empty", "hasKey", "kindIs", "typeIs")
"""These functions can be true for an empty value."""

_Facts = frozenset[str]
"""The values and expressions that are known to be true, and so not empty."""


class _Output(IntEnum):
    """What some text prints. Several parts together print the highest of their outputs."""

    NOTHING = 0
    EMPTY = 1
    QUANTITY = 2


class _Printing(NamedTuple):
    action: str


@dataclass
class _Branch:
    condition: str
    then: list[_Part] = field(default_factory=list)
    otherwise: list[_Part] = field(default_factory=list)


_Part = _Output | _Printing | _Branch


def may_render_empty(block: Sequence[str], scopes: Sequence[str]) -> bool:
    """Return whether the lines of a key's value may print an empty block, inside the conditions around the key."""
    cases = {_Facts()}
    for scope in scopes:
        cases = {case for facts in cases for case in _enter(scope, facts)}
    parts = _parse(block)
    return any(_Output.EMPTY in _evaluate(parts, facts) for facts in cases)


def find_values(action: str) -> set[str]:
    """Return the values and variables that an action uses."""
    return set(_VALUE.findall(f" {_STRING.sub('', action)} "))


def _parse(block: Sequence[str]) -> list[_Part]:
    """Return the parts of a block. It ends with the condition that has its key."""
    parts: list[_Part] = []
    current = parts
    opened: list[tuple[_Branch, list[_Part]]] = []
    for token in _list_tokens(block):
        if not isinstance(token, str):
            current.append(token)
            continue
        keyword = get_keyword(token)
        if keyword in OPENING:
            branch = _Branch(token)
            current.append(branch)
            opened.append((branch, current))
            current = branch.then
        elif keyword in ("else", "end") and not opened:
            break
        elif keyword == "end":
            _, current = opened.pop()
        elif keyword == "else":
            branch, outer = opened[-1]
            current = branch.otherwise
            if condition := token.removeprefix("else").strip():
                chained = _Branch(condition)
                current.append(chained)
                opened[-1] = (chained, outer)
                current = chained.then
    return parts


def _list_tokens(block: Sequence[str]) -> Iterator[str | _Output | _Printing]:
    """Yield the silent actions as text, and what is printed outside of comments."""
    for line in block:
        is_comment = False
        for index, text in enumerate(ACTION.split(line)):
            is_action = index % 2 == 1
            if is_action and is_silent(text):
                yield text
            elif is_action and not is_comment:
                yield _Printing(text)
            elif not is_comment:
                yield _classify(_COMMENT.sub("", text))
                is_comment = _COMMENT.search(text) is not None


def _classify(literal: str) -> _Output:
    text = "".join(literal.split())
    if not text:
        return _Output.NOTHING
    return _Output.EMPTY if _NO_QUANTITY.fullmatch(text) else _Output.QUANTITY


def _evaluate(parts: Sequence[_Part], facts: _Facts) -> set[_Output]:
    outputs = {_Output.NOTHING}
    for part in parts:
        added = _evaluate_part(part, facts)
        outputs = {max(before, after) for before in outputs for after in added}
    return outputs


def _evaluate_part(part: _Part, facts: _Facts) -> set[_Output]:
    if isinstance(part, _Output):
        return {part}
    if isinstance(part, _Printing):
        is_guarded = not facts.isdisjoint(_normalize(part.action))
        return {_Output.QUANTITY if is_guarded else _Output.EMPTY}
    outputs: set[_Output] = set()
    for case in _enter(part.condition, facts):
        outputs |= _evaluate(part.then, case)
    if not any(case <= facts for case in _list_cases(part.condition)):
        outputs |= _evaluate(part.otherwise, facts)
    return outputs


def _enter(scope: str, facts: _Facts) -> set[_Facts]:
    """Return what is known inside a control structure, for each way in which its condition can be true."""
    if scope.startswith(ELSE):
        return {facts}
    keyword = get_keyword(scope)
    # Below a further condition, the dot may be the settings of a whole component, which an include picks from.
    known = facts - {"."}
    if keyword == "with":
        known |= {"."}
    assignment = _ASSIGNMENT.match(scope.removeprefix(keyword).strip())
    if assignment and keyword != "range":
        known |= {assignment[1]}
    return {known | case for case in _list_cases(scope)}


def _list_cases(scope: str) -> set[_Facts]:
    condition = scope.removeprefix(get_keyword(scope))
    return _infer(parse_expression(_ASSIGNMENT.sub("", condition, count=1)))


def _infer(expression: Expression) -> set[_Facts]:
    """Return the alternative facts that make an expression true. One that is not understood is a fact itself."""
    match expression:
        case str():
            return {_normalize(expression) or _Facts({expression})}
        case [only] | ["not", ["empty", only]] | ["gt", ["len", only], "0"]:
            return _infer(only)
        case ["or", *operands] if operands:
            return {case for operand in operands for case in _infer(operand)}
        case ["and", *operands]:
            cases = {_Facts()}
            for operand in operands:
                cases = {case | added for case in cases for added in _infer(operand)}
            return cases
        case list() if any(word in _TESTS for word in expression):
            return {_Facts({_format(expression)})}
    text = _format(expression)
    return {_normalize(text) | {text}}


def _format(expression: Expression) -> str:
    if isinstance(expression, str):
        return expression
    return f"( {' '.join(map(_format, expression))} )"


def _normalize(action: str) -> _Facts:
    """Return the values of an action, with the same name for ``$.Values`` and ``.Values``."""
    return _Facts(value.replace("$.", ".") for value in find_values(action))
