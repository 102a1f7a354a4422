"""Compaction combined with transactions: a `read_committed` consumer ends with the committed value of every key."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.base.disk import Persist
from raftkafka.base.ids import TopicPartition
from raftkafka.coordinator.records import decode_batches
from raftkafka.group.records import CommittedOffset, offset_record
from raftkafka.group.state import GroupState
from raftkafka.storage.batches.keyed_records import delete_horizon_ms
from raftkafka.storage.record_batch import ControlType
from raftkafka.storage.removal import Reason
from tests.storage.compact_world import DELETE_RETENTION_MS, SMALL, CompactWorld

PRODUCER = 5
COMMIT, ABORT = ControlType.COMMIT, ControlType.ABORT


def send(world: CompactWorld, key: bytes, value: bytes | None, *, producer_id: int = PRODUCER) -> None:
    """Appends a record to the producer's transaction."""
    entry = world.log.producers.get(producer_id)
    sequence = 0 if entry is None else entry.last_sequence + 1
    world.append((key, value), producer_id=producer_id, base_sequence=sequence, is_transactional=True)


def with_open_transaction(value: bytes | None, world: CompactWorld | None = None) -> CompactWorld:
    """Returns a log whose sealed segment has two committed values of key `k` and then `value` in an open transaction."""
    world = world or CompactWorld()
    world.append((b"k", b"old"))
    world.append((b"k", b"committed"))
    send(world, b"k", value)
    world.log.roll()
    return world


def values(world: CompactWorld) -> list[bytes | None]:
    return [record.value for record in world.records() if record.key == b"k"]


@pytest.mark.parametrize("policy", [("compact",), ("compact", "delete")])
@pytest.mark.parametrize("aborted", [b"aborted", None], ids=["value", "tombstone"])
def test_an_aborted_record_replaces_nothing_when_its_marker_is_in_the_active_segment(
    policy: tuple[str, ...], aborted: bytes | None
) -> None:
    world = with_open_transaction(aborted, CompactWorld(attrs.evolve(SMALL, cleanup_policy=policy)))
    world.end_transaction(ABORT, PRODUCER)
    assert world.clean(roll=False) == 1
    assert values(world) == [b"committed"]


def test_an_aborted_record_replaces_nothing_when_its_marker_is_after_an_open_transaction() -> None:
    world = with_open_transaction(b"aborted")
    send(world, b"other", b"aborted", producer_id=6)
    world.end_transaction(ABORT, 6)
    send(world, b"other", b"open", producer_id=6)
    world.log.roll()
    world.end_transaction(ABORT, PRODUCER)
    assert world.clean() == 1
    assert values(world) == [b"committed"]


def test_an_aborted_record_replaces_nothing_when_its_marker_is_younger_than_the_compaction_lag() -> None:
    world = with_open_transaction(b"aborted", CompactWorld(attrs.evolve(SMALL, min_compaction_lag_ms=500)))
    world.pass_time(600)
    world.end_transaction(ABORT, PRODUCER)
    assert world.clean() == 1
    assert values(world) == [b"committed"]


def test_a_committed_record_replaces_older_ones_when_its_marker_is_in_the_active_segment() -> None:
    world = with_open_transaction(b"new")
    world.end_transaction(COMMIT, PRODUCER)
    world.clean(roll=False)
    assert values(world) == [b"new"]


def test_an_aborted_offset_commit_does_not_replace_the_committed_offset_of_a_group() -> None:
    world = CompactWorld()
    for offset, end in ((10, COMMIT), (20, COMMIT), (30, ABORT)):
        record = offset_record("g", "orders", 0, CommittedOffset(offset=offset, commit_timestamp_ms=0))
        send(world, record.key, record.value)
        world.log.roll()
        world.end_transaction(end, PRODUCER)
    assert world.clean(roll=False) == 1
    state = GroupState()
    state.load_transactional(decode_batches(b"".join(world.batches()))[0])
    committed = state.committed_offset("g", TopicPartition("orders", 0))
    assert committed is not None
    assert committed.offset == 20


def test_a_follower_cleans_its_copy_by_its_own_transaction_index() -> None:
    leader = with_open_transaction(b"aborted")
    leader.end_transaction(ABORT, PRODUCER)
    follower = CompactWorld()
    for batch in leader.batches():
        follower.log.roll()
        follower.log.append_as_follower(batch)
    assert follower.clean(roll=False) == 1
    assert values(follower) == [b"committed"]


