"""Each link in the code tour leads to the definition of the name in its text."""

from __future__ import annotations

import re
from pathlib import Path

from scripts.manual.definitions import line_of_definition

TOUR = Path(__file__).parents[2] / "docs" / "code-tour.md"
SOURCE_LINK = re.compile(r"\[`(\w+)`\]\(([\w./]+\.py)#\1\)")
RULE_CHECK = re.compile(r"\bRule\.[A-Z_]+ (not )?in ")


def test_every_source_link_leads_to_its_definition() -> None:
    text = TOUR.read_text(encoding="utf-8")
    links = SOURCE_LINK.findall(text)
    assert len(links) == text.count(".py#") > 0, "write each link as [`name`](file.py#name)"
    assert [(name, path) for name, path in links if line_of_definition(TOUR.parent / path, name) is None] == []


def test_only_a_name_with_one_definition_has_a_line(tmp_path: Path) -> None:
    path = tmp_path / "source.py"
    path.write_text("class Log:\n    def read(self): ...\n    def read_all(self): ...\ndef read(): ...\n")
    assert [line_of_definition(path, name) for name in ("Log", "read_all", "read", "write")] == [1, 3, None, None]


def test_every_branch_for_a_disabled_rule_has_the_mark_that_the_tour_promises() -> None:
    paths = (TOUR.parents[1] / "raftkafka").rglob("*.py")
    checks = [line for path in paths for line in path.read_text(encoding="utf-8").splitlines() if RULE_CHECK.search(line)]
    assert len(checks) > 10
    assert [line for line in checks if "unsafe_" not in line] == []
