"""The table of supported APIs in the docs is up to date."""

from __future__ import annotations

from pathlib import Path

from raftkafka.broker.handlers.support_table import support_rows, support_table

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "protocol.md"


def test_the_page_shows_the_generated_support_table() -> None:
    assert support_table() in PAGE.read_text(), f"{PAGE} is out of date. Run: make references"


def test_every_missing_part_is_named_in_the_table() -> None:
    missing = {row.name: row.missing for row in support_rows()}
    assert "metadata log" in missing["Fetch"]
    assert missing["ListGroups"] == ""
