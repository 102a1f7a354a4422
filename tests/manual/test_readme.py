"""Tests the output that the README shows. It is taken from the tutorials, whose commands tests/tutorials runs."""

from __future__ import annotations

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]


def lines_without_numbers(text: str) -> set[str]:
    """Returns the lines of a text without their ids, times and counts, which differ between runs."""
    return {" ".join(re.sub(r"\d[\d,.]*", "0", line).split()) for line in text.splitlines()}


def test_every_line_of_output_is_also_in_a_tutorial() -> None:
    outputs = re.findall(r"(?s)```text\n(.*?)```", (ROOT / "README.md").read_text(encoding="utf-8"))
    tutorials = "\n".join(page.read_text(encoding="utf-8") for page in (ROOT / "docs" / "tutorials").glob("*.md"))
    assert outputs
    assert lines_without_numbers("".join(outputs)) - lines_without_numbers(tutorials) == set()
