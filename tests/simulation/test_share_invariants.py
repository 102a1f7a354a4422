"""The conditions under which an acquisition lock counts as held, and the check that a share group has consumed every record."""

from __future__ import annotations

import pytest

from raftkafka.simulation.invariants import shares
from raftkafka.simulation.workload.share.deliveries import NO_LEADERSHIP, ShareDeliveries
from tests.simulation.share_cases import PARTITION, acquired


@pytest.mark.parametrize("before", [{"is_held": False}, {"locked_until_us": 20_000}, {"node_id": 2}, {"leadership": 2}])
def test_lock_ends_on_acknowledgement_timeout_or_leader_change(before: dict[str, object]) -> None:
    shares.one_holder_of_a_record(5, acquired(**before), acquired(who="c2"), 3, 20_000)


def test_lock_ends_when_the_connection_closes() -> None:
    held = acquired()
    held.side.peer.open = False
    shares.one_holder_of_a_record(5, held, acquired(who="c2"), 3, 20_000)


def test_non_leader_may_have_lost_its_locks() -> None:
    shares.one_holder_of_a_record(5, acquired(leadership=NO_LEADERSHIP), acquired(leadership=NO_LEADERSHIP), NO_LEADERSHIP, 20_000)


def test_delivery_count_may_reset_if_the_broker_may_have_reloaded_its_state() -> None:
    before = acquired()
    before.side.peer.open = False
    shares.every_delivery_counts(5, before, acquired(who="c2"), 3)
    shares.every_delivery_counts(5, acquired(), acquired(who="c2", node_id=2), 3)
    shares.every_delivery_counts(5, acquired(leadership=NO_LEADERSHIP), acquired(leadership=NO_LEADERSHIP), NO_LEADERSHIP)


def test_every_record_must_be_consumed() -> None:
    deliveries, log = ShareDeliveries(), {PARTITION: [(0, 7), (1, 8), (3, 9)]}
    deliveries.on_finished(PARTITION, [0, 3], 0, is_certain=True)
    assert deliveries.unread(log, {}) == ["jobs-0 from offset 1"]
    deliveries.on_finished(PARTITION, [1], 0, is_certain=False)
    assert not deliveries.unread(log, {})


def test_late_group_must_consume_from_the_lowest_acquired_offset() -> None:
    deliveries, log = ShareDeliveries(reads_everything=False), {PARTITION: [(0, 7), (5, 8), (6, 9)]}
    assert not deliveries.unread(log, {})
    deliveries.acquired(acquired(records=[(6, 9)]), 0)
    deliveries.on_finished(PARTITION, [6], 0, is_certain=True)
    assert not deliveries.unread(log, {})
    deliveries.acquired(acquired(records=[(5, 8)]), 0)
    assert deliveries.unread(log, {}) == ["jobs-0 from offset 5"]
    assert not deliveries.unread(log, {"jobs-0": 6}), "retention has deleted the record"
