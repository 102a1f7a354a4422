"""Finds the names of the attributes that a student's code reads during a call, from the lines that it executes."""

from __future__ import annotations

import dis
import sys
from collections import defaultdict
from collections.abc import Callable, Mapping
from types import CodeType, FrameType
from typing import Any

from raftkafka.teaching.labs.solution import MODULE


class ReadTracer:
    """Traces the calls of one run."""

    def __init__(self) -> None:
        self._names_by_line: dict[CodeType, Mapping[int | None, set[str]]] = {}
        self._read: set[str] = set()

    def run(self, action: Callable[[], object], read: set[str]) -> object:
        """Returns the result of an action, and adds the names that it reads to `read`, even if it raises an exception."""
        self._read = read
        previous = sys.gettrace()
        sys.settrace(self._on_call)
        try:
            return action()
        finally:
            sys.settrace(previous)

    def _on_call(self, frame: FrameType, event: str, argument: object) -> Any:
        if frame.f_globals.get("__name__") != MODULE:
            return None
        names = self._names_by_line.get(frame.f_code)
        if names is None:
            names = self._names_by_line[frame.f_code] = _names_by_line(frame.f_code)

        def on_line(frame: FrameType, event: str, argument: object) -> Any:
            self._read.update(names.get(frame.f_lineno, ()))
            return on_line

        return on_line


def _names_by_line(code: CodeType) -> Mapping[int | None, set[str]]:
    names: dict[int | None, set[str]] = defaultdict(set)
    for instruction in dis.get_instructions(code):
        if instruction.opname == "LOAD_ATTR" and instruction.positions is not None:
            names[instruction.positions.lineno].add(instruction.argval)
    return names
