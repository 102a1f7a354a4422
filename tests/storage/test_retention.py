"""Retention by time and size, segment rolling, and the delayed deletion of files."""

from __future__ import annotations

import itertools

import attrs
import pytest
from hypothesis import given
from hypothesis import strategies as st

from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.config.broker import BrokerSettings
from raftkafka.config.topic import LogConfig
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.lifecycle.retention import SEGMENTS_PER_STEP, retains_records_before
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.record_batch import NO_TIMESTAMP
from tests.storage.log_world import DIRECTORY, KEY, SMALL, LogWorld, produced

DAY_MS = 24 * 3_600_000
ROLLING = attrs.evolve(SMALL, segment_bytes=1 << 20, segment_ms=1_000)


def segment_bases(world: LogWorld) -> list[int]:
    return [segment.base_offset for segment in world.log.segments]


def retained(world: LogWorld, *, wall_ms: int) -> int:
    """Applies retention with all records committed, and returns the log start offset."""
    world.log.retention(wall_ms, world.log.log_end_offset)
    return world.log.log_start_offset


def test_segment_is_rolled_by_the_time_of_its_first_batch() -> None:
    world = LogWorld(ROLLING)
    for timestamp in (5_000, 5_900, 6_000, 6_001, 6_500, 7_100):
        world.append(b"a", timestamp=timestamp)
    assert segment_bases(world) == [0, 3, 5]


def test_records_without_a_time_do_not_roll_a_segment() -> None:
    world = LogWorld(ROLLING)
    for timestamp in (-1, 5_000, 50_000):
        world.append(b"a", timestamp=timestamp)
    assert segment_bases(world) == [0]


def test_time_of_the_first_batch_is_known_after_a_restart() -> None:
    world = LogWorld(ROLLING)
    world.append(b"a", timestamp=5_000)
    world.shut_down_cleanly()
    world.restart()
    world.append(b"b", timestamp=5_900)
    world.append(b"c", timestamp=6_001)
    assert segment_bases(world) == [0, 2]


def test_killed_replica_rolls_its_segments_at_the_same_offsets_despite_jitter() -> None:
    config = attrs.evolve(ROLLING, segment_jitter_ms=1_000)
    steady, killed = LogWorld(config), LogWorld(config)
    for timestamp in range(10_000, 15_000, 50):
        steady.append(b"a", timestamp=timestamp)
        killed.append(b"a", timestamp=timestamp)
        if timestamp % 1_000 == 0:
            killed.restart()
    assert segment_bases(killed) == segment_bases(steady)
    assert len(segment_bases(steady)) > 5, "without jitter, there would be five segments"


@pytest.mark.slow
def test_jitter_varies_by_segment_and_is_equal_on_replicas() -> None:
    config = attrs.evolve(ROLLING, segment_jitter_ms=1_000)
    worlds = [LogWorld(config), LogWorld(config)]
    for world in worlds:
        for timestamp in range(10_000, 40_000, 10):
            world.append(b"a", timestamp=timestamp)
    assert segment_bases(worlds[0]) == segment_bases(worlds[1])
    lengths = {segment.next_offset - segment.base_offset for segment in list(worlds[0].log.segments)[:-1]}
    assert len(lengths) > 5
    assert max(lengths) <= 101


@pytest.mark.parametrize(
    ("config", "wall_ms", "start"),
    [
        (LogConfig(retention_ms=1_000), 2_000, 0),
        (LogConfig(retention_ms=1_000), 2_001, 1),
        (LogConfig(retention_ms=1_000), 4_500, 3),
        (LogConfig(retention_ms=-1), 90 * DAY_MS, 0),
        (LogConfig(retention_ms=-1, retention_bytes=200), 0, 2),
        (LogConfig(retention_ms=-1, retention_bytes=0), 0, 5),
        (LogConfig(retention_ms=0, cleanup_policy=("compact",)), 90 * DAY_MS, 0),
        (LogConfig(retention_ms=1_000, cleanup_policy=("compact", "delete")), 4_500, 3),
        (LogConfig(retention_ms=1_000), 90 * DAY_MS, 5),
    ],
)
def test_oldest_segments_are_deleted(config: LogConfig, wall_ms: int, start: int) -> None:
    """The log has five segments of one batch (about 80 bytes) each, with timestamps 1000 to 5000."""
    world = LogWorld(config)
    for timestamp in (1_000, 2_000, 3_000, 4_000, 5_000):
        world.append(b"a", timestamp=timestamp)
        world.log.roll()
    assert retained(world, wall_ms=wall_ms) == start
    assert world.log.log_end_offset == 5


