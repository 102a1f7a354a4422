"""Finds the source code of the functions that a lesson links to."""

from __future__ import annotations

import contextlib
import functools
import importlib
import inspect
import re
from pathlib import Path
from types import FunctionType

import attrs

from raftkafka.teaching.lessons import Lesson, LessonError

REFERENCE = re.compile(r"(raftkafka(?:\.[a-z]\w*)+):([\w.]+)")


@attrs.frozen(kw_only=True)
class SourceLink:
    """The place of a function. `path` starts with the package name, and both line numbers are inclusive."""

    function: FunctionType
    file: Path
    path: str
    first_line: int
    last_line: int

    @property
    def name(self) -> str:
        return self.function.__qualname__


def source_links(lesson: Lesson) -> list[SourceLink]:
    """Returns the links of a lesson. A link to a function that has moved is left out, so that a refactoring never stops a lesson."""
    links = []
    for reference in lesson.code:
        with contextlib.suppress(LessonError):
            links.append(source_link(reference))
    return links


def source_link(reference: str) -> SourceLink:
    """Resolves `module:function` or `module:Class.method`. Raises `LessonError` if raftkafka has no such function."""
    found = REFERENCE.fullmatch(reference)
    try:
        function = functools.reduce(getattr, found[2].split("."), importlib.import_module(found[1])) if found else None
    except (ImportError, AttributeError):
        function = None
    if not isinstance(function, FunctionType) or not function.__module__.startswith("raftkafka."):
        raise LessonError(f"'code {reference}' names no function of this version of raftkafka, such as raftkafka.raft.status:role_name")
    function = inspect.unwrap(function)
    lines, first_line = inspect.getsourcelines(function)
    file = Path(inspect.getfile(function))
    path = f"{function.__module__.replace('.', '/')}{'/__init__' if file.stem == '__init__' else ''}.py"
    return SourceLink(function=function, file=file, path=path, first_line=first_line, last_line=first_line + len(lines) - 1)
