"""Tests that the released names of safety rules, profiles and options still work."""

from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner

from raftkafka.base.data_files import COUNTEREXAMPLES
from raftkafka.base.former_names import current_path
from raftkafka.base.observed import observed
from raftkafka.base.rules import BROKEN_RULES_KEY, Rule, rule_named
from raftkafka.cli.commands import commands
from raftkafka.cli.simulator.arguments import run_input
from raftkafka.simulation.cluster import SimCluster
from raftkafka.simulation.events import EventHeap
from raftkafka.simulation.profiles import load_profile
from raftkafka.simulation.trace import Trace

RELEASED_RULES = """
persist-the-vote-before-answering fsync-the-raft-log-before-answering sync-files-before-renaming-them vote-once-per-epoch
compare-logs-before-voting ask-before-opening-an-epoch refuse-votes-while-a-leader-lives resign-without-a-quorum
commit-only-own-epoch-by-counting check-the-previous-entry truncate-only-on-conflict count-the-leader-when-persisted
voter-needs-its-directory answer-after-commit catch-up-before-controlling bump-leader-epoch-on-election elect-only-from-isr
move-leaders-inside-isr keep-removed-replicas-in-elr exclude-uncleanly-restarted-from-elr refuse-stale-isr-proposals
require-broker-epoch-on-isr-expansion refuse-fenced-replicas-in-isr fence-and-move-leaders-together catch-up-before-removing-replicas
bump-leader-epoch-on-removal truncate-by-epoch check-divergence-on-fetch count-the-maximal-isr one-isr-proposal-at-a-time
expand-only-past-the-epoch-start freeze-high-watermark-under-min-isr count-every-isr-member acks-all-waits-for-the-high-watermark
answers-outlive-the-leadership fail-acks-on-log-restart serve-consumers-below-high-watermark list-latest-only-when-caught-up
never-lower-the-high-watermark deduplicate-by-producer-sequence derive-producer-state-from-the-log name-the-latest-time-of-records
record-leader-epoch-at-election sync-before-the-clean-stop-marker withdraw-the-clean-stop-marker tell-kills-from-power-cuts
check-batches-after-a-crash clean-only-below-the-high-watermark keep-tombstones-for-a-while keep-the-last-batches-of-producers
swap-cleaned-segments-atomically answer-offset-commit-when-replicated load-before-answering answer-only-within-the-session
fence-stale-generations wait-for-all-members write-acknowledgements-before-answering write-the-start-before-giving-records
count-a-release-as-a-delivery hold-partitions-until-given-back fence-stale-member-epochs lost-members-join-anew
ask-for-the-right-at-every-fetch verify-before-the-first-append decide-before-writing-markers fence-the-older-epoch
hold-consumers-at-the-last-stable-offset a-late-end-ends-nothing offsets-count-with-their-transaction
"""
RELEASED_PROFILES = """
acknowledgements balance balance-reassignment calm canary catching-up clocks compacted-transactions compaction consumer-groups course
course-voters default deposed deposed-coordinators disks duels elastic elections emptied failing-disks failovers frozen group-sessions
groups hanging-transactions idle lagging large late late-batches late-commit lesson limits log-dirs lost-voters member-sessions metadata
moves odd partitions pipelining plain power quorum reassignment recovery refused restarts retention rights share-groups single-node
slow-disks slow-links slow-loading stalls stuck-markers swarm torn-logs transaction-levels transactions two-replicas unclean wide wipes
"""


def test_every_released_rule_name_finds_a_rule_of_its_own() -> None:
    names = RELEASED_RULES.split()
    assert len({rule_named(name) for name in names}) == len(names)


@pytest.mark.slow
def test_every_released_profile_name_finds_a_profile_of_its_own() -> None:
    names = RELEASED_PROFILES.split()
    assert len({load_profile(name).name for name in names}) == len(names)
    assert load_profile("rights+mixed") == load_profile("revoked-acls+mixed")


@pytest.mark.slow
def test_every_released_counterexample_is_found_at_its_released_path() -> None:
    for name in RELEASED_RULES.split():
        given = run_input(seed=None, profile_name=None, broken="", plan_file=str(COUNTEREXAMPLES / f"{name}.txt"))
        assert given.broken_rules == (rule_named(name),)


def test_plan_and_config_accept_former_names(tmp_path: Path) -> None:
    plan = tmp_path / "old.plan"
    plan.write_text("profile odd\nbreak a-late-end-ends-nothing\n")
    given = run_input(seed=None, profile_name=None, broken="", plan_file=str(plan))
    assert (given.profile.name, given.broken_rules) == ("nonstandard-batches", (Rule.REJECT_STALE_END_TXN,))
    config = SimCluster(seed=1, node_count=1, overrides={BROKEN_RULES_KEY: "answer-after-commit"}).configs[1]
    assert config.disabled_rules == {Rule.RESPOND_AFTER_COMMIT}


def test_own_file_with_a_former_name_is_not_redirected(tmp_path: Path) -> None:
    own = tmp_path / "rights.toml"
    assert current_path(own) == own
    own.touch()
    (tmp_path / "revoked-acls.toml").touch()
    assert current_path(own) == own


def test_acting_is_an_alias_of_effective() -> None:
    former, current, every = (CliRunner().invoke(commands, ["config", "keys", *options]) for options in (["--acting"], ["--effective"], []))
    assert former.exit_code == 0
    assert former.output == current.output != every.output


def test_renaming_an_event_or_a_rule_does_not_change_the_digest() -> None:
    def digest(kind: str, /, **fields: object) -> str:
        trace = Trace(EventHeap())
        trace.observed("n1", observed(kind, **fields))
        return trace.digest()

    assert digest("epoch-increased", epoch=2) == digest("epoch-raised", epoch=2) != digest("epoch-increased", epoch=3)
    assert digest("rule-broken", rule="respond-after-commit") == digest("rule-broken", rule="answer-after-commit")
