"""Forms of dense code that ruff has no rule for.

The node scripts are exempt, because their bytes are part of the stamps.
"""

import ast
import re

import pytest

from tests.helpers.captures import ROOT
from tests.helpers.stored_files import find_files

PREDICATES = ("bool", "any", "all", "isinstance")


def has_conditional(node):
    return any(isinstance(child, ast.IfExp) for child in ast.walk(node))


def is_boolean(node):
    if isinstance(node, ast.UnaryOp):
        return isinstance(node.op, ast.Not)
    if isinstance(node, ast.Call):
        return isinstance(node.func, ast.Name) and node.func.id in PREDICATES
    return isinstance(node, ast.Compare)


def name_fault(node):
    match node:
        case ast.Assign(targets=[ast.Tuple()], value=ast.Tuple()):
            return "several assignments in one line"
        case ast.For(iter=source) | ast.comprehension(iter=source) if has_conditional(source):
            return "a condition in a loop header"
        case ast.IfExp() if any(map(has_conditional, ast.iter_child_nodes(node))):
            return "a nested conditional expression"
        case ast.BinOp(op=ast.Mult()) if is_boolean(node.left) or is_boolean(node.right):
            return "a multiplication by a boolean"
    return None


def find_faults(source):
    faults = []
    for node in ast.walk(ast.parse(source)):
        if fault := name_fault(node):
            faults.append(f"{fault}: {ast.unparse(node).splitlines()[0]}")
    return faults


@pytest.mark.parametrize(
    "source", ["a, b = 1, 2", "for a in b if c else (): pass", "a if b else c if d else e", "[a] * bool(b)"]
)
def test_each_form_is_recognized(source):
    assert len(find_faults(source)) == 1


@pytest.mark.parametrize("folder", ["lab", "benchmarks"])
def test_a_line_does_one_thing(folder):
    faults = {}
    for path in find_files(ROOT / folder, "**/*.py"):
        if found := find_faults(path.read_text()):
            faults[path.relative_to(ROOT).as_posix()] = found
    assert faults == {}


def find_vague_names(source):
    """Return the lines with a variable, parameter or field whose name says whose it is, but not what it holds."""
    if not re.search(r"\bown\b", source):
        return []
    lines = set()
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Name(id="own") | ast.arg(arg="own") | ast.Attribute(attr="own"):
                lines.add(node.lineno)
    return sorted(lines)


@pytest.mark.parametrize("source", ["own = 1", "[1 for own in a]", "def f(own): pass", "self.own = 1"])
def test_a_vague_name_is_recognized(source):
    assert find_vague_names(source) == [1]


@pytest.mark.parametrize("folder", ["lab", "benchmarks", "tests"])
def test_a_variable_is_named_after_its_content(folder):
    places = []
    for path in find_files(ROOT / folder, "**/*.py"):
        places += [f"{path.relative_to(ROOT)}:{line}" for line in find_vague_names(path.read_text())]
    assert places == []
