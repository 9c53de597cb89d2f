"""Work out what the conditions of a template prove, and whether an action prints a value that is proved not empty.

A fact is the text of an expression that is true, such as ``.Values.a``, or such a text after ``not``.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from lab.manifest.templates.actions import ACTION, ELSE, Expression, get_keyword, parse_expression, update_scopes

Facts = frozenset[str]

_STRING = re.compile(r'"[^"]*"')
_VALUE = re.compile(r"(?:\$\w*)?(?:\.\w+)+|\$\w+|(?<=\s)\.(?=\s|$)")
_ASSIGNMENT = re.compile(r"(\$\w*(?:\s*,\s*\$\w*)?)\s*:?=")
_VARIABLE = re.compile(r"\$\w+")
_ROOT = re.compile(r"\$\w*(?=\.Values\b)")
_NIL_SAFE = re.compile(r"\(([$\w.]+)\)(?=\.\w)")
_NOT = "not "
_INNERMOST_WITH = "with"
"""The fact that no other condition stands between a `with` and this place."""
_SERIALIZERS = ("toYaml", "toJson", "toPrettyJson", "mustToYaml", "mustToJson")
_FORMATTERS = ("indent", "nindent", "trim", "trimSuffix", "fromYaml", "deepCopy")
_COMBINERS = ("default", "coalesce", "or", "merge", "mergeOverwrite", "mustMerge", "mustMergeOverwrite")
"""The result of these is not empty if any argument is not."""


def find_values(action: str) -> set[str]:
    """Return the values and variables that an action uses."""
    return set(_VALUE.findall(f" {_STRING.sub('', action)} "))


def find_variables(action: str) -> set[str]:
    """Return the variables that an action uses, without their fields."""
    return set(_VARIABLE.findall(action))


def find_reassigned(lines: Iterable[str]) -> set[str]:
    """Return the variables that get another value below a condition that has tested them."""
    reassigned: set[str] = set()
    scopes: list[str] = []
    for match in ACTION.finditer("\n".join(lines)):
        if assignment := _ASSIGNMENT.match(match[1]):
            tested = find_variables(" ".join(scopes))
            reassigned |= find_variables(assignment[1]) & tested
        update_scopes(scopes, match[0])
    return reassigned


def enter(scope: str, facts: Facts) -> set[Facts]:
    """Return what is known inside a scope, for each way to get there. There is none if it contradicts the facts."""
    control = scope.removeprefix(ELSE)
    keyword = get_keyword(control)
    condition = control.removeprefix(keyword).strip()
    assignment = _ASSIGNMENT.match(condition)
    is_met = not scope.startswith(ELSE)
    inferred = _infer(_parse(condition[assignment.end() :] if assignment else condition), is_true=is_met)
    cases = {(facts - {_INNERMOST_WITH}) | case for case in inferred}
    cases = set(filter(_is_consistent, cases))
    if not is_met:
        return cases
    added = {assignment[1]} if assignment and keyword != "range" else set()
    if keyword == "with":
        added |= {".", _INNERMOST_WITH}
    if keyword in ("with", "range"):
        cases = {Facts(filter(_is_independent_of_dot, case)) for case in cases}
    return {case | added for case in cases}


def is_guarded(action: str, facts: Facts) -> bool:
    """Return whether the facts prove that an action prints a value that is not empty."""
    return _is_filled(_parse(action), facts, is_serialized=False)


def _is_filled(expression: Expression, facts: Facts, *, is_serialized: bool) -> bool:
    if isinstance(expression, str):
        # A variable that is printed as it is may hold the text `{}`.
        is_text = not is_serialized and expression.startswith("$") and "." not in expression
        return expression in facts and not is_text
    if _format(expression) in facts:
        return True
    match expression:
        case [function, value] if function in _SERIALIZERS:
            return _is_filled(value, facts, is_serialized=True)
        case [function, *_, value] if function in _FORMATTERS:
            return _is_filled(value, facts, is_serialized=is_serialized)
        case ["tpl", value, _]:
            return _is_filled(value, facts, is_serialized=is_serialized)
        case [function, *values] if function in _COMBINERS:
            return any(_is_filled(value, facts, is_serialized=is_serialized) for value in values)
        case ["include" | "template", _, argument]:
            return _is_passed_filled(argument, facts)
    return False


def _is_passed_filled(argument: Expression, facts: Facts) -> bool:
    """A named template is taken to print its argument, unless that may be the settings of a whole component."""
    match argument:
        case ".":
            return _INNERMOST_WITH in facts
        case str():
            return "." in argument and argument in facts
        case ["dict", *entries]:
            pairs = zip(entries[::2], entries[1::2], strict=False)
            return any(_is_filled_entry(key, value, facts) for key, value in pairs)
    return False


def _is_filled_entry(key: Expression, value: Expression, facts: Facts) -> bool:
    if key == '"value"':
        return _is_filled(value, facts, is_serialized=True)
    return isinstance(value, str) and _is_passed_filled(value, facts)


def _infer(expression: Expression, *, is_true: bool) -> set[Facts]:
    """Return the alternative facts that make an expression true, or false."""
    match expression:
        case ["not" | "empty", operand] | ["eq", ["len", operand], "0"] | ["eq", "0", ["len", operand]]:
            return _infer(operand, is_true=not is_true)
        case ["len", operand] | ["gt" | "ne", ["len", operand], "0"] | ["lt" | "ne", "0", ["len", operand]]:
            return _infer(operand, is_true=is_true)
        case ["default", "dict" | "list" | "false", operand] | ["keys", operand]:
            return _infer(operand, is_true=is_true)
        case ["and" | "or" | "default" | "coalesce" as operator, *operands] if operands:
            options = [_infer(operand, is_true=is_true) for operand in operands]
            needs_all = (operator == "and") == is_true
            return _combine(options) if needs_all else {case for cases in options for case in cases}
    text = _format(expression)
    return {Facts({text if is_true else _NOT + text})}


def _combine(options: list[set[Facts]]) -> set[Facts]:
    combined = {Facts()}
    for cases in options:
        combined = {earlier | case for earlier in combined for case in cases}
    return combined


def _is_consistent(facts: Facts) -> bool:
    return not any(_NOT + fact in facts for fact in facts)


def _is_independent_of_dot(fact: str) -> bool:
    return all(value.startswith((".Values", "$")) for value in find_values(fact))


def _parse(text: str) -> Expression:
    """Give equal expressions one form: ``($.Values.a).b | toYaml`` becomes ``["toYaml", ".Values.a.b"]``."""
    text = _ROOT.sub("", text)
    while _NIL_SAFE.search(text):
        text = _NIL_SAFE.sub(r"\1", text)
    return _resolve_pipes(parse_expression(text.replace("|", " | ")))


def _resolve_pipes(expression: Expression) -> Expression:
    if isinstance(expression, str):
        return expression
    if "|" in expression:
        index = len(expression) - expression[::-1].index("|") - 1
        return _resolve_pipes([*expression[index + 1 :], expression[:index]])
    words = list(map(_resolve_pipes, expression))
    return words[0] if len(words) == 1 else words


def _format(expression: Expression) -> str:
    if isinstance(expression, str):
        return expression
    return f"( {' '.join(map(_format, expression))} )"
