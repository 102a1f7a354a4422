"""Checks the example in docs/operate/balancing.md against the planner, and that the docs list the configs that only raftkafka has."""

from __future__ import annotations

from raftkafka.metadata.own_config_table import OWN_ROWS
from tests.controller.balance_example import PAGE, example, page_with


def test_worked_example_matches_the_planner() -> None:
    assert PAGE.read_text() == page_with(example()), "write it with `python -m tests.controller.balance_example`"


def test_documented_configs_and_defaults_match_the_code() -> None:
    pages = "".join((PAGE.parents[1] / "reference" / name).read_text() for name in ("configuration.md", "metrics.md"))
    for name, default, *_ in OWN_ROWS:
        assert f"| `{name}` | {default or ''} | " in pages
