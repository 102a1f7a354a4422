"""A broker that reports success too early is detected in the step in which it sends the response, for every API that is checked."""

from __future__ import annotations

from typing import Any

import attrs
import pytest

from raftkafka.base.rules import Rule
from raftkafka.coordinator.runtime import CoordinatorRuntime
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.replication.acknowledgements import Acknowledgements
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.invariants import response_checker, responses, restated
from raftkafka.simulation.invariants.registry import INVARIANTS
from raftkafka.simulation.invariants.transaction_checker import TransactionChecker
from raftkafka.simulation.profiles import load_profile
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.settings_paths import with_settings
from raftkafka.simulation.world import Violation
from raftkafka.storage.batches.compression import Compression
from raftkafka.storage.record_batch import Record, build_batch
from tests.simulation.response_cases import MINE, RECORDS, history_of, stored
from tests.simulation.state_builders import NAME, partition


def first_violation(invariant_id: str, profile: str, settings: dict[str, Any], *rules: Rule) -> Violation:
    """Runs a healthy cluster, and ignores all other invariants."""
    changed = with_settings(attrs.evolve(load_profile(profile), choices={}), {"duration_ms": 2_000, **settings})
    others = tuple(each for each in INVARIANTS if each != invariant_id)
    result = run_seed(1, profile=changed, plan=FaultPlan(), broken_rules=rules, ignored_invariants=others)
    assert result.violations
    assert result.violations[0].invariant == INVARIANTS[invariant_id].title
    return result.violations[0]


def check_only(api_key: ApiKey, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(response_checker, "CHECKS", {api_key: response_checker.CHECKS[api_key]})
    monkeypatch.setattr(restated, "RESTATED", {})


@pytest.mark.slow
@pytest.mark.parametrize(
    ("api_key", "invariant_id", "profile"),
    [
        (ApiKey.OFFSET_COMMIT, "C2a", "groups"),
        (ApiKey.TXN_OFFSET_COMMIT, "C2a", "transactions"),
        (ApiKey.INIT_PRODUCER_ID, "T4b", "transactions"),
        (ApiKey.ADD_PARTITIONS_TO_TXN, "T4b", "transactions"),
        (ApiKey.ADD_OFFSETS_TO_TXN, "T4b", "transactions"),
        (ApiKey.END_TXN, "T4b", "transactions"),
        (ApiKey.SHARE_FETCH, "S2a", "share-groups"),
        (ApiKey.SHARE_ACKNOWLEDGE, "S2a", "share-groups"),
    ],
)
def test_coordinator_that_does_not_wait_is_detected(
    api_key: ApiKey, invariant_id: str, profile: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    check_only(api_key, monkeypatch)
    advance = CoordinatorRuntime._advance
    monkeypatch.setattr(CoordinatorRuntime, "_advance", lambda self, term, _, instant: advance(self, term, term.handle.end_offset, instant))
    first_violation(invariant_id, profile, {"workload.transactions_old_share": 1.0})


@pytest.mark.slow
@pytest.mark.parametrize("by_completion", [False, True])
def test_marker_that_does_not_wait_is_detected(by_completion: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    check_only(ApiKey.DELETE_RECORDS if by_completion else ApiKey.WRITE_TXN_MARKERS, monkeypatch)
    if not by_completion:
        monkeypatch.setattr(TransactionChecker, "check_completed", lambda *_: None)
    monkeypatch.setattr(Acknowledgements, "wait", lambda self, pending, *_, **__: pending.done(pending.results))
    first_violation("T4c", "transactions", {"network.mean_extra_delay_us": 2_000})


@pytest.mark.slow
@pytest.mark.parametrize(
    ("api_key", "invariant_id", "profile", "rule"),
    [
        (ApiKey.PRODUCE, "D1a", "lagging", Rule.ACKS_ALL_WAITS),
        (ApiKey.FETCH, "D5", "lagging", Rule.SERVE_BELOW_HIGH_WATERMARK),
        (ApiKey.FETCH, "T8a", "transactions", Rule.HOLD_AT_STABLE_OFFSET),
    ],
)
def test_leader_that_does_not_wait_is_detected(
    api_key: ApiKey, invariant_id: str, profile: str, rule: Rule, monkeypatch: pytest.MonkeyPatch
) -> None:
    check_only(api_key, monkeypatch)
    first_violation(invariant_id, profile, {"network.mean_extra_delay_us": 5_000}, rule)


@pytest.mark.slow
def test_records_of_a_share_fetch_are_compared_with_the_history(monkeypatch: pytest.MonkeyPatch) -> None:
    check_only(ApiKey.SHARE_FETCH, monkeypatch)
    monkeypatch.setattr(type(RECORDS), "batch_at", lambda *_: stored(MINE, 0))
    assert "another batch" in first_violation("D5", "share-groups", {}).text


def test_batch_that_the_leader_has_recompressed_is_the_same_batch() -> None:
    recompressed = build_batch([Record(0, 5, None, b"mine")], compression=Compression.GZIP)
    responses.acknowledged_is_committed(NAME, 0, MINE, history_of(recompressed))


def test_same_records_of_another_producer_are_another_batch() -> None:
    other = build_batch([Record(0, 0, None, b"mine")], producer_id=1, producer_epoch=0, base_sequence=0)
    with pytest.raises(Violation, match="another batch is committed there"):
        responses.acknowledged_is_committed(NAME, 0, MINE, history_of(other))


def test_unclean_election_shortens_the_history() -> None:
    memory = partition()
    for offset in memory.committed:
        memory.history.add(offset, stored(MINE, offset))
    memory.forget_above(7)
    assert [memory.history.batch_at(offset) for offset in (0, 5)] == [stored(MINE, 0), None]