@pytest.mark.parametrize("is_marker_in_first_round", [False, True])
def test_a_follower_keeps_a_marker_for_its_own_delete_retention_after_it_removed_the_records(is_marker_in_first_round: bool) -> None:
    leader, follower = CompactWorld(), CompactWorld()
    leader.append((b"k", b"committed"))
    send(leader, b"k", b"aborted")
    leader.append((b"last", b"of its segment"))
    for batch in leader.batches():
        follower.log.append_as_follower(batch)
    marker_offset = leader.end_transaction(ABORT, PRODUCER).base_offset
    for number in range(10):
        send(leader, b"later", b"%d" % number)
        leader.end_transaction(COMMIT, PRODUCER)
    for _ in range(2):
        leader.append((b"other", b"1"))
        leader.clean()
    follower.log.roll()
    for batch, header in zip(leader.batches(), leader.headers(), strict=True):
        if header.base_offset >= marker_offset:
            follower.log.append_as_follower(batch)
    assert delete_horizon_ms(next(header for header in follower.headers() if header.base_offset == marker_offset)) is not None
    follower.now_ms += 2 * DELETE_RETENTION_MS
    follower.high_watermark = None if is_marker_in_first_round else marker_offset + 1
    follower.clean()
    assert values(follower) == [b"committed"]

    def has_marker_after_a_round() -> bool:
        follower.append((b"other", b"2"))
        follower.clean()
        return marker_offset in [record.offset for record in follower.records()]

    follower.high_watermark = None
    assert has_marker_after_a_round()
    follower.now_ms += DELETE_RETENTION_MS
    assert not has_marker_after_a_round()


def test_an_abort_marker_and_its_index_entry_are_removed_only_after_the_aborted_records() -> None:
    world = with_open_transaction(b"aborted")
    marker_offset = world.end_transaction(ABORT, PRODUCER).base_offset
    world.clean(roll=False)
    for number in range(10):
        send(world, b"later", b"%d" % number)
        world.end_transaction(COMMIT, PRODUCER)
        world.pass_time(DELETE_RETENTION_MS)
        world.clean()
        assert world.committed_values() == {b"k": b"committed", b"later": b"%d" % number}
    assert marker_offset not in [record.offset for record in world.records()]
    assert world.log.aborted_transactions(0, world.log.log_end_offset) == []


@pytest.mark.parametrize("gracefully", [True, False])
def test_after_a_restart_a_transaction_whose_marker_is_not_replicated_replaces_nothing(gracefully: bool) -> None:
    world = with_open_transaction(b"new")
    world.high_watermark = marker_offset = world.end_transaction(COMMIT, PRODUCER).base_offset
    world.log.roll()
    world.append((b"other", b"1"))
    world.high_watermark = marker_offset + 1
    world.flush()  # recovery starts from the snapshot after the marker
    world.high_watermark = marker_offset  # the checkpointed high watermark lags
    if gracefully:
        world.shut_down_cleanly()
    else:
        world.restart()
    world.clean()
    world.log.truncate_to(marker_offset, Reason.DIVERGENCE)
    assert world.committed_values() == {b"k": b"committed"}
    world.end_transaction(COMMIT, PRODUCER)
    world.high_watermark = None
    world.clean()
    assert values(world) == [b"new"]


def test_a_round_ends_when_a_marker_that_it_relies_on_is_truncated() -> None:
    """An unclean leader election can truncate below the high watermark."""
    world = with_open_transaction(b"new")
    world.append((b"other", b"1"))
    marker_offset = world.end_transaction(COMMIT, PRODUCER).base_offset
    while world.manager.cleaner.cleaning is None:
        world.pass_time(5)
    world.log.truncate_to(marker_offset, Reason.DIVERGENCE)
    world.clean(roll=False)
    assert world.committed_values() == {b"k": b"committed"}


@pytest.mark.parametrize("seed", range(8))
def test_a_power_failure_does_not_lose_the_commit_marker_of_a_record_that_replaced_a_durable_value(seed: int) -> None:
    world = with_open_transaction(b"new")
    world.flush()
    world.end_transaction(COMMIT, PRODUCER)
    world.clean(roll=False)
    world.lose_power(seed)
    assert world.committed_values() == {b"k": b"new"}


@pytest.mark.parametrize("seed", range(8))
def test_a_power_failure_right_after_a_roll_does_not_expose_flushed_aborted_records(seed: int) -> None:
    world = CompactWorld()
    world.append((b"k", b"committed"))
    send(world, b"k", b"aborted")
    world.end_transaction(ABORT, PRODUCER)
    world.flush()
    world.log.roll()
    world.append((b"other", b"1"))
    world.disk.persist(Persist(0, syncs=(world.log.segments.active.log_path,)))  # the operating system may write any file first
    world.lose_power(seed)
    assert world.committed_values()[b"k"] == b"committed"