@given(
    batches=st.lists(st.tuples(st.integers(1_000, 5_000), st.booleans(), st.booleans()), min_size=1, max_size=8),
    retention_ms=st.sampled_from([-1, 2_000]),
    retention_bytes=st.sampled_from([-1, 0, 200]),
)
def test_retention_explains_where_a_peer_with_other_segments_starts(batches, retention_ms: int, retention_bytes: int) -> None:
    if retention_ms >= 0 and retention_bytes >= 0:  # The next test has the exception for timestamps that are out of order.
        batches = sorted(batches, key=lambda batch: batch[0])
    config = LogConfig(retention_ms=retention_ms, retention_bytes=retention_bytes)
    own = LogWorld(config)
    peer = LogWorld(config)
    for timestamp, *rolls in batches:
        for world, rolls_segment in zip((own, peer), rolls, strict=True):
            world.append(b"a", timestamp=timestamp)
            if rolls_segment:
                world.log.roll()
    assert not retains_records_before(own.log, retained(peer, wall_ms=5_000), wall_ms=5_000)


def test_removed_replica_keeps_its_log_if_only_both_limits_together_explain_where_a_peer_starts() -> None:
    """The peer has deleted a new batch because of its size, and then the older ones after it. The result is a needless stray log."""
    config = LogConfig(retention_ms=2_000, retention_bytes=200)
    own = LogWorld(config)
    peer = LogWorld(config)
    for timestamp in (3_000, 1_000, 1_000, 1_000):
        own.append(b"a", timestamp=timestamp)
        peer.append(b"a", timestamp=timestamp)
        peer.log.roll()
    assert retained(peer, wall_ms=5_000) == 4
    assert retains_records_before(own.log, 4, wall_ms=5_000)


@pytest.mark.parametrize(
    "config",
    [
        LogConfig(retention_ms=-1),
        LogConfig(retention_ms=3_500),
        LogConfig(retention_ms=-1, retention_bytes=300),
        LogConfig(retention_ms=0, retention_bytes=0, cleanup_policy=("compact",)),
    ],
)
def test_retention_does_not_explain_that_a_peer_lacks_unexpired_records(config: LogConfig) -> None:
    world = LogWorld(config)
    for timestamp in (1_000, 2_000, 3_000, 4_000, 5_000):
        world.append(b"a", timestamp=timestamp)
        world.log.roll()
    assert retains_records_before(world.log, 2, wall_ms=5_000)


@pytest.mark.parametrize("config", [LogConfig(retention_ms=2_000), LogConfig(retention_ms=-1, retention_bytes=100)])
def test_removed_replica_deletes_only_what_retention_deletes_with_some_segment_boundaries(config: LogConfig) -> None:
    def log_with(timestamps: tuple[int, ...], rolls: tuple[bool, ...]) -> LogWorld:
        world = LogWorld(config)
        for timestamp, rolls_segment in zip(timestamps, rolls, strict=True):
            world.append(b"a", timestamp=timestamp)
            if rolls_segment:
                world.log.roll()
        return world

    all_rolls = list(itertools.product((False, True), repeat=3))
    for timestamps in itertools.product((NO_TIMESTAMP, 1_000, 5_000), repeat=3):
        expired_end = max(retained(log_with(timestamps, rolls), wall_ms=5_000) for rolls in all_rolls)
        for rolls in all_rolls:
            log = log_with(timestamps, rolls).log
            assert all(retains_records_before(log, offset, wall_ms=5_000) for offset in range(expired_end + 1, 4)), (timestamps, rolls)


def test_nothing_above_the_high_watermark_is_deleted() -> None:
    world = LogWorld(attrs.evolve(SMALL, retention_ms=0))
    for _ in range(3):
        world.append(b"a")
        world.log.roll()
    world.log.retention(90 * DAY_MS, 2)
    assert world.log.log_start_offset == 2


