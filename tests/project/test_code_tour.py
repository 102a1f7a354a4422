"""Each link in the code tour leads to the line that defines the name in its text.

`python -m tests.project.test_code_tour` updates the line numbers after the source has changed.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest

TOUR = Path(__file__).parents[2] / "docs" / "code-tour.md"
SOURCE_LINK = re.compile(r"\[`(\w+)`\]\(([\w./]+\.py)#L\d+\)")
RULE_CHECK = re.compile(r"\bRule\.[A-Z_]+ (not )?in ")


def with_current_lines(text: str) -> str:
    def update(link: re.Match[str]) -> str:
        name, path = link.groups()
        lines = (TOUR.parent / path).read_text(encoding="utf-8").splitlines()
        numbers = [number for number, line in enumerate(lines, 1) if re.match(rf" *(def|class) {name}\b", line)]
        assert len(numbers) == 1, f"{path} defines {name} {len(numbers)} times"
        return f"[`{name}`]({path}#L{numbers[0]})"

    return SOURCE_LINK.sub(update, text)


def test_every_source_link_leads_to_its_definition() -> None:
    text = TOUR.read_text(encoding="utf-8")
    assert len(SOURCE_LINK.findall(text)) == text.count(".py#") > 0
    assert with_current_lines(text) == text, "run: python -m tests.project.test_code_tour"


def test_a_link_to_a_missing_function_is_detected() -> None:
    with pytest.raises(AssertionError, match="defines no_such_function 0 times"):
        with_current_lines("[`no_such_function`](../raftkafka/raft/election.py#L1)")


def test_every_branch_for_a_disabled_rule_has_the_mark_that_the_tour_promises() -> None:
    paths = (TOUR.parents[1] / "raftkafka").rglob("*.py")
    checks = [line for path in paths for line in path.read_text(encoding="utf-8").splitlines() if RULE_CHECK.search(line)]
    assert len(checks) > 10
    assert [line for line in checks if "unsafe_" not in line] == []


if __name__ == "__main__":
    TOUR.write_text(with_current_lines(TOUR.read_text(encoding="utf-8")), encoding="utf-8")
