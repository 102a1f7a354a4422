"""Each stored counter-example violates its invariant only when its safety rule is disabled, and a search can find one for every rule."""

from __future__ import annotations

import os

import pytest

from raftkafka.base.rule_texts import RULE_TEXTS
from raftkafka.base.rules import Rule
from raftkafka.simulation.profiles import SEARCH
from tests.simulation.counterexample import (
    PROFILE_OF,
    PROFILES,
    SEEDS,
    Counterexample,
    failure_with,
    failure_without,
    find,
    path_of,
    read,
    search,
    stored,
)

STORED = stored()
SEARCH_SEEDS = 550
"""About 15 CPU minutes of the general search."""


@pytest.mark.slow
@pytest.mark.parametrize("example", STORED, ids=lambda example: example.rule.value)
@pytest.mark.long
def test_counterexample_fails_only_with_its_rule_disabled(example: Counterexample) -> None:
    failure = failure_without(example.rule, example.case, example.seed)
    assert failure is not None
    assert failure.invariant == example.invariant
    assert failure_with(example.case, example.seed) is None


def test_every_rule_has_a_counterexample() -> None:
    assert [rule.value for rule in Rule if not path_of(rule).exists()] == []


def test_every_stored_file_belongs_to_a_rule() -> None:
    names = {path_of(rule).name for rule in Rule}
    assert [path.name for path in path_of(Rule.PRE_VOTE).parent.glob("*") if path.name not in names] == []


@pytest.mark.parametrize("example", STORED, ids=lambda example: example.rule.value)
def test_counterexample_file_round_trips(example: Counterexample) -> None:
    assert str(example) == path_of(example.rule).read_text(encoding="utf-8")
    assert read(example.rule) == example
    assert example.script.broken_rules == (example.rule.value,)


@pytest.mark.parametrize("example", STORED, ids=lambda example: example.rule.value)
def test_counterexample_has_its_own_explanation(example: Counterexample) -> None:
    assert example.explanation != RULE_TEXTS[example.rule].hazard
    assert len(example.explanation.split()) > 30


@pytest.mark.skipif("SOAK" not in os.environ, reason="only `make soak` runs this search")
@pytest.mark.parametrize("rule", [rule for rule in Rule if PROFILE_OF[rule] != SEARCH], ids=lambda rule: rule.value)
def test_disabled_rule_is_detected_within_two_hundred_seeds(rule: Rule) -> None:
    assert find(rule, SEEDS) is not None


@pytest.mark.skipif("SOAK" not in os.environ, reason="only `make soak` runs this search")
@pytest.mark.parametrize("rule", [*PROFILES[SEARCH], Rule.FAIL_ACKS_ON_LOG_RESTART], ids=lambda rule: rule.value)
def test_disabled_rule_is_detected_by_the_general_search(rule: Rule) -> None:
    failures = search(rule, range(SEARCH_SEEDS), profile_name=SEARCH)
    assert any(failure_with(case, seed) is None for seed, case, _ in failures)