def test_segment_below_the_log_start_is_deleted_under_any_policy() -> None:
    world = LogWorld(attrs.evolve(SMALL, cleanup_policy=("compact",)))
    for _ in range(3):
        world.append(b"a")
        world.log.roll()
    world.log.advance_log_start(2)
    assert retained(world, wall_ms=0) == 2
    assert segment_bases(world) == [2, 3]


def test_segment_files_are_deleted_after_the_delay() -> None:
    world = LogWorld(attrs.evolve(SMALL, retention_ms=1_000, file_delete_delay_ms=100))
    for _ in range(2):
        world.append(b"a")
        world.log.roll()
    world.manager.checkpoint({world.log.key: 2})
    world.process_pending()
    world.manager.tick(5_000, DAY_MS)
    assert not [name for name in world.disk.list_dir(DIRECTORY) if name.endswith(".deleted")], (
        "files are renamed only after the checkpoint is durable"
    )
    world.process_pending()
    retired = [name for name in world.disk.list_dir(DIRECTORY) if name.endswith(".deleted")]
    assert f"{0:020d}.log.deleted" in retired and f"{1:020d}.log.deleted" in retired
    assert world.log.log_start_offset == 2
    assert world.manager.next_deadline_ms() == 5_100
    world.manager.tick(5_100, DAY_MS)
    assert not [name for name in world.disk.list_dir(DIRECTORY) if name.endswith(".deleted")]


@pytest.mark.parametrize("seed", range(40))
def test_power_failure_after_retention_leaves_a_log_that_begins_with_a_whole_segment(seed: int) -> None:
    world = LogWorld(attrs.evolve(SMALL, retention_ms=1_000))
    for number in range(12):
        world.append(b"%d" % number, producer_id=7, producer_epoch=0, base_sequence=number)
        world.log.roll()
    world.flush()
    world.log.retention(DAY_MS, 9)
    world.power_failure(seed)
    assert world.log.offline_reason is None
    start = world.log.log_start_offset
    assert world.log.log_end_offset == 12 and start <= 9
    assert world.values() == [b"%d" % number for number in range(start, 12)]
    assert not [name for name in world.disk.list_dir(DIRECTORY) if name.endswith(".deleted")]
    assert world.append(b"12", producer_id=7, producer_epoch=0, base_sequence=12).base_offset == 12


def test_producer_of_deleted_records_is_known_after_a_restart() -> None:
    """The producer may not have received the acknowledgement, and retries the batch (KIP-360)."""
    world = LogWorld()
    for sequence in range(3):
        world.append(b"%d" % sequence, producer_id=7, producer_epoch=0, base_sequence=sequence)
    world.append(b"other")
    world.log.advance_log_start(4)
    world.manager.checkpoint({})
    world.process_pending()
    world.restart()
    assert world.log.log_start_offset == 4
    assert world.append(b"2", producer_id=7, producer_epoch=0, base_sequence=2).duplicate


@pytest.mark.parametrize("seed", [None, *range(20)])
def test_fully_expired_log_keeps_its_end_offset_through_a_crash(seed: int | None) -> None:
    """The log start offset is checkpointed only periodically, so the name of the empty segment must show where the log continues."""
    world = LogWorld(attrs.evolve(SMALL, retention_ms=1_000))
    for number in range(12):
        world.append(b"%d" % number)
    world.flush()
    world.log.retention(DAY_MS, 12)
    assert (world.log.log_start_offset, world.log.log_end_offset) == (12, 12)
    if seed is None:
        world.restart()
    else:
        world.power_failure(seed)
    assert world.log.log_end_offset == 12
    assert world.append(b"12").base_offset == 12


