"""ARCHITECTURE.md promises that each package with several modules says where to start reading it."""

from __future__ import annotations

import ast
import re
from collections.abc import Collection
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
SOURCE_FOLDERS = ("raftkafka", "cluster", "jepsen_like")
START_OF_ORDER = re.compile(r"(?:^|(?<=[.:] ))(?:Read|Start with)\b", re.MULTILINE)


def modules_of(package: Path) -> list[str]:
    """Returns the names of a package's modules and subpackages."""
    modules = [path.stem for path in package.glob("*.py") if not path.stem.startswith("__")]
    subpackages = [path.parent.name for path in package.glob("*/__init__.py")]
    return modules + subpackages


def has_reading_order(docstring: str, modules: Collection[str]) -> bool:
    """Returns whether a sentence begins with "Read" or "Start with", and one of the modules is named after that."""
    start = START_OF_ORDER.search(docstring)
    if start is None:
        return False
    # A name is in backticks, or begins an indented line. It may be a path, as in `group.modern` or `handlers/`.
    names = re.findall(r"(?:`|^ +)([\w./]+)", docstring[start.end() :], re.MULTILINE)
    parts = {part for name in names for part in re.split(r"[./]", name)}
    return not parts.isdisjoint(modules)


def test_every_package_with_several_modules_says_where_to_start_reading() -> None:
    lacking = []
    for folder in SOURCE_FOLDERS:
        for init_file in sorted((ROOT / folder).rglob("__init__.py")):
            modules = modules_of(init_file.parent)
            docstring = ast.get_docstring(ast.parse(init_file.read_text(encoding="utf-8"))) or ""
            if len(modules) > 1 and not has_reading_order(docstring, modules):
                lacking.append(str(init_file.relative_to(ROOT)))
    assert lacking == [], 'add a sentence such as "Start with `first_module`." or "Read in this order: ..." to these docstrings'


@pytest.mark.parametrize(
    ("docstring", "expected"),
    [
        ("Stores logs. Start with `segment`.", True),
        ("Stores logs.\n\nRead in this order:\n\n    segment.py   one file", True),
        ("Stores logs in a `segment` and an `index`.", False),
        ("Stores logs. Start with `removed_module`.", False),
        ("Reads logs from a `segment`.", False),
    ],
)
def test_reading_order_must_name_a_module_of_the_package(docstring: str, expected: bool) -> None:
    assert has_reading_order(docstring, ["segment", "index"]) is expected
