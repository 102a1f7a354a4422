"""Makes the mutants of a function: copies with one small change, such as another operator or a usual Python slip."""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping
from typing import Any

_COMPARISONS = ("<", "<=", ">", ">=", "==", "!=", "is", "is not")
_OPERATORS = ("+", "-", "*", "/", "//", "%", "&", "|")
_OPPOSITES = {"min": "max", "max": "min", "any": "all", "all": "any", "sorted": "list", "sum": "any"}
_VERDICTS = ("append", "duplicate", "reject")
_OF_NUMBERS = ("X + 1", "X - 1", "X or None", "X or 1", "X or -1", "X and abs(X)", "0", "1", "2", "3")
_OF_LISTS = ("X[1:]", "X[:-1]", "X[::-1]", "sorted(X)", "list(set(X))", "[each for each in X if each]", "[]")
_OF_LISTS += tuple(part for size in range(1, 6) for part in (f"X[:{size}]", f"X[-{size}:]"))
_OF_DICTS = ("list(X.values())", "dict(enumerate(X.values(), 1))", "dict(reversed(X.items()))", "{v: k for k, v in X.items()}")
_OF_DICTS += tuple(f"dict(list(X.items())[{part}])" for part in ("1:", ":-1", ":2", "-2:", ":3", "-3:", ":4", "-4:"))
_OF_DICTS += ("{k: v for k, v in X.items() if k}", "{k: v for k, v in X.items() if v}", "{k: v for k, v in X.items() if v >= 0}")
_CHANGES_IN_PLACE = {list: ("X.sort()", "X.reverse()", "X and X.pop()", "X and X.pop(0)"), dict: ("X and X.popitem()", "X.pop(0, None)")}


def mutants(source: str, name: str, example: Mapping[str, Any]) -> list[str]:
    """Returns the source of each mutant of the function `name`. The arguments of an `example` call give the types of its parameters."""
    (function,) = (node for node in ast.parse(source).body if isinstance(node, ast.FunctionDef) and node.name == name)
    body = "\n".join(map(ast.unparse, function.body[ast.get_docstring(function) is not None :]))
    kinds = {parameter: type(value) if isinstance(value, list | dict) else int for parameter, value in example.items()}
    head = f"def {name}({', '.join(example)}):"
    changed = [*_changed_bodies(body, kinds), *(f"{line}\n{body}" for line in _first_lines(kinds))]
    texts = [f"memory = {{}}\n{head}\n{_indented(each)}" for each in changed if each != body]
    original = f"def original({', '.join(example)}):\n{_indented(body)}"
    texts += [f"memory = {{}}\n{original}\n{head}\n{_indented(each)}" for each in _wrappers(list(example))]
    return list(dict.fromkeys(texts))


def _indented(text: str) -> str:
    return "".join(f"    {line}\n" for line in text.splitlines())


def _first_lines(kinds: Mapping[str, type]) -> Iterator[str]:
    """Yields statements that swap or change the arguments, or that mix them with those of earlier calls."""
    for name, kind in kinds.items():
        yield f"{name} = memory.setdefault('first', {name})"
        yield from (change.replace("X", name) for change in _CHANGES_IN_PLACE.get(kind, ()))
        if kind is int:
            yield f"{name} = memory['highest'] = max(memory.get('highest', -1), {name})"
        else:
            yield f"{name} = memory['all'] = " + (
                f"memory.get('all', [])[-9:] + {name}" if kind is list else f"memory.get('all', {{}}) | {name}"
            )
        for other in kinds:
            if other != name and kinds[other] is kind:
                yield f"{name}, {other} = {other}, {name}" if name < other else f"{name} += {other}"


def _wrappers(parameters: list[str]) -> Iterator[str]:
    """Yields bodies that call the original function, and remember its answers or test the truth of a value."""
    call = f"original({', '.join(parameters)})"
    yield f"return {call} or None"
    yield f"memory['last'] = {call} or memory.get('last')\nreturn memory['last']"
    yield f"answer = {call}\nmemory['last'] = max(answer, memory.get('last', answer))\nreturn memory['last']"
    for name in parameters:
        yield f"return memory.setdefault(repr([{', '.join(each for each in parameters if each != name)}]), {call})"
        yield from (f"return {call} if {name} else {default}" for default in ("None", "False", "True", "0", "'reject'", "'append'"))


