"""Finds the line to which a link such as `raft/election.py#become_leader` leads. Unlike a line number, a name survives most edits."""

from __future__ import annotations

import re
from pathlib import Path


def line_of_definition(path: Path, name: str) -> int | None:
    """Returns the line on which a Python file defines a function, a method or a class, or None unless it defines the name exactly once."""
    definition = re.compile(rf" *(async def|def|class) {re.escape(name)}\b")
    lines = path.read_text(encoding="utf-8").splitlines()
    numbers = [number for number, line in enumerate(lines, start=1) if definition.match(line)]
    return numbers[0] if len(numbers) == 1 else None
