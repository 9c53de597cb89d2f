"""Check the names in a claim against the shape of a stage's view, without a measurement."""

from __future__ import annotations

import ast
from collections.abc import Mapping
from typing import TypeGuard

from lab.claims.api_objects import ApiShape
from lab.claims.language import Claim, list_expressions
from lab.claims.reads import find_unknown_choices
from lab.stages.common.values.declarations import Choices, Each, PodNames, Shape

Variables = Mapping[str, Shape]


def find_unknown_names(claim: Claim, shape: Variables) -> list[str]:
    """Describe every name that the view cannot have."""
    errors: list[str] = []
    for expression in list_expressions(claim):
        _resolve(expression, {**shape, "minor": None, "version": None}, errors)
    errors += find_unknown_choices(claim, shape)
    return list(dict.fromkeys(errors))


def _get_key(node: ast.AST) -> str | None:
    if isinstance(node, ast.Name):
        return node.id
    if isinstance(node, ast.Attribute):
        return node.attr
    if isinstance(node, ast.Subscript) and isinstance(node.slice, ast.Constant):
        return str(node.slice.value)
    return None


def _resolve(node: ast.AST, variables: Variables, errors: list[str]) -> Shape:
    """Return the shape of an expression's value, or None if anything may be read from it."""
    if isinstance(node, ast.Name):
        if node.id not in variables:
            available = ", ".join(sorted(variables))
            errors.append(f"unknown name {node.id}; available: {available}")
        return variables.get(node.id)
    if isinstance(node, ast.Attribute | ast.Subscript):
        if isinstance(node, ast.Subscript):
            _resolve(node.slice, variables, errors)
        return _select(node, _resolve(node.value, variables, errors), errors)
    if isinstance(node, ast.ListComp | ast.GeneratorExp):
        for clause in node.generators:
            items = _resolve(clause.iter, variables, errors)
            # Iterating over a mapping gives its keys.
            item = items.item if _is_list(items) else None
            variable = str(_get_key(clause.target))
            variables = {**variables, variable: item}
            for test in clause.ifs:
                _resolve(test, variables, errors)
        _resolve(node.elt, variables, errors)
        return None
    if isinstance(node, ast.Call):
        children: list[ast.AST] = [*node.args, *node.keywords]
    else:
        children = list(ast.iter_child_nodes(node))
    for child in children:
        _resolve(child, variables, errors)
    return None


def _is_list(shape: Shape) -> TypeGuard[Each]:
    return isinstance(shape, Each) and not shape.kind


def _select(node: ast.Attribute | ast.Subscript, shape: Shape, errors: list[str]) -> Shape:
    key = _get_key(node)
    if isinstance(shape, Each):
        # Extended resources, such as example.com/gpu, depend on the node.
        if key is not None and shape.names is not None and key not in shape.names and "/" not in key:
            available = ", ".join(shape.names) or "none (an upgrade needs --path)"
            errors.append(f"unknown {shape.kind} {key}; available: {available}")
        is_slice = isinstance(node, ast.Subscript) and isinstance(node.slice, ast.Slice)
        return shape if is_slice else shape.item
    if isinstance(shape, Choices):
        if isinstance(node, ast.Attribute):
            errors.append(f"{ast.unparse(node.value)} has no {key}; write {key!r} in {ast.unparse(node.value)}")
        return None
    if shape is None or key is None or isinstance(shape, PodNames):
        return None
    if key in shape:
        return shape[key]
    available = ", ".join(sorted(shape))
    error = f"{ast.unparse(node.value)} has no {key}; available: {available}"
    if not isinstance(shape, ApiShape):
        errors.append(error)
    elif isinstance(node, ast.Attribute):
        errors.append(f"{error}. If it is a field of a newer Kubernetes, write [{key!r}]")
    return None
