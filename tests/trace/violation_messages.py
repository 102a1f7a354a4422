"""Extracts the violation messages of the simulator's checkers from their source code, with a number in place of each value."""

from __future__ import annotations

import ast
import itertools
from collections.abc import Iterator
from pathlib import Path

import jepsen_like.checker
import raftkafka.simulation

VALUE = "7"
RAISED = {"Breach": "", "Anomaly": " (operations 1, 2)"}
"""The classes that take a violation message, and the suffix that a run appends to the message of each."""


def violation_messages() -> set[str]:
    """Returns all violation messages whose text is in the source code."""
    found: set[str] = set()
    for package in (raftkafka.simulation, jepsen_like.checker):
        for path in Path(str(package.__file__)).parent.rglob("*.py"):
            for function in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
                if isinstance(function, ast.FunctionDef):
                    found.update(_messages_in(function))
    return found


def _messages_in(function: ast.FunctionDef) -> Iterator[str]:
    for call in ast.walk(function):
        if isinstance(call, ast.Call) and isinstance(call.func, ast.Name) and call.func.id in RAISED:
            text = call.args[0] if call.args else next(each.value for each in call.keywords if each.arg == "text")
            yield from (f"{message}{RAISED[call.func.id]}" for message in _texts(text, function) if any(map(str.isalpha, message)))


def _texts(expression: ast.expr, function: ast.FunctionDef) -> list[str]:
    """Returns the possible values of a string expression, with `VALUE` for the parts that are known only at run time."""
    match expression:
        case ast.Constant(value=str(text)):
            return [text]
        case ast.JoinedStr(values=parts):
            return ["".join(each) for each in itertools.product(*(_texts(part, function) for part in parts))]
        case ast.FormattedValue(value=value):
            return _texts(value, function)
        case ast.IfExp(body=body, orelse=other):
            return [*_texts(body, function), *_texts(other, function)]
        case ast.Name(id=name):
            given = [node.value for node in ast.walk(function) if isinstance(node, ast.Assign) and _names(node) == [name]]
            return [text for each in given for text in _texts(each, function)] or [VALUE]
    return [VALUE]


def _names(assignment: ast.Assign) -> list[str]:
    return [target.id for target in assignment.targets if isinstance(target, ast.Name)]