def test_retention_check_of_many_logs_runs_in_steps() -> None:
    world = LogWorld(attrs.evolve(SMALL, retention_ms=1_000))
    keys = [PartitionKey(TopicId(b"a-topic-of-many!"), partition) for partition in range(50)]
    for key in keys:
        log = world.manager.create(key, "many", attrs.evolve(SMALL, retention_ms=1_000), 0)
        log.append_as_leader(memoryview(bytearray(produced(b"a"))), leader_epoch=0, wall_ms=1000)
    world.manager.checkpoint(dict.fromkeys(keys, 1))
    world.process_pending()
    steps = 0
    world.manager.tick(5_000, DAY_MS)
    while world.manager.retention.next_deadline_ms() == 0:
        steps += 1
        assert 0 < sum(log.log_start_offset for log in world.manager) <= (steps) * SEGMENTS_PER_STEP
        world.manager.tick(5_000, DAY_MS)
    assert steps == 2
    assert sum(log.log_start_offset for log in world.manager) == 50


def test_in_flight_batches_are_recognised_after_a_clean_shutdown_and_retention() -> None:
    """A snapshot holds only a producer's last batch, so the earlier ones are looked up before their segments are deleted."""
    world = LogWorld(attrs.evolve(SMALL, retention_ms=1_000))
    for sequence in range(4):
        world.append(b"%d" % sequence, producer_id=7, producer_epoch=0, base_sequence=sequence)
    world.shut_down_cleanly()
    world.restart()
    assert world.log.retention(DAY_MS, 4) > 0
    assert world.log.log_start_offset == 4
    assert world.append(b"2", producer_id=7, producer_epoch=0, base_sequence=2).duplicate


@pytest.mark.parametrize(
    ("retention_check_ms", "producer_check_ms", "expiration_ms", "expires_at_ms"),
    [(100, 1_000, DAY_MS, 1_000), (300_000, 1_000, DAY_MS, 1_000), (100, 600_000, 5_000, 100)],
)
def test_producers_expire_at_their_own_check(
    retention_check_ms: int, producer_check_ms: int, expiration_ms: int, expires_at_ms: int
) -> None:
    """Frequent retention checks must not make a log forget a producer with old timestamps, whose retry would then be duplicated."""
    settings = BrokerSettings(
        log_retention_check_interval_ms=retention_check_ms, producer_id_expiration_check_interval_ms=producer_check_ms
    )
    disk = SimDisk()
    disk.make_dir("data")
    manager = LogManager(disk=disk, log_dirs=["data"], settings=settings)
    manager.load(0)
    log = manager.create(KEY, "events", attrs.evolve(SMALL, producer_id_expiration_ms=expiration_ms), 0)
    manager.retention.tick(0, 2 * DAY_MS)
    log.append_as_leader(bytearray(produced(b"a", producer_id=7, producer_epoch=0, base_sequence=0)), leader_epoch=0, wall_ms=2 * DAY_MS)
    now_ms = 0
    while log.producers.get(7) is not None and now_ms < 10_000:
        now_ms = manager.retention.next_deadline_ms()
        manager.retention.tick(now_ms, 2 * DAY_MS + now_ms)
    assert now_ms == expires_at_ms


@pytest.mark.parametrize("is_deleted_at_startup", [False, True])
@pytest.mark.parametrize("start_offset", [2, 3])
def test_expired_segment_moves_to_a_stray_log_if_it_hides_later_records(is_deleted_at_startup: bool, start_offset: int) -> None:
    """The first segment has the offsets 0 to 2, as a compaction can leave them, and the one from offset 2 on is missing."""
    world = LogWorld()
    for value in (b"first", b"second", b"hidden", b"last"):
        world.append(value)
        world.log.roll()
    paths = [segment.log_path for segment in world.log.segments]
    merged = b"".join(map(world.disk.read_file, paths[:3]))
    if is_deleted_at_startup:
        world.log.advance_log_start(start_offset)
    world.shut_down_cleanly()
    world.disk.replace_file(paths[0], merged)
    world.disk.delete(paths[2])
    world.restart()
    world.log.advance_log_start(start_offset)
    world.manager.high_watermark_of = lambda key: 4
    for now_ms in (1_000_000, 2_000_000):
        world.manager.tick(now_ms, 1_000)
        world.manager.checkpoint({KEY: 4})
        world.process_pending()

    assert not world.disk.exists(paths[0])
    stray_path = paths[0].replace(DIRECTORY, f"{DIRECTORY}.1-stray")
    assert world.disk.exists(stray_path) == (start_offset == 2)
