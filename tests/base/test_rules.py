"""Tests the safety rules that can be disabled: their names, their descriptions, and the config that disables them on a node."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from click.testing import CliRunner

from raftkafka.base.rule_texts import RULE_TEXTS
from raftkafka.base.rules import BROKEN_RULES_KEY, Rule, UnknownRule, names_of, rule_named, rules_named
from raftkafka.broker.config.loader import ConfigError, config_from_properties
from raftkafka.cli.rules import rules, rules_document
from raftkafka.simulation.cluster import SimCluster

ROOT = Path(__file__).parents[2]
LONGEST_TEXT = 150


def test_rule_names_are_kebab_case_and_resolve_to_their_rules() -> None:
    for rule in Rule:
        assert re.fullmatch(r"[a-z]+(-[a-z]+)+", rule.value)
        assert rule_named(rule.value) is rule


def test_every_rule_has_a_description_in_enum_order() -> None:
    assert list(RULE_TEXTS) == list(Rule)
    for rule, text in RULE_TEXTS.items():
        for sentence in (text.sentence, text.hazard):
            assert sentence.endswith("."), rule
            assert len(sentence) < LONGEST_TEXT, rule


def test_every_rule_is_used_by_the_code() -> None:
    code = "".join(path.read_text() for path in (ROOT / "raftkafka").rglob("*.py") if path.parent.name not in ("base", "cli"))
    assert [rule.name for rule in Rule if f"Rule.{rule.name}" not in code] == []


def test_unknown_rule_is_rejected_with_a_suggestion() -> None:
    with pytest.raises(UnknownRule, match="Did you mean truncate-by-epoch"):
        rule_named("truncate-by-epochs")


def test_list_of_rule_names_round_trips() -> None:
    both = rules_named(" truncate-by-epoch, vote-once-per-epoch ")
    assert both == {Rule.TRUNCATE_BY_EPOCH, Rule.VOTE_ONCE_PER_EPOCH}
    assert rules_named(names_of(both)) == both


def test_config_disables_rules_with_a_notice() -> None:
    config = SimCluster(seed=1, node_count=1, overrides={BROKEN_RULES_KEY: "truncate-by-epoch"}).configs[1]
    assert config.disabled_rules == {Rule.TRUNCATE_BY_EPOCH}
    assert any("truncate-by-epoch" in notice for notice in config.notices)
    assert not any("accepted but ignored" in notice and BROKEN_RULES_KEY in notice for notice in config.notices)


def test_config_rejects_an_unknown_rule() -> None:
    static = SimCluster(seed=1, node_count=1).configs[1].static
    with pytest.raises(ConfigError, match="truncate-by-epoch"):
        config_from_properties({**static, BROKEN_RULES_KEY: "truncate-by-epochs"})


def test_rules_page_is_up_to_date() -> None:
    assert (ROOT / "docs" / "learn" / "rules.md").read_text() == rules_document(), "Run: make references"


def test_rules_command_lists_rules_shows_one_and_rejects_unknown_names() -> None:
    runner = CliRunner()
    listed = runner.invoke(rules)
    assert listed.exit_code == 0
    assert all(rule.value in listed.output for rule in Rule)
    shown = runner.invoke(rules, ["truncate-by-epoch"])
    assert "KIP-101" in shown.output
    rejected = runner.invoke(rules, ["truncate-by-epochs"])
    assert (rejected.exit_code, "truncate-by-epoch" in rejected.output) == (2, True)
