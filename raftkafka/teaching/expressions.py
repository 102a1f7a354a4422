"""Evaluates the conditions of a lesson, and fills the values of a run into its texts.

An expression is a small subset of Python: names, public attributes, calls, integers, strings, tuples, `+`, `-`, comparisons and logic.
"""

from __future__ import annotations

import ast
import functools
import re
from collections.abc import Mapping
from types import CodeType
from typing import Any

from raftkafka.base.texts import particle
from raftkafka.teaching.lessons import LessonError

PLACEHOLDER = re.compile(r"\{([^{}/]+)\}(?:\{(\w+)/(\w+)\})?")
"""An expression in braces, optionally followed by the two forms of a Korean particle: `{leader}{이/가}`."""
CAPTURE = re.compile(r"\{(\w+)\}")
ALLOWED = (
    *(ast.Expression, ast.Name, ast.Load, ast.Attribute, ast.Call, ast.Constant, ast.Tuple, ast.Subscript),
    *(ast.BoolOp, ast.boolop, ast.UnaryOp, ast.Not, ast.USub, ast.BinOp, ast.Add, ast.Sub, ast.Compare, ast.cmpop),
)
FUNCTIONS = {"len": len, "min": min, "max": max}


def evaluate(expression: str, names: Mapping[str, Any]) -> Any:
    """Returns the value of an expression. Raises `LessonError` if it is invalid or cannot be evaluated."""
    try:
        return eval(_compiled(expression), {"__builtins__": FUNCTIONS}, names)  # noqa: S307  # `_compiled` has checked every node.
    except (NameError, AttributeError, TypeError, LookupError, ValueError) as error:
        raise LessonError(f"cannot evaluate {expression!r}: {error}") from None


def explain(expression: str, names: Mapping[str, Any]) -> str:
    """Lists the values that an expression compares, for the message about a condition that does not hold."""
    found: dict[str, str] = {}
    for node in ast.walk(ast.parse(expression, mode="eval")):
        operands = [node.left, *node.comparators] if isinstance(node, ast.Compare) else node.values if isinstance(node, ast.BoolOp) else []
        for source in (ast.unparse(operand) for operand in operands if not isinstance(operand, ast.Constant | ast.Compare | ast.Tuple)):
            try:
                found[source] = shown(evaluate(source, names))
            except LessonError:
                found[source] = "undefined"
    return "; ".join(f"{source} is {value}" for source, value in found.items())


def fill(text: str, names: Mapping[str, Any]) -> str:
    """Replaces each expression in braces with its value."""

    def replace(found: re.Match[str]) -> str:
        value = shown(evaluate(found[1].strip(), names))
        return value + (particle(value, found[2], found[3]) if found[2] else "")

    return PLACEHOLDER.sub(replace, text)


def shown(value: object) -> str:
    """Formats a value for a reader."""
    return ", ".join(map(shown, value)) if isinstance(value, tuple) else str(value)


def match_pattern(pattern: str, text: str, known: Mapping[str, Any], *, is_whole: bool = False) -> dict[str, Any] | None:
    """Returns the values that a pattern captures from a text, or None if it does not match.

    `*` matches anything. A name in braces must match its value if it is `known`, and otherwise captures one word.
    """
    names: list[str] = []
    regex = ""
    for token in re.split(r"(\{\w+\}|\*)", pattern):
        name = CAPTURE.fullmatch(token)
        if name is None:
            regex += ".*?" if token == "*" else re.escape(token)
        elif name[1] in known:
            regex += re.escape(shown(known[name[1]])) + r"\b"
        else:
            names.append(name[1])
            regex += r"([\w-]+)"
    found = re.fullmatch(regex, text) if is_whole else re.search(regex, text)
    if found is None:
        return None
    return {name: int(value) if value.isdecimal() else value for name, value in zip(names, found.groups(), strict=True)}


@functools.cache
def _compiled(expression: str) -> CodeType:
    try:
        tree = ast.parse(expression, mode="eval")
    except (SyntaxError, RecursionError, MemoryError):
        raise LessonError(f"{expression!r} is not a valid expression") from None
    for node in ast.walk(tree):
        name = node.attr if isinstance(node, ast.Attribute) else node.id if isinstance(node, ast.Name) else ""
        if not isinstance(node, ALLOWED) or name.startswith("_"):
            raise LessonError(f"{expression!r} may use only public names, calls, numbers, strings, +, -, comparisons, and, or and not")
    try:
        return compile(tree, "<lesson>", "eval")
    except RecursionError:
        raise LessonError("the expression is nested too deeply") from None
