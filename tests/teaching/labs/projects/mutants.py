"""Makes the mutants of a design: copies that lack one statement, check or bound.

A mutant's name is its function and the changed text, so it stays the same when other lines move.
"""

from __future__ import annotations

import ast
from collections import Counter
from collections.abc import Iterator

_SHIFTED = {ast.Lt: ast.LtE, ast.LtE: ast.Lt, ast.Gt: ast.GtE, ast.GtE: ast.Gt}
_WEAKENED = {ast.Eq: (ast.LtE,), ast.NotEq: (ast.Lt, ast.Gt)}
_ORDERED_WORDS = ("term", "epoch", "offset", "len(")
"""An equality of values with one of these words can be mistaken for an inequality. Ids and roles have no order."""
_DISPATCHED = ("name", "message.type", "message.sender", "request.type")
"""Without a branch on one of these, a node handles a message as another type and raises an exception at once."""

Change = tuple[ast.stmt | ast.expr, str, str]
"""A node, the code that replaces it, and a description."""


def mutants(source: str) -> dict[str, str]:
    """Returns the source of each mutant by its name. The second of two equal changes in a function has "#2" after its name, and so on."""
    classes = [node for node in ast.parse(source).body if isinstance(node, ast.ClassDef)]
    found: dict[str, str] = {}
    counts: Counter[str] = Counter()
    for owner in classes:
        for function in owner.body:
            if not isinstance(function, ast.FunctionDef) or function.name == "__init__":
                continue
            place = function.name if len(classes) == 1 else f"{owner.name}.{function.name}"
            for node, code, description in sorted(_changes(function), key=lambda change: (change[0].lineno, change[0].col_offset)):
                name = f"{place}: {description}"
                counts[name] += 1
                found[name if counts[name] == 1 else f"{name} #{counts[name]}"] = _replaced(source, node, code)
    return found


def _replaced(source: str, node: ast.stmt | ast.expr, code: str) -> str:
    lines = source.encode().splitlines(keepends=True)  # The columns of a node count bytes.
    before = b"".join(lines[: node.lineno - 1]) + lines[node.lineno - 1][: node.col_offset]
    after = lines[node.end_lineno - 1][node.end_col_offset :] + b"".join(lines[node.end_lineno :])
    return before.decode() + (f"({code})" if isinstance(node, ast.expr) else code) + after.decode()


def _changes(function: ast.FunctionDef) -> Iterator[Change]:
    for node in ast.walk(function):
        if isinstance(node, ast.stmt):
            yield from _statement_changes(node)
        elif isinstance(node, ast.expr):
            for replacement in _weaker_expressions(node):
                yield node, ast.unparse(replacement), f"{ast.unparse(node)} -> {ast.unparse(replacement)}"


def _statement_changes(node: ast.stmt) -> Iterator[Change]:
    text = ast.unparse(node)
    match node:
        case ast.Assign([ast.Attribute(ast.Name("self"), name)], ast.DictComp() | ast.Call(ast.Attribute(ast.Name("dict"), "fromkeys"))):
            # Without its first assignment, the table would lack its keys and raise an exception at once.
            yield node, f"if not getattr(self, {name!r}, None): {text}", f"only once {text}"
        case ast.Assign([target], ast.Call(ast.Name("min" | "max"), arguments)) if ast.unparse(target) in map(ast.unparse, arguments):
            pass  # Replacing the call by that argument has the same effect.
        case ast.Assign([target]) | ast.AugAssign(target) if _is_state(target):
            yield node, "pass", f"delete {text}"
        case ast.Delete():
            yield node, "pass", f"delete {text}"
        case ast.Expr(ast.Call(ast.Attribute(attr=method))) if not _is_output(method):
            yield node, "pass", f"delete {text}"
        case ast.If(ast.BoolOp() | ast.Compare(ops=[ast.IsNot() | ast.In()])):
            pass  # The operands are dropped one by one, and a missing value or key would raise an exception at once.
        case ast.If(test, [*_, ast.Return()]) if not _is_dispatch(test):
            yield test, "False", f"if {ast.unparse(test)} -> False"
        case ast.If(test, orelse=[]) if not _is_dispatch(test):
            yield test, "True", f"if {ast.unparse(test)} -> True"


def _weaker_expressions(node: ast.expr) -> Iterator[ast.expr]:
    match node:
        case ast.BoolOp(operator, values):
            for dropped in values:
                kept = [value for value in values if value is not dropped]
                if not _is_dispatch(dropped) and not isinstance(dropped, ast.List):
                    yield ast.BoolOp(operator, kept) if len(kept) > 1 else kept[0]
        case ast.Call(ast.Name("min" | "max"), [first, second]):
            yield from (first, second)
        case ast.Compare(left, [operator], right) if type(operator) in _SHIFTED:
            yield ast.Compare(left, [_SHIFTED[type(operator)]()], right)
        case ast.Compare(left, [operator], right) if type(operator) in _WEAKENED and _is_ordered(node):
            yield from (ast.Compare(left, [weaker()], right) for weaker in _WEAKENED[type(operator)])


def _is_state(target: ast.expr) -> bool:
    if isinstance(target, ast.Tuple):
        return any(map(_is_state, target.elts))
    return isinstance(target, ast.Attribute | ast.Subscript)


def _is_output(method: str) -> bool:
    """Returns whether a call sends or handles a message. Without it, a node fails at once."""
    return method == "send" or method.startswith(("respond", "reply", "on_"))


def _is_dispatch(test: ast.expr) -> bool:
    return isinstance(test, ast.Compare) and ast.unparse(test.left) in _DISPATCHED


def _is_ordered(comparison: ast.expr) -> bool:
    return any(word in ast.unparse(comparison) for word in _ORDERED_WORDS)