def _changed_bodies(body: str, kinds: Mapping[str, type]) -> Iterator[str]:
    lines = body.splitlines(keepends=True)

    def place(line: int, column: int) -> int:
        return sum(map(len, lines[: line - 1])) + column

    for node in ast.walk(ast.parse(body)):
        if isinstance(node, ast.expr | ast.stmt):
            assert node.end_lineno is not None and node.end_col_offset is not None
            before, after = body[: place(node.lineno, node.col_offset)], body[place(node.end_lineno, node.end_col_offset) :]
            if isinstance(node, ast.expr):
                yield from (f"{before}({each}){after}" for each in _expressions(node, kinds))
            else:
                yield f"{before}pass{after}"
            if isinstance(node, ast.For | ast.While):
                yield f"{body.removesuffix(after)}\n{' ' * node.body[0].col_offset}break{after}"
        for test in [node.test] if isinstance(node, ast.If | ast.IfExp | ast.While) else getattr(node, "ifs", []):
            before, after = body[: place(test.lineno, test.col_offset)], body[place(test.end_lineno, test.end_col_offset) :]
            yield from (f"{before}{each}{after}" for each in ("True", "False", f"not ({ast.unparse(test)})"))


def _expressions(node: ast.expr, kinds: Mapping[str, type]) -> Iterator[str]:
    """Yields what a student might write instead of an expression."""

    def text(part: ast.AST) -> str:
        return f"({ast.unparse(part)})"

    match node:
        case ast.Name(name, ast.Load()) if name in _OPPOSITES:
            yield _OPPOSITES[name]
        case ast.Name(name, ast.Load()) if name in kinds:
            yield from (other for other in kinds if other != name and kinds[other] is kinds[name])
            yield from (each.replace("X", name) for each in {int: _OF_NUMBERS, list: _OF_LISTS, dict: _OF_DICTS}[kinds[name]])
        case ast.Name(name, ast.Load()) if name not in ("len", "enumerate", "range", "set"):
            yield from (f"{name} + 1", f"{name} - 1", f"{name} or None", *(other for other in kinds if kinds[other] is int))
        case ast.Constant(bool(value)):
            yield from (str(not value), "None")
        case ast.Constant(int(value)):
            yield from (str(value + 1), str(value - 1), "0", "None")
        case ast.Constant(None):
            yield from ("0", "-1", "False")
        case ast.Constant(str()):
            yield from map(repr, _VERDICTS)
        case ast.Attribute(value, "base_sequence" | "last_sequence"):
            yield from (f"{text(value)}.{end}_sequence{step}" for end in ("base", "last") for step in ("", " + 1", " - 1"))
        case ast.UnaryOp(operand=operand):
            yield text(operand)
        case ast.BinOp(left, _, right):
            yield from (text(left), text(right), ast.unparse(ast.BinOp(right, node.op, left)))
            yield from (f"{text(left)} {each} {text(right)}" for each in _OPERATORS)
        case ast.BoolOp(operator, values):
            yield (" or " if isinstance(operator, ast.And) else " and ").join(map(text, values))
            yield " + ".join(map(text, values))
            yield ast.unparse(ast.BoolOp(operator, values[::-1]))
            yield from (ast.unparse(ast.BoolOp(operator, [each for each in values if each is not dropped])) for dropped in values)
        case ast.Compare(left, [operator], [right]):
            yield from ("True", "False", text(left), f"not {text(left)}", f"not {text(node)}")
            yield from (f"{text(node)} {joiner} {text(side)}" for joiner in ("and bool", "or not") for side in (left, right))
            if not isinstance(operator, ast.In | ast.NotIn):
                yield from (f"{text(left)} {each} {text(right)}" for each in _COMPARISONS)
            else:
                negation = "not " * isinstance(operator, ast.NotIn)
                yield f"{negation}any({text(left)} is each for each in {text(right)})"
                yield f"{negation}({text(left)} in {text(right)} or not {text(left)})"
            if isinstance(left, ast.Tuple) and isinstance(right, ast.Tuple):
                parts = [ast.unparse(ast.Compare(one, [operator], [other])) for one, other in zip(left.elts, right.elts, strict=True)]
                yield from (*parts, " and ".join(parts), " or ".join(parts))
        case ast.Tuple(elements, ast.Load()):
            yield from (f"{text(each)}," for each in elements)
            yield ", ".join(map(text, elements[::-1]))
        case ast.Call(ast.Attribute(value, "get"), [key]):
            yield from (f"{text(value)}[{text(key)}]", *(f"{text(value)}.get({text(key)}, {each})" for each in ("0", "-1", "1")))
        case ast.Call(function, arguments, keywords):
            yield from (*map(text, arguments), f"{text(node)} + 1", f"{text(node)} - 1", ast.unparse(ast.Call(function, arguments, [])))
            yield " or ".join(map(text, arguments)) or "None"
            if ast.unparse(function) in ("min", "max") and len(arguments) == 1:
                yield from (f"[*{text(arguments[0])}][{index}] if {text(arguments[0])} else {text(node)}" for index in (0, -1))
                yield ast.unparse(ast.Call(function, [ast.parse(f"filter(None, {text(arguments[0])})", mode="eval").body], keywords))
