"""The tables on the search's page come from the code. `make references` rewrites them."""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

from raftkafka.faults.kinds import RELEASE_EVENTS
from raftkafka.simulation.search.exclusions import describe_exclusions

PAGE = Path(__file__).parents[2] / "docs" / "internals" / "search.md"
TABLES = {
    "| event | meaning |": [(f"`{name}`", f"{meaning[0].upper()}{meaning[1:]}.") for name, meaning in RELEASE_EVENTS.items()],
    "| avoided | reason |": describe_exclusions(),
}


def table(heading: str, rows: Iterable[tuple[str, str]]) -> str:
    return "".join(f"{line}\n" for line in (heading, "| --- | --- |", *(f"| {left} | {right} |" for left, right in rows)))


def updated(page: str) -> str:
    for heading, rows in TABLES.items():
        (old_table,) = re.findall(rf"{re.escape(heading)}\n(?:\|.*\n)*", page)
        page = page.replace(old_table, table(heading, rows))
    return page


def test_page_lists_the_release_events_and_the_exclusions() -> None:
    page = PAGE.read_text(encoding="utf-8")
    assert page == updated(page), "Run: make references"


if __name__ == "__main__":
    PAGE.write_text(updated(PAGE.read_text(encoding="utf-8")), encoding="utf-8")
