"""Tell whether some values make the text below a key ``resources`` print a mapping without any quantity.

Each branch of the text is followed, together with what its conditions prove: inside ``if .Values.a``, that value
is not empty. A key without any text is null, which is not an empty block.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from typing import NamedTuple

from lab.manifest.templates.actions import ACTION, ELSE, OPENING, get_keyword, is_silent
from lab.manifest.templates.conditions import Facts, enter, find_variables, is_guarded

_COMMENT = re.compile(r"(?:^|\s)#.*")
_NO_QUANTITY = re.compile(r"(?:[{},]|[\"']?(?:requests|limits)[\"']?:(?:null|~)?)*")
"""Matches text after its whitespace is removed."""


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


def may_render_empty(block: Sequence[str], scopes: Sequence[str], reassigned: Collection[str] = ()) -> bool:
    """Return whether the lines of a key's value may print an empty block, inside the conditions around the key.

    No condition proves anything about a ``reassigned`` variable.
    """
    cases = {Facts()}
    for scope in scopes:
        # Conditions can seem to contradict each other, because an include gives the dot another meaning.
        cases = {case for facts in cases for case in enter(scope, facts)} or enter(scope, Facts())
    parts = _parse(block, reassigned)
    return any(_Output.EMPTY in _evaluate(parts, facts) for facts in cases)


def _parse(block: Sequence[str], reassigned: Collection[str]) -> list[_Part]:
    """Return the parts of a block. It ends with the condition that has its key."""
    parts: list[_Part] = []
    current = parts
    opened: list[tuple[_Branch, list[_Part]]] = []
    for token in _list_tokens(block, reassigned):
        if not isinstance(token, str):
            current.append(token)
            continue
        keyword = get_keyword(token)
        if keyword in OPENING:
            branch = _Branch(token)
            current.append(branch)
            opened.append((branch, current))
            current = branch.then
        elif keyword == "fail":
            current.append(_Printing(token))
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


def _list_tokens(block: Sequence[str], reassigned: Collection[str]) -> Iterator[str | _Output | _Printing]:
    """Yield the silent actions as text, and what is printed outside of comments."""
    for line in block:
        is_comment = False
        for index, text in enumerate(ACTION.split(line)):
            is_action = index % 2 == 1
            if is_action and is_silent(text):
                yield text
            elif is_action and not is_comment:
                yield _Printing(text) if find_variables(text).isdisjoint(reassigned) else _Output.EMPTY
            elif not is_comment:
                yield _classify(_COMMENT.sub("", text))
                is_comment = _COMMENT.search(text) is not None


def _classify(literal: str) -> _Output:
    text = "".join(literal.split())
    if not text:
        return _Output.NOTHING
    return _Output.EMPTY if _NO_QUANTITY.fullmatch(text) else _Output.QUANTITY


def _evaluate(parts: Sequence[_Part], facts: Facts) -> set[_Output]:
    outputs = {_Output.NOTHING}
    for part in parts:
        added = _evaluate_part(part, facts)
        outputs = {max(before, after) for before in outputs for after in added}
    return outputs


def _evaluate_part(part: _Part, facts: Facts) -> set[_Output]:
    if isinstance(part, _Output):
        return {part}
    if isinstance(part, _Printing):
        if get_keyword(part.action) == "fail":
            return set()
        return {_Output.QUANTITY if is_guarded(part.action, facts) else _Output.EMPTY}
    outputs: set[_Output] = set()
    for case in enter(part.condition, facts):
        outputs |= _evaluate(part.then, case)
    for case in enter(ELSE + part.condition, facts):
        outputs |= _evaluate(part.otherwise, case)
    return outputs
