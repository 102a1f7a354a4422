"""Every difference from Apache Kafka in the reference page has a reason and names a test that exists."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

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
        if not exists(test.strip("`")):
            yield f"{test}: there is no such test"


def exists(test: str) -> bool:
    """Returns whether a pytest node id names a test function or method."""
    path, *names = test.split("::")
    if not names or not names[-1].startswith("test_") or not (ROOT / path).is_file():
        return False
    source = (ROOT / path).read_text(encoding="utf-8")
    return all(re.search(rf"(?m)^{'    ' * depth}(class|def|async def) {name}\b", source) for depth, name in enumerate(names))


def test_every_row_has_a_reason_and_names_a_test_that_exists() -> None:
    assert rows()
    assert [error for row in rows() for error in errors_in(row)] == []


@pytest.mark.parametrize(
    "test",
    [
        "",
        "none yet",
        "`tests/project/test_differences.py`",
        "`tests/project/test_differences.py::rows`",
        "`tests/project/test_differences.py::test_every_row`",
        "`tests/project/test_missing.py::test_row_without_a_test_is_detected`",
    ],
)
def test_row_without_a_test_is_detected(test: str) -> None:
    assert list(errors_in(f"| ours | theirs | reason | {test} |"))
