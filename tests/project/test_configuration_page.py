"""The tables of docs/reference/configuration.md agree with the declarations. Run this module with `python -m` to update the page."""

from __future__ import annotations

import re
from pathlib import Path

from raftkafka.base.rules import BROKEN_RULES_KEY
from raftkafka.metadata.config_defs import BROKER_DEFS

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "configuration.md"
OWN_TABLE = re.compile(r"(\| key \| default \| meaning \|\n\| --- \| --- \| --- \|\n)(\|.*\n)*")
# The config loader reads this key itself, so it is not among the declarations.
BROKEN_RULES_ROW = (
    f"| `{BROKEN_RULES_KEY}` |  | The names of the safety rules that the node disables, separated by commas. "
    "The cluster can then lose records, so use it only for lessons and tests. |\n"
)


def with_own_configs(text: str) -> str:
    """Returns the page with the current table of the keys that Apache Kafka does not have."""
    rows = "".join(f"| `{each.name}` | {each.default or ''} | {each.doc} |\n" for each in BROKER_DEFS.values() if each.own)
    updated, count = OWN_TABLE.subn(lambda table: table[1] + rows + BROKEN_RULES_ROW, text)
    assert count == 1
    return updated


def test_page_lists_the_configs_that_only_raftkafka_has() -> None:
    text = PAGE.read_text(encoding="utf-8")
    assert text == with_own_configs(text), "The page is out of date. Run: make references"


def test_page_gives_a_reason_for_every_default_that_differs() -> None:
    rows = re.findall(r"(?m)^\| `([a-z.]+)` \| `?([^|`]+)`? \| `?([^|`]+)`? \| [A-Z[][^|]+ \|$", PAGE.read_text(encoding="utf-8"))
    assert rows == [(each.name, each.kafka_default, each.default) for each in BROKER_DEFS.values() if each.kafka_default and not each.own]


if __name__ == "__main__":
    PAGE.write_text(with_own_configs(PAGE.read_text(encoding="utf-8")), encoding="utf-8")
