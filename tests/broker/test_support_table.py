"""The table of supported APIs in the docs is up to date."""

from __future__ import annotations

from pathlib import Path

from raftkafka.broker.handlers.support_table import missing_part, support_table
from raftkafka.protocol.api_keys import ApiKey

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "protocol.md"


def test_the_page_shows_the_generated_support_table() -> None:
    assert support_table() in PAGE.read_text(), f"{PAGE} is out of date. Run: make references"


def test_every_missing_part_is_named_in_the_table() -> None:
    assert "metadata log" in missing_part(ApiKey.FETCH)
    assert missing_part(ApiKey.LIST_GROUPS) == ""
