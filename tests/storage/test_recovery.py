"""Log recovery after clean shutdowns, killed processes, torn tails and corruption."""

from __future__ import annotations

from collections.abc import Sequence

import attrs
import pytest

from raftkafka.base.disk import FileWrite, Persist
from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.config.topic import LogConfig
from raftkafka.storage.bounds_file import BOUNDS_FILE
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.removal import Reason
from tests.storage.log_world import DIRECTORY, KEY, SMALL, LogWorld, replicated


def filled(count: int = 40) -> LogWorld:
    world = LogWorld()
    for index in range(count):
        world.append(b"value-%d" % index, epoch=index // 15, producer_id=1, producer_epoch=0, base_sequence=index)
    return world


def expected(count: int, *, without: Sequence[int] = ()) -> list[bytes]:
    return [b"value-%d" % index for index in range(count) if index not in without]


def state(world: LogWorld) -> tuple[object, ...]:
    log = world.log
    indexes = [(segment.base_offset, segment.size_bytes, segment.max_timestamp, segment.next_offset) for segment in log.segments]
    return log.log_start_offset, log.log_end_offset, log.epochs.entries, indexes, log.producers.encode(), world.headers()


def index_files(world: LogWorld) -> dict[str, bytes]:
    names = [name for name in world.disk.list_dir(DIRECTORY) if name.endswith("index")]
    return {name: world.disk.read_file(f"{DIRECTORY}/{name}") for name in names}


@pytest.mark.parametrize("clean", [True, False])
def test_restart_finds_everything(clean: bool) -> None:
    world = filled()
    before = state(world)
    if clean:
        world.shut_down_cleanly(broker_epoch=17)
    world.restart()
    assert state(world) == before
    assert world.manager.previous_broker_epoch == (17 if clean else -1)
    assert world.append(b"next", epoch=2).base_offset == 40


def test_recovered_indexes_equal_the_written_ones() -> None:
    world = filled()
    world.shut_down_cleanly()
    written = index_files(world)
    for name in written:
        world.disk.delete(f"{DIRECTORY}/{name}")
    world.restart()
    world.disk.delete("data/.kafka_cleanshutdown")
    world.disk.delete("data/recovery-point-offset-checkpoint")
    world.restart()
    world.shut_down_cleanly()
    assert index_files(world) == written


def test_torn_tail_is_truncated_and_reported() -> None:
    world = filled()
    path = world.log.segments[-1].log_path
    file = world.disk.open(path)
    file.append([world.log.read(39, max_bytes=1).records[0][:50], bytes(100)])
    world.reboot()
    assert world.values() == expected(40)
    assert [event.kind for event in world.observed] == ["log-tail-truncated", "records-set-aside"]
    assert world.disk.open(path).size_bytes == world.log.segments[-1].size_bytes


def test_corrupt_last_batch_is_truncated() -> None:
    world = filled()
    world.disk.flip_bit(world.log.segments[-1].log_path, world.log.segments[-1].size_bytes - 1)
    world.reboot()
    assert world.values() == expected(39)


def test_corruption_above_the_recovery_point_is_truncated() -> None:
    """A crash can persist pages in any order, and the other replicas can resend the rest."""
    world = filled()
    segment = world.log.segments[-1]
    world.disk.flip_bit(segment.log_path, 70)
    torn = world.disk.read_file(segment.log_path)
    world.reboot()
    assert world.log.offline_reason is None
    assert world.values() == expected(segment.base_offset)
    assert [event.kind for event in world.observed] == ["log-tail-truncated", "records-set-aside"]
    assert world.disk.read_file(segment.log_path.replace("events-0", "events-0.1-stray")) == torn
    assert world.append(b"again", epoch=3).base_offset == segment.base_offset


@pytest.mark.parametrize("has_rebooted", [False, True])
def test_corruption_that_no_crash_explains_costs_only_the_corrupt_batch(has_rebooted: bool) -> None:
    """After a reboot, that holds below the recovery point. A kill explains no corruption at all."""
    world = filled()
    if has_rebooted:
        world.flush()
    segment = world.log.segments[-1]
    world.disk.flip_bit(segment.log_path, 70)
    damaged = world.disk.read_file(segment.log_path)
    world.reboot() if has_rebooted else world.restart()
    assert world.disk.read_file(segment.log_path) == damaged
    with pytest.raises(ApiError) as caught:
        world.values()
    assert caught.value.code is ErrorCode.KAFKA_STORAGE_ERROR
    assert world.give_up_holes() == [(segment.base_offset, segment.base_offset + 1)]
    assert world.values() == expected(40, without=[segment.base_offset])
    assert world.append(b"next", epoch=3).base_offset == 40


def test_last_batch_with_a_corrupt_base_offset_is_truncated() -> None:
    """No later batch contradicts it, but a log that is not compacted has no offset gaps."""
    world = LogWorld(LogConfig(segment_bytes=1 << 20))
    for number in range(10):
        world.append(b"value-%d" % number)
    position = sum(header.size_bytes for header in world.headers()[:9])
    world.disk.flip_bit(world.log.segments[-1].log_path, position + 5)
    world.restart()
    assert world.log.log_end_offset == 9
    assert world.values() == expected(9)
    assert [event.kind for event in world.observed] == ["log-rescanned", "log-tail-truncated", "records-set-aside", "log-incomplete"]


def test_gaps_from_the_leaders_compaction_survive_a_crash() -> None:
    world = LogWorld(LogConfig(segment_bytes=1 << 20))
    source = LogWorld(LogConfig(segment_bytes=1 << 20))
    for number in range(10):
        source.append(b"value-%d" % number)
    batches = [source.log.read(offset, max_bytes=1).records[0] for offset in (0, 3, 9)]
    world.log.append_as_follower(b"".join(map(bytes, batches)))
    assert world.log.log_end_offset == 10
    world.restart()
    assert world.log.log_end_offset == 10
    assert world.values() == [b"value-0", b"value-3", b"value-9"]


def test_truncation_below_the_recovery_point_survives_any_power_failure() -> None:
    """The checkpointed recovery point described the truncated data. Recovery must scan the rewritten data and not treat it as corrupt."""
    for seed in range(60):
        world = LogWorld()
        append_replicated(world, b"old", epoch=0, counts=(1, 3, 3))
        world.flush()
        world.log.truncate_to(0, Reason.DIVERGENCE)
        append_replicated(world, b"new", epoch=1, counts=(2, 2))
        append_replicated(world, b"new", epoch=1, counts=(1, 1, 1, 1))
        world.power_failure(seed)
        assert world.log.offline_reason is None
        values = world.values()
        assert len({value[:3] for value in values}) <= 1
        assert world.log.log_end_offset == len(values)


def append_replicated(world: LogWorld, name: bytes, *, epoch: int, counts: Sequence[int]) -> None:
    """Appends batches with these record counts, as a follower does for one fetch response."""
    data, offset = b"", world.log.log_end_offset
    for count in counts:
        data += replicated(offset, epoch, *(b"%s-%d|%s" % (name, offset + number, bytes(20)) for number in range(count)))
        offset += count
    world.log.append_as_follower(memoryview(data))


@pytest.mark.parametrize("stable", [False, True])
@pytest.mark.parametrize("index", [0, 1, 7])
def test_corrupt_base_offset_is_detected_without_the_checksum(index: int, stable: bool) -> None:
    """The next batch looks out of order, but recovery must blame this one, even in a log that may have gaps."""
    world = LogWorld(LogConfig(segment_bytes=1 << 20))
    world.log.note_gaps()
    for number in range(10):
        world.append(b"value-%d" % number)
    if stable:
        world.flush()
    position = sum(header.size_bytes for header in world.headers()[:index])
    world.disk.flip_bit(world.log.segments[-1].log_path, position + 5)
    world.reboot()
    if stable:
        assert world.give_up_holes() == [(index, index + 1)]
        assert world.values() == expected(10, without=[index])
    else:
        assert world.values() == expected(index)


@pytest.mark.parametrize("has_rebooted", [False, True])
@pytest.mark.parametrize("index", [0, 1, 7])
def test_corrupt_epoch_is_detected_without_the_checksum(index: int, has_rebooted: bool) -> None:
    """The corrupt epoch is higher than the next batch's. Recovery must not keep this batch and blame the next one."""
    world = LogWorld(LogConfig(segment_bytes=1 << 20))
    for number in range(10):
        world.append(b"value-%d" % number)
    position = sum(header.size_bytes for header in world.headers()[:index])
    world.disk.flip_bit(world.log.segments[-1].log_path, position + 14)
    world.reboot() if has_rebooted else world.restart()
    world.give_up_holes()
    assert world.values() == (expected(index) if has_rebooted else expected(10, without=[index]))


def test_torn_end_of_an_earlier_segment_drops_later_segments() -> None:
    """Pages reach the disk in any order: the end of a segment may be lost though the next one was written."""
    world = filled()
    third = world.log.segments[2]
    world.disk.open(third.log_path).truncate(third.size_bytes - 10)
    end = third.next_offset - 1
    world.disk.delete(f"data/{BOUNDS_FILE}")  # It does not count after a power failure.
    world.restart()
    assert world.log.offline_reason is None
    assert world.values() == expected(end)
    assert "log-segment-dropped" in [event.kind for event in world.observed]


def test_missing_durable_records_are_a_hole() -> None:
    world = filled()
    world.flush()
    third = world.log.segments[2]
    world.disk.open(third.log_path).truncate(third.size_bytes - 10)
    world.disk.delete(f"{DIRECTORY}/leader-epoch-checkpoint")  # so that all segments are scanned
    world.reboot()
    assert world.give_up_holes() == [(third.next_offset - 1, third.next_offset)]
    assert world.values() == expected(40, without=[third.next_offset - 1])


def test_durable_segments_after_a_missing_one_are_not_deleted() -> None:
    world = filled()
    world.flush()
    lost = world.log.segments[2]
    world.disk.delete(lost.log_path)
    world.disk.delete(f"{DIRECTORY}/leader-epoch-checkpoint")  # so that all segments are scanned
    world.reboot()
    assert world.give_up_holes() == [(lost.base_offset, lost.next_offset)]
    assert world.values() == expected(40, without=range(lost.base_offset, lost.next_offset))


def test_truncated_segment_restored_by_a_crash_is_dropped() -> None:
    world = filled()
    stale = world.log.segments[3]
    data = world.disk.read_file(stale.log_path)
    world.log.truncate_to(world.log.segments[1].base_offset + 1, Reason.DIVERGENCE)
    world.append(b"another history", epoch=9)
    world.disk.replace_file(stale.log_path, data)
    end = world.log.log_end_offset
    world.reboot()
    assert world.log.log_end_offset == end
    assert world.values()[-1] == b"another history"


def test_new_segment_is_kept_when_a_crash_undoes_an_earlier_truncation() -> None:
    world = filled(14)
    old = world.log.segments[-1]
    before = world.disk.read_file(old.log_path)
    position = old.next_offset - 1
    assert position > old.base_offset
    world.log.truncate_to(position, Reason.DIVERGENCE)
    world.log.roll()
    for index in range(3):
        world.append(b"new-%d" % index, epoch=7)
    file = world.disk.open(old.log_path)
    file.append([before[file.size_bytes :]])
    world.reboot()
    assert world.values() == [*expected(position), b"new-0", b"new-1", b"new-2"]
    assert world.log.epochs.entries[-1] == (7, position)


def test_scan_starts_at_the_recovery_point() -> None:
    world = filled()
    world.flush()
    world.disk.flip_bit(world.log.segments[0].log_path, 70)  # Recovery does not scan durable data. Followers check what they fetch.
    world.restart()
    assert world.log.offline_reason is None
    assert world.log.recovery_point == 40


def test_clean_restarts_leave_only_one_extra_producer_snapshot() -> None:
    world = filled()
    for _ in range(3):
        world.append(b"more", epoch=3)
        world.shut_down_cleanly()
        world.restart()
    snapshots = [int(name.removesuffix(".snapshot")) for name in world.disk.list_dir(DIRECTORY) if name.endswith(".snapshot")]
    assert snapshots == [*(segment.base_offset for segment in world.log.segments if segment.base_offset), 43]


def test_log_unchanged_since_a_clean_shutdown_needs_no_close() -> None:
    world = filled()
    world.shut_down_cleanly()
    world.restart()
    world.log.epochs.assign(9, world.log.log_end_offset)  # an election without a record
    assert not world.log.needs_close
    world.append(b"more", epoch=9)
    assert world.log.needs_close


@pytest.mark.parametrize("left", [b"", b"0\n2\n0 0\n"])
def test_lost_leader_epoch_checkpoint_is_rebuilt_from_the_log(left: bytes) -> None:
    """KIP-101: a follower that does not learn where an epoch ended would keep diverging records."""
    world = filled()
    world.flush()
    before = world.log.epochs.entries
    assert len(before) == 3
    world.disk.replace_file(f"{DIRECTORY}/leader-epoch-checkpoint", left)
    world.restart()
    assert world.log.epochs.entries == before


def test_corrupt_checkpoints_and_indexes_only_cost_a_scan() -> None:
    world = filled()
    world.flush()
    before = state(world)
    for path in (f"{DIRECTORY}/leader-epoch-checkpoint", "data/recovery-point-offset-checkpoint", "data/replication-offset-checkpoint"):
        world.disk.replace_file(path, b"")
    for name in world.disk.list_dir(DIRECTORY):
        if name.endswith((".snapshot", "index")):
            world.disk.replace_file(f"{DIRECTORY}/{name}", b"nonsense")
    world.restart()
    assert state(world) == before


def test_clean_shutdown_marker_is_durably_removed_before_ready() -> None:
    """D9: after the startup, any exit other than a clean shutdown counts as unclean, including a power failure."""
    world = filled()
    world.shut_down_cleanly(broker_epoch=3)
    world.disk.kill()
    manager = LogManager(disk=world.disk, log_dirs=["data"])
    manager.load(0)
    assert manager.previous_broker_epoch == 3
    assert not manager.ready
    (persist,) = [output for output in manager.drain() if isinstance(output, Persist)]
    assert persist.writes == (FileWrite("data/.kafka_cleanshutdown", b""),)
    world.disk.persist(persist)
    manager.persisted(persist.token)
    assert manager.ready
    world.power_failure(seed=3)
    assert world.manager.previous_broker_epoch == -1


def test_log_start_offset_survives_through_its_checkpoint() -> None:
    world = filled()
    world.log.advance_log_start(33)
    world.manager.checkpoint({KEY: 40})
    world.process_pending()
    world.restart()
    assert world.log.log_start_offset == 33
    assert world.manager.checkpointed_high_watermark(KEY) == 40
    assert world.log.epochs.entries == [(2, 33)]


def test_preallocated_index_tail_of_zeros_is_ignored() -> None:
    world = filled()
    world.shut_down_cleanly()
    for name in index_files(world):
        world.disk.open(f"{DIRECTORY}/{name}").append([bytes(240)])
    world.restart()
    assert world.values() == expected(40)
    assert world.log.offset_for_timestamp(1000) == (1000, 0)


def test_flush_after_a_truncation_includes_the_truncated_segment() -> None:
    """Otherwise the later records would count as durable while a power failure could restore the truncated ones."""
    world = filled(14)
    world.flush()
    old = world.log.segments[-1]
    world.log.truncate_to(old.next_offset - 1, Reason.DIVERGENCE)
    world.log.roll()
    world.append(b"new", epoch=7)
    assert old.log_path in world.log.plan_flush(world.log.log_end_offset).syncs


def test_recovered_segments_keep_their_max_timestamp_after_another_restart() -> None:
    """Without the final time index entry, a second restart would consider the segments infinitely old, and retention would delete them."""
    config = attrs.evolve(SMALL, index_interval_bytes=100_000, retention_ms=100_000)  # Each index then has only its final entry.
    world = LogWorld(config)
    for index in range(20):
        world.append(b"%d" % index, timestamp=1000)
    times = [segment.max_timestamp for segment in world.log.segments]
    assert len(times) == 3
    world.restart()
    assert [segment.max_timestamp for segment in world.log.segments] == times
    world.flush()
    world.restart()
    assert [segment.max_timestamp for segment in world.log.segments] == times
    assert world.log.retention(wall_ms=2000, high_watermark=20) == 0


def test_missing_time_index_is_rebuilt_from_the_batches() -> None:
    world = LogWorld(attrs.evolve(SMALL, retention_ms=100_000))
    for index in range(20):
        world.append(b"%d" % index, timestamp=1000)
    world.shut_down_cleanly()
    for name in world.disk.list_dir(DIRECTORY):
        if name.endswith(".timeindex"):
            world.disk.delete(f"{DIRECTORY}/{name}")
    world.restart()
    assert {segment.max_timestamp for segment in world.log.segments} == {1000}


def test_empty_log_has_no_epochs_from_before_its_restart() -> None:
    """The process is killed before the epoch file is rewritten. A leader would take the old epoch as a sign that the logs diverge."""
    world = LogWorld()
    world.append(b"a")
    world.flush()
    world.log.truncate_fully_and_start_at(4, Reason.DIVERGENCE)
    world.restart()
    assert (world.log.log_start_offset, world.log.log_end_offset, world.log.latest_epoch()) == (4, 4, -1)


def test_recovery_writes_the_producer_snapshot_of_each_segment_again() -> None:
    """A later recovery would otherwise replay from an older snapshot, across markers that compaction may have removed by then."""
    world = LogWorld()
    for sequence in range(3):
        world.append(b"value", producer_id=7, producer_epoch=0, base_sequence=sequence)
        world.log.roll()
    world.append(b"value")
    world.reboot()
    snapshots = [name for name in world.disk.list_dir(world.log.directory) if name.endswith(".snapshot")]
    assert snapshots == [f"{offset:020d}.snapshot" for offset in (1, 2, 3)]


@pytest.mark.parametrize("is_flushed", [False, True])
@pytest.mark.parametrize("end_offset", [0, 2])
def test_high_watermark_of_truncated_records_does_not_cover_their_replacements(end_offset: int, is_flushed: bool) -> None:
    world = LogWorld()
    for _ in range(5):
        world.append(b"committed")
    if is_flushed:
        world.flush()
    world.manager.checkpoint({KEY: 5})
    world.process_pending()
    world.log.truncate_to(end_offset, Reason.DIVERGENCE)
    for _ in range(5):
        world.append(b"uncommitted", epoch=1)
    world.restart()
    assert world.manager.checkpointed_high_watermark(KEY) == end_offset
