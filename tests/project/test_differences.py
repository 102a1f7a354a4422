"""Every difference from Apache Kafka in the reference page has a reason and links to a test that exists."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from scripts.manual.definitions import line_of_definition

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs" / "reference" / "differences.md"
NOT_ROWS = ("| raftkafka |", "| --- |")


def rows() -> list[str]:
    return [line for line in PAGE.read_text(encoding="utf-8").splitlines() if line.startswith("|") and not line.startswith(NOT_ROWS)]


def errors_in(row: str) -> Iterator[str]:
    """Yields an error if the row has an empty cell, and for each test in its last cell that does not exist."""
    cells = [cell.strip() for cell in row.split("|")[1:-1]]
    if len(cells) != 4 or not all(cells):
        yield f"{row}: a row needs both behaviours, a reason and a test"
        return
    for test in cells[-1].split(", "):
        if not exists(test):
            yield f"{test}: there is no such test"


def exists(link: str) -> bool:
    """Returns whether a Markdown link leads to a test function or method."""
    parts = re.fullmatch(r"\[test\]\((?P<path>[^#]+)#(?P<name>test_\w+)\)", link)
    if parts is None:
        return False
    path = PAGE.parent / parts["path"]
    return path.is_file() and line_of_definition(path, parts["name"]) is not None


def test_every_row_has_a_reason_and_names_a_test_that_exists() -> None:
    assert rows()
    assert [error for row in rows() for error in errors_in(row)] == []


@pytest.mark.parametrize(
    "test",
    [
        "",
        "none yet",
        "[test](../../tests/project/test_differences.py)",
        "[test](../../tests/project/test_differences.py#rows)",
        "[test](../../tests/project/test_differences.py#test_every_row)",
        "[test](../../tests/project/test_missing.py#test_row_without_a_test_is_detected)",
    ],
)
def test_row_without_a_test_is_detected(test: str) -> None:
    assert list(errors_in(f"| ours | theirs | reason | {test} |"))
