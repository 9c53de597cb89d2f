"""Tell a claim that counts the OOM kills of a container from one that asks only whether there was any."""

import ast
from collections.abc import Sequence

OOM_KILLS = "oom_kills"
_TESTS_FOR_ANY = {
    *(f"n {test}" for test in ("== 0", "!= 0", "> 0", "<= 0", ">= 1", "< 1")),
    *(f"{test} n" for test in ("0 ==", "0 !=", "0 <", "0 >=", "1 <=", "1 >")),
}
_PLACEHOLDER = ast.Name("n")


def counts_kills(expressions: Sequence[ast.expr]) -> bool:
    """Return whether any use of ``oom_kills`` can tell one kill from two.

    ``oom_kills >= 2`` and ``a.oom_kills > b.oom_kills`` can, but ``oom_kills > 0`` and ``not oom_kills`` cannot.
    """
    return any(_counts(expression, asks_for_any=True) for expression in expressions)


def _counts(node: ast.AST, *, asks_for_any: bool) -> bool:
    """``asks_for_any`` says whether it matters only if the value of the node is zero."""
    match node:
        case ast.Attribute(attr=name) | ast.Subscript(slice=ast.Constant(value=name)) if name == OOM_KILLS:
            return not asks_for_any
        case ast.Compare(left=left, comparators=[right]):
            first, second = (side if isinstance(side, ast.Constant) else _PLACEHOLDER for side in (left, right))
            asks_for_any = ast.unparse(ast.Compare(first, node.ops, [second])) in _TESTS_FOR_ANY
        case ast.UnaryOp(op=ast.Not()) | ast.Call(func=ast.Name(id="any" | "all")) | ast.comprehension():
            asks_for_any = True
        case ast.BoolOp() | ast.BinOp(op=ast.Add()) | ast.List() | ast.ListComp() | ast.GeneratorExp():
            pass
        case ast.Call(func=ast.Name(id="min" | "max")):
            pass
        case _:
            asks_for_any = False
    return any(_counts(child, asks_for_any=asks_for_any) for child in ast.iter_child_nodes(node))
