"""Log compaction: the records and files that the cleaner keeps."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.base.disk import Persist
from raftkafka.base.errors import ApiError
from raftkafka.config.broker import BrokerSettings
from raftkafka.storage.batches.compression import Compression
from raftkafka.storage.record_batch import DELETE_HORIZON_FLAG, ControlType
from raftkafka.storage.removal import Reason
from tests.storage.compact_world import DELETE_RETENTION_MS, SMALL, CompactWorld, PowerFailure


def filled(*, rounds: int = 6, keys: int = 4, world: CompactWorld | None = None, **fields: object) -> CompactWorld:
    """Writes every key once per round, so that compaction keeps only the last round."""
    world = world or CompactWorld()
    for number in range(rounds):
        for key in range(keys):
            world.append((b"k%d" % key, b"v%d" % number + bytes(20)), **fields)  # type: ignore[arg-type]
    return world


def test_every_key_keeps_its_last_record_with_offset_time_and_headers() -> None:
    world = filled()
    before = {record.key: record for record in world.records()}
    assert world.clean() == 1
    assert {record.key: record for record in world.records()} == before
    assert [record.offset for record in world.records()] == [20, 21, 22, 23]
    assert world.log.log_end_offset == 24
    assert world.log.log_start_offset == 0


def test_small_adjacent_segments_are_merged() -> None:
    world = filled(rounds=30)
    assert len(world.log.segments) > 10
    world.clean()
    filled(world=world, rounds=1)
    world.clean()
    assert len(world.log.segments) <= 5
    kept = [f"{segment.base_offset:020d}" for segment in world.log.segments]
    suffixes = (".index", ".log", ".timeindex", ".txnindex", ".snapshot")
    assert [name for name in world.files() if name.endswith(suffixes) and name.partition(".")[0] not in kept] == []
    others = [name for name in world.files() if not name.endswith(suffixes)]
    assert others == ["compacted-keys-offset", "leader-epoch-checkpoint", "offset-gaps", "partition.metadata"]


@pytest.mark.parametrize("compression", Compression)
def test_partly_cleaned_batch_keeps_its_offsets_and_sequence(compression: Compression) -> None:
    world = CompactWorld()
    world.append((b"a", b"1"), (b"b", b"1"), (b"c", b"1"), compression=compression, producer_id=7, base_sequence=0)
    filled(world=world)
    world.append((b"a", b"2"), (b"c", b"2"))
    before = world.headers()[0]
    world.clean()
    after = world.headers()[0]
    assert (after.base_offset, after.last_offset, after.record_count) == (0, 2, 1)
    assert (after.producer_id, after.base_sequence, after.last_sequence) == (7, 0, 2)
    assert after.compression_id == before.compression_id
    assert world.records()[0].offset == 1


class TestTombstones:
    def test_tombstone_is_kept_for_delete_retention_ms(self) -> None:
        world = filled()
        world.append((b"k1", None))
        world.clean()
        assert [(record.key, record.value) for record in world.records()][-1] == (b"k1", None)
        assert b"k1" not in world.last_values()
        filled(world=world, keys=1)
        world.clean()
        assert (b"k1", None) in [(record.key, record.value) for record in world.records()]
        world.pass_time(DELETE_RETENTION_MS)
        filled(world=world, keys=1)
        world.clean()
        assert b"k1" not in [record.key for record in world.records()]

    def test_tombstone_is_kept_for_the_largest_delete_retention_ms(self) -> None:
        world = filled(world=CompactWorld(attrs.evolve(SMALL, delete_retention_ms=2**63 - 1)))
        world.append((b"k1", None))
        timestamp = world.records()[-1].timestamp
        for _ in range(2):
            filled(world=world, keys=1)
            world.clean()
            assert [(record.value, record.timestamp) for record in world.records() if record.key == b"k1"] == [(None, timestamp)]

    def test_delete_horizon_is_stored_in_the_batch_and_timestamps_are_kept(self) -> None:
        world = filled()
        result = world.append((b"k1", None), (b"x", b"1"), compression=Compression.LZ4)
        times = [record.timestamp for record in world.records() if record.offset >= result.base_offset]
        world.clean()
        (header,) = [header for header in world.headers() if header.base_offset == result.base_offset]
        assert header.attributes & DELETE_HORIZON_FLAG
        assert header.base_timestamp == pytest.approx(world.wall_ms + DELETE_RETENTION_MS, abs=100)
        assert [record.timestamp for record in world.records() if record.offset >= result.base_offset] == times
        assert header.max_timestamp == times[-1]
        world.pass_time(5)
        filled(world=world, keys=1)
        world.clean()
        assert header in world.headers(), "the delete horizon is set only once"

    def test_delete_horizon_of_the_leader_does_not_count_for_a_follower_that_still_has_the_value(self) -> None:
        leader, follower = CompactWorld(), CompactWorld()
        leader.append((b"k", b"old"))
        follower.log.append_as_follower(leader.batches()[0])
        leader.append((b"k", None))
        leader.clean()
        follower.log.append_as_follower(leader.batches()[-1])
        follower.now_ms += 2 * DELETE_RETENTION_MS
        follower.clean()
        assert [(record.key, record.value) for record in follower.records()] == [(b"k", None)]
        follower.append((b"other", b"1"))
        follower.clean()
        assert b"k" in [record.key for record in follower.records()]
        follower.now_ms += DELETE_RETENTION_MS
        follower.append((b"other", b"2"))
        follower.clean()
        assert b"k" not in [record.key for record in follower.records()]


class TestLimits:
    def test_uncommitted_records_are_not_cleaned_and_replace_nothing(self) -> None:
        world = filled(rounds=20)
        world.high_watermark = 30
        world.clean()
        offsets = [record.offset for record in world.records()]
        cleaned_end = world.log.clean_end_offset
        assert 0 < cleaned_end <= 30
        assert offsets == [*range(cleaned_end - 4, cleaned_end), *range(cleaned_end, 80)]

    def test_active_segment_is_not_cleaned(self) -> None:
        world = filled(rounds=2, keys=2)
        assert len(world.log.segments) == 1
        world.pass_time(100)
        assert len(world.records()) == 4

    def test_open_transaction_limits_the_cleaned_range(self) -> None:
        world = filled(rounds=3)
        begin = world.append((b"k0", b"open"), producer_id=5, base_sequence=0, is_transactional=True).base_offset
        filled(world=world)
        world.clean()
        assert world.log.clean_end_offset <= begin
        assert [record.offset for record in world.records()][-25:] == list(range(begin, begin + 25))

    def test_records_younger_than_min_compaction_lag_stay(self) -> None:
        world = filled(world=CompactWorld(attrs.evolve(SMALL, min_compaction_lag_ms=500)))
        assert world.clean() == 0
        world.pass_time(600)
        filled(world=world, rounds=1)
        world.clean()
        assert [record.offset for record in world.records()] == [*range(20, 28)]

    def test_records_without_timestamps_are_as_young_as_the_next_ones(self) -> None:
        world = filled(world=CompactWorld(attrs.evolve(SMALL, min_compaction_lag_ms=500)), timestamp=-1)
        assert world.clean() == 0
        filled(world=world, rounds=1)
        assert world.clean() == 0
        world.pass_time(600)
        world.clean()
        assert [record.offset for record in world.records()] == [*range(24, 28)]

    def test_log_is_not_cleaned_below_the_dirty_ratio(self) -> None:
        world = CompactWorld(attrs.evolve(SMALL, min_cleanable_dirty_ratio=0.5))
        filled(world=world, keys=40, rounds=2)
        assert world.clean() == 1
        filled(world=world, keys=20, rounds=1)
        assert world.clean() == 0
        filled(world=world, keys=40, rounds=1)
        assert world.clean() == 1

    def test_max_compaction_lag_does_not_wait_for_the_ratio(self) -> None:
        world = CompactWorld(attrs.evolve(SMALL, min_cleanable_dirty_ratio=1.0, max_compaction_lag_ms=300))
        filled(world=world, rounds=3)
        assert world.clean() == 0
        world.pass_time(400)
        assert world.clean() == 1
        assert world.config.roll_ms == 300

    def test_full_offset_map_ends_the_round_and_the_next_continues(self) -> None:
        world = filled(
            world=CompactWorld(cleaner=BrokerSettings(log_cleaner_backoff_ms=10, log_cleaner_dedupe_buffer_size=3 * 160)), keys=7, rounds=4
        )
        assert world.clean() > 2
        assert [record.offset for record in world.records()] == [*range(21, 28)]

    def test_disabled_cleaner_cleans_nothing(self) -> None:
        world = filled(world=CompactWorld(cleaner=BrokerSettings(log_cleaner_enable=False)))
        world.log.roll()
        world.pass_time(100_000)
        assert len(world.records()) == 24


class TestProducers:
    def test_retry_is_a_duplicate_even_after_its_records_are_compacted(self) -> None:
        world = CompactWorld()
        first = world.append((b"a", b"1"), (b"b", b"1"), producer_id=7, base_sequence=0)
        world.append((b"a", b"2"), (b"b", b"2"), producer_id=7, base_sequence=2)
        filled(world=world)
        world.append((b"a", b"3"), (b"b", b"3"))
        world.clean()
        assert [record for record in world.records() if record.value in (b"1", b"2")] == []
        for _ in range(2):
            again = world.append((b"a", b"1"), (b"b", b"1"), producer_id=7, base_sequence=0)
            assert (again.duplicate, again.base_offset, again.last_offset) == (True, first.base_offset, first.last_offset)
            world.shut_down_cleanly()
        with pytest.raises(ApiError):
            world.append((b"a", b"4"), producer_id=7, base_sequence=9)

    def test_epochs_and_duplicates_are_recognized_after_a_crash_that_left_only_the_log(self) -> None:
        world = CompactWorld()
        for number in range(5):
            world.append((b"a", b"old"), producer_id=7, base_sequence=number)
        for epoch in (1, 2, 3):
            world.append((b"a", b"new"), epoch=epoch)
        epochs = world.log.epochs.entries
        world.clean()
        assert [record.offset for record in world.records()] == [7]
        for name in world.files():
            if name.endswith((".snapshot", "leader-epoch-checkpoint")):
                world.disk.delete(f"data/events-0/{name}")
        world.restart()
        assert world.log.epochs.entries == epochs
        for number in range(5):
            again = world.append((b"a", b"old"), epoch=3, producer_id=7, base_sequence=number)
            assert (again.duplicate, again.base_offset) == (True, number)

    def test_batches_of_an_expired_producer_are_removed(self) -> None:
        world = CompactWorld(attrs.evolve(SMALL, producer_id_expiration_ms=1))
        world.append((b"a", b"1"), producer_id=7, base_sequence=0)
        filled(world=world)
        world.append((b"a", b"2"))
        world.now_ms = 10
        world.log.retention(world.wall_ms, 0)
        world.clean()
        assert 7 not in [header.producer_id for header in world.headers()[1:]]

    def test_aborted_records_are_removed_before_their_marker(self) -> None:
        world = CompactWorld()
        filled(world=world, rounds=2)
        world.append((b"k0", b"aborted"), (b"z", b"aborted"), producer_id=5, base_sequence=0, is_transactional=True)
        world.end_transaction(ControlType.ABORT, 5)
        for number in range(1, 7):
            world.append((b"y", b"committed"), producer_id=5, base_sequence=number + 1, is_transactional=True)
            world.end_transaction(ControlType.COMMIT, 5)
        filled(world=world, rounds=1)
        assert len(world.log.aborted_transactions(0, 100)) == 1
        world.clean()
        values = [record.value for record in world.records()]
        assert b"aborted" not in values
        assert values.count(b"committed") == 1
        world.pass_time(2 * DELETE_RETENTION_MS)
        filled(world=world, rounds=2)
        world.clean()
        world.pass_time(2 * DELETE_RETENTION_MS)
        filled(world=world, rounds=2)
        world.clean()
        assert world.log.aborted_transactions(0, 100) == []
        assert world.last_values()[b"y"] == b"committed"
        assert b"z" not in world.last_values()


def test_leader_epochs_survive_compaction_recovery_and_replication() -> None:
    world = CompactWorld()
    for epoch in range(4):
        filled(world=world, epoch=epoch)
    epochs = world.log.epochs.entries
    world.clean()
    assert world.log.epochs.entries == epochs
    copy = CompactWorld()
    for batch in world.batches():
        copy.log.append_as_follower(batch)
    assert copy.log.epochs.entries == epochs
    assert copy.log.log_end_offset == world.log.log_end_offset
    assert copy.records() == world.records()
    world.disk.delete("data/events-0/leader-epoch-checkpoint")
    world.restart()
    assert world.log.epochs.entries == epochs


def test_log_end_offset_survives_when_all_records_are_deleted() -> None:
    world = CompactWorld(attrs.evolve(SMALL, delete_retention_ms=0))
    filled(world=world, rounds=2)
    world.append(*[(b"k%d" % key, None) for key in range(4)])
    world.clean()
    filled(world=world, rounds=2)
    world.append(*[(b"k%d" % key, None) for key in range(4)])
    world.clean()
    end_offset = world.log.log_end_offset
    world.pass_time(10)
    world.manager.cleaner.note(world.log)
    world.shut_down_cleanly()
    assert world.log.log_end_offset == end_offset
    assert world.headers()[-1].next_offset == end_offset


def test_timestamp_lookups_reflect_the_surviving_records() -> None:
    world = CompactWorld()
    for number in range(40):
        world.append((b"k%d" % (number % 5), b"v" * 30), timestamp=2_000_000 + number * 10)
    world.append((b"late", b"x"), timestamp=3_000_000)
    world.append((b"late", None), timestamp=1_500_000)
    world.clean()
    assert world.log.offset_for_timestamp(2_000_000) == (2_000_350, 35)
    assert world.log.offset_for_timestamp(2_000_371) == (2_000_380, 38)
    assert world.log.offset_for_timestamp(2_500_000) is None
    assert world.log.offset_of_max_timestamp() == (2_000_390, 39)


def test_log_append_time_is_preserved() -> None:

    world = CompactWorld(attrs.evolve(SMALL, message_timestamp_type="LogAppendTime"))
    filled(world=world)
    world.append((b"k0", b"x"), (b"k1", None))
    before = {record.key: record.timestamp for record in world.records()}
    world.clean()
    assert {record.key: record.timestamp for record in world.records()} == before


@pytest.mark.slow
def test_truncation_retention_and_deletion_abort_a_round_without_leftovers() -> None:
    for disturb in ("truncate", "drop", "delete"):
        world = filled(rounds=200, keys=10)
        world.high_watermark = 1900
        world.pass_time(20)
        world.pass_time(3)
        for _ in range(4):
            world.pass_time(2)
        assert world.manager.cleaner.cleaning is not None
        if disturb == "truncate":
            world.log.truncate_to(1950, Reason.DIVERGENCE)
        elif disturb == "drop":
            world.log.advance_log_start(500)
            world.log.retention(world.wall_ms, 1900)
        else:
            world.manager.delete(world.log.key, world.now_ms, Reason.TOPIC_DELETION)
        for _ in range(3):
            world.pass_time(2)
        if disturb == "delete":
            assert world.manager.cleaner.cleaning is None
        else:
            world.clean()
            assert len({record.key for record in world.records()}) == 10
        assert not [name for name in world.files() if name.endswith((".cleaned", ".replaced", ".swap"))]


@pytest.mark.parametrize("change", [{"cleanup_policy": ("delete",)}, {"min_compaction_lag_ms": 60_000}])
def test_round_does_not_continue_with_an_outdated_config(change: dict[str, object]) -> None:
    world = filled(rounds=50, keys=10)
    world.pass_time(20)
    assert world.manager.cleaner.cleaning is not None
    world.log.configure(attrs.evolve(SMALL, **change))
    world.clean()
    assert len(world.records()) == 500


def test_a_full_disk_leaves_the_log_as_it_was() -> None:
    world = filled()
    world.log.roll()
    world.disk.capacity_bytes = 100
    world.pass_time(20)
    for _ in range(10):
        world.pass_time(2)
    assert [event.kind for event in world.observed if event.kind == "log-not-cleaned"]
    assert world.log.offline_reason is None
    assert len(world.records()) == 24
    world.disk.capacity_bytes = None
    world.pass_time(60_000)
    world.clean()
    assert len(world.records()) == 4


@pytest.mark.slow
def test_cleaner_works_in_small_steps() -> None:
    world = filled(rounds=150, keys=10)
    world.log.roll()
    ticks = 0
    world.pass_time(20)
    while world.manager.cleaner.cleaning is not None:
        world.pass_time(2)
        ticks += 1
    assert ticks > 20


@pytest.mark.parametrize(
    ("first_seed", "step"), [(0, 9), (0, 1), *(pytest.param(seed, 1, marks=pytest.mark.sweep) for seed in (1000, 2000))]
)
@pytest.mark.long
def test_power_may_fail_at_any_operation(first_seed: int, step: int) -> None:
    expected = None
    position = 0
    while True:
        world = filled(rounds=12, keys=3)
        for epoch in (1, 2):
            filled(world=world, rounds=5, keys=3, epoch=epoch)
        world.append((b"k2", None), epoch=2)
        world.log.roll()
        world.flush()
        epochs, end_offset, before = world.log.epochs.entries, world.log.log_end_offset, world.records()
        expected = {record.key: record.value for record in before if record.value is not None}
        del expected[b"k2"]
        world.disk.left = position
        try:
            world.clean()
        except PowerFailure:
            world.lose_power(seed=first_seed + position)
        else:
            break
        position += step
        for _ in range(2):
            assert world.last_values() == expected
            assert world.log.log_end_offset == end_offset
            assert world.log.epochs.entries == epochs
            assert [record for record in world.records() if record not in before] == []
            assert not [name for name in world.files() if name.endswith((".cleaned", ".replaced", ".swap"))]
            world.clean()
    assert position > 20


def test_deleted_key_does_not_return_if_the_cleaner_offset_is_too_high() -> None:
    """The checkpoint may be corrupt, or an operator may have restored the segments from before a compaction."""
    world = CompactWorld()
    world.append((b"deleted", b"value"))
    world.append((b"deleted", None))
    world.log.roll()
    world.log.clean_end_offset = world.log.log_end_offset
    for _ in range(2):
        world.append((b"other", b"value"))
        assert world.clean()
        world.pass_time(DELETE_RETENTION_MS)
    assert world.last_values() == {b"other": b"value"}


def test_leader_epoch_keeps_a_batch_if_the_log_starts_inside_its_first_one() -> None:
    world = CompactWorld()
    world.append((b"first", b"value"), epoch=0)
    world.append((b"key", b"old"), (b"key", b"older"), epoch=1)
    world.append((b"key", b"new"), epoch=2)
    world.log.advance_log_start(2)
    assert world.clean()
    assert [header.partition_leader_epoch for header in world.headers()] == [1, 2]


def test_round_ends_without_a_swap_if_its_file_vanishes_during_the_fsync(monkeypatch: pytest.MonkeyPatch) -> None:
    world = filled()
    persist = world.disk.persist

    def persist_and_remove(request: Persist) -> None:
        persist(request)
        for path in request.syncs:
            if path.endswith(".log.cleaned"):
                world.disk.remove_externally(path)

    monkeypatch.setattr(world.disk, "persist", persist_and_remove)
    assert world.clean() == 0
    world.restart()
    assert len(world.records()) == 24
