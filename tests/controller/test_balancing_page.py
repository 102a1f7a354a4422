"""Checks the example in docs/internals/balancer.md against the planner."""

from __future__ import annotations

from tests.controller.balance_example import PAGE, example, page_with


def test_worked_example_matches_the_planner() -> None:
    assert PAGE.read_text() == page_with(example()), "Run: make references"
