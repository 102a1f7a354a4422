"""The reference of `raftkafka.testing`, from its signatures and docstrings. The docstrings are Markdown already."""

from __future__ import annotations

import ast
import inspect
import re
from collections.abc import Callable, Iterator
from typing import Any

import raftkafka.testing
from raftkafka.testing import AsyncCluster, Cluster, plugin
from scripts.references.markdown import block, code, document, notice, table

LINE_LENGTH = 88
_SECTION_COMMENT = re.compile(r" +# --- (.+)")
_PAGE_PATH = re.compile(r"docs/([\w/-]+\.md)")

INTRODUCTION = """\
This page lists the classes of `raftkafka.testing` and its pytest fixtures. [Kafka inside your tests](../testing/testing.md) shows how to
use them. Names from earlier releases [still work as aliases](compatibility.md#python)."""


def page() -> str:
    blocks = ["# Python test API", notice("the docstrings in raftkafka/testing/"), INTRODUCTION]
    exported = {getattr(raftkafka.testing, name) for name in raftkafka.testing.__all__}
    for cls in [Cluster, *sorted(exported - {Cluster}, key=lambda cls: cls.__name__)]:
        blocks += _class(cls)
    blocks += ["## pytest fixtures", "pytest finds these fixtures wherever raftkafka is installed.", _fixtures()]
    blocks += _class(plugin.Kafka)
    return document(blocks)


def _class(cls: type) -> Iterator[str]:
    yield f"## {code(cls.__name__)}"
    if cls is Cluster:  # Users construct no other class.
        yield block(_signature("Cluster", Cluster.__init__).removesuffix(" -> None"), "python")
    yield _docstring(cls)
    if cls is AsyncCluster:  # Its methods are those of Cluster.
        return
    lines, first_line = inspect.getsourcelines(cls)
    headings = {number: found[1] for number, line in enumerate(lines, first_line) if (found := _SECTION_COMMENT.match(line))}
    current_heading = None
    for name, member in vars(cls).items():
        function = member.fget if isinstance(member, property) else member
        if name.startswith("_") or not inspect.isfunction(function) or _is_alias(name, function):
            continue
        headings_above = [heading for number, heading in headings.items() if number < function.__code__.co_firstlineno]
        if headings_above and headings_above[-1] != current_heading:
            current_heading = headings_above[-1]
            yield f"### {current_heading.capitalize()}"
        yield f"{'####' if headings else '###'} {code(f'{cls.__name__}.{name}')}"
        is_property = function is not member
        yield block(f"{name}: {function.__annotations__['return']}" if is_property else _signature(name, function), "python")
        yield _docstring(function)


def _is_alias(name: str, function: Callable[..., Any]) -> bool:
    return name != function.__name__ or (function.__doc__ or "").startswith("An alias of")


def _docstring(owner: Any) -> str:
    """Returns a docstring in which the path of a page is a link."""
    assert owner.__doc__, f"{owner.__qualname__} is public, so it needs a docstring"
    return _PAGE_PATH.sub(r"[\g<0>](../\1)", inspect.cleandoc(owner.__doc__))


def _signature(name: str, function: Callable[..., Any]) -> str:
    """Returns a method's signature without `self`, and with a line for each parameter if it is long."""
    signature = inspect.signature(function)
    parameters = []
    takes_only_keywords = False
    for parameter in list(signature.parameters.values())[1:]:
        if parameter.kind is parameter.KEYWORD_ONLY and not takes_only_keywords:
            parameters.append("*")
        takes_only_keywords = parameter.kind in (parameter.KEYWORD_ONLY, parameter.VAR_POSITIONAL)
        star = "*" if parameter.kind is parameter.VAR_POSITIONAL else ""
        default = "" if parameter.default is parameter.empty else f" = {parameter.default!r}"
        parameters.append(f"{star}{parameter.name}: {parameter.annotation}{default}")
    one_line = f"{name}({', '.join(parameters)}) -> {signature.return_annotation}"
    if len(one_line) <= LINE_LENGTH:
        return one_line
    return "\n".join([f"{name}(", *(f"    {parameter}," for parameter in parameters), f") -> {signature.return_annotation}"])


def _fixtures() -> str:
    """Returns the table of fixtures. It reads the source, because pytest has no public way to inspect a fixture."""
    rows = []
    for function in ast.parse(inspect.getsource(plugin)).body:
        if not isinstance(function, ast.FunctionDef) or function.name.startswith("_"):
            continue
        decorators = " ".join(map(ast.unparse, function.decorator_list))
        if "pytest.fixture" in decorators:
            scope = "session" if "session" in decorators else "one test"
            value_type = re.sub(r"^Iterator\[(.*)\]$", r"\1", ast.unparse(function.returns))
            rows.append((code(function.name), code(value_type), scope, " ".join(ast.get_docstring(function).split())))
    return table(("fixture", "type", "scope", "meaning"), rows)
