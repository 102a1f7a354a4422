"""A damaged log keeps every intact batch, and its transaction index."""

from __future__ import annotations

import contextlib
import random
import struct
from itertools import count, islice, product

import attrs
import pytest

from raftkafka.base.errors import ApiError
from raftkafka.base.scheduler import run_to_completion
from raftkafka.config.topic import LogConfig
from raftkafka.simulation.faults.file_damage import damage_file
from raftkafka.simulation.read_committed import committed_records
from raftkafka.storage.bounds_file import BOUNDS_FILE, UNFINISHED_BOUNDS_FILE
from raftkafka.storage.checkpoints import CLEAN_SHUTDOWN_FILE, LOG_START_OFFSET_FILE
from raftkafka.storage.damage.holes import Hole
from raftkafka.storage.damage.lost_end import accept_end
from raftkafka.storage.damage.markers import uncommitted_transactions
from raftkafka.storage.index import decode_aborted, encode_aborted
from raftkafka.storage.record_batch import HEADER_SIZE, ControlType, Record, batches, build_batch
from raftkafka.storage.recovery.consistency import Expectation
from raftkafka.storage.recovery.log_recovery import opening_log
from raftkafka.storage.recovery.running_marker import RUNNING_FILE
from raftkafka.storage.removal import Reason
from tests.storage.compact_world import CompactWorld
from tests.storage.log_world import DIRECTORY, KEY, SMALL, LogWorld, replicated

ONE_SEGMENT = LogConfig(segment_bytes=1 << 20, index_interval_bytes=100, retention_ms=-1)
VALUES = [b"value-%d" % number for number in range(30)]
STOPS = ["killed", "stopped"]


def filled(config: LogConfig = SMALL) -> LogWorld:
    world = LogWorld(config)
    for number, value in enumerate(VALUES):
        world.append(value, epoch=number // 10)
    return world


def stop(world: LogWorld, how: str) -> None:
    world.manager.verification.reported()
    if how == "stopped":
        world.shut_down_cleanly()
    world.disk.kill()


def place_of(world: LogWorld, offset: int) -> tuple[str, int]:
    """Returns the file and the position of the batch at this offset."""
    segment = world.log.segments.at(offset)
    return segment.log_path, segment.find(offset)[0]


def write_transaction(world: LogWorld, value: bytes, outcome: ControlType | None, *, sequence: int) -> int:
    """Appends a transaction of producer 7 and one unrelated record. Returns the offset of the marker."""
    world.append(value, producer_id=7, producer_epoch=0, base_sequence=sequence, is_transactional=True)
    world.append(b"unrelated")
    return -1 if outcome is None else world.end_transaction(outcome, producer_id=7).base_offset


def copy_hole(follower: LogWorld, leader: LogWorld, hole: Hole) -> None:
    log = leader.log
    uncommitted = uncommitted_transactions(log.aborted_transactions(hole.start_offset, hole.end_offset), log.producers)
    follower.log.append_hole(log.read_empty(hole, hole.start_offset, end_offset=hole.end_offset).records[0], uncommitted)


def read_committed(world: LogWorld) -> list[bytes | None]:
    """Returns the values of producer 7 that a `read_committed` consumer receives."""
    log, values = world.log, []
    offset, end_offset = log.log_start_offset, log.last_stable_offset(log.log_end_offset)
    while offset < end_offset:
        read = log.read(offset, max_bytes=1 << 20, end_offset=end_offset)
        aborted = [(each.producer_id, each.first_offset) for each in log.aborted_transactions(offset, read.next_offset)]
        values += [record.value for record in committed_records([bytes(each) for each in read.records], aborted, offset)[0]]
        offset = read.next_offset
    return [value for value in values if value != b"unrelated"]


@pytest.mark.slow
@pytest.mark.parametrize("how", STOPS)
def test_every_batch_that_damage_leaves_intact_is_served(how: str) -> None:
    for seed in range(150):
        rng = random.Random(seed)
        world = filled()
        places = [(value, *place_of(world, offset)) for offset, value in enumerate(VALUES)]
        before = {path: world.disk.stored_bytes(path) for path in world.disk.files_in(DIRECTORY)}
        stop(world, how)
        description = damage_file(world.disk, rng.choice([path for path in before if path.endswith(".log")]), rng)
        intact = []
        for value, path, position in places:
            ((_, header), *_) = batches(before[path], position)
            if (
                world.disk.stored_bytes(path)[position : position + header.size_bytes]
                == before[path][position : position + header.size_bytes]
            ):
                intact.append(value)
        world.restart()
        try:
            world.values()
        except ApiError:
            world.give_up_holes()
        assert world.values() == intact, description
        world.append(b"next", epoch=3)
        world.restart()
        world.give_up_holes()
        assert world.values() == [*intact, b"next"], description


@pytest.mark.parametrize("how", STOPS)
@pytest.mark.parametrize("damage", ["flip", "remove"])
def test_hole_ends_when_the_file_is_restored(how: str, damage: str) -> None:
    world = filled()
    path = world.log.segments[1].log_path
    original = world.disk.read_file(path)
    stop(world, how)
    world.disk.flip_bit(path, 70) if damage == "flip" else world.disk.remove_externally(path)
    world.restart()
    with pytest.raises(ApiError):
        world.values()
    assert world.give_up_holes()
    stop(world, how)
    world.disk.replace_file(path, original)
    world.restart()
    assert not world.log.damage.holes and world.values() == VALUES
    assert not world.disk.exists(f"{DIRECTORY}/accepted-loss")
    world.log.damage.confirm()
    stop(world, how)
    world.observed.clear()
    world.restart()
    assert world.observed == []


@pytest.mark.parametrize("state", [3, 4], ids=["needs scan", "corrupt"])
@pytest.mark.parametrize(("format_name", "word_count"), [(b"bounds\x00\x01", 8), (b"bounds\x00\x02", 10)], ids=["0.5.0", "0.6.0"])
def test_mark_of_an_earlier_release_does_not_outlive_the_damage(state: int, format_name: bytes, word_count: int) -> None:
    world = filled()
    stop(world, "stopped")
    header, row = struct.iter_unpack("=12Q", world.disk.read_file(f"data/{BOUNDS_FILE}"))
    words = (int.from_bytes(format_name), *header[1:3], *[0] * (word_count - 3), *row[:3], state, *row[4:word_count])
    world.disk.replace_file(f"data/{BOUNDS_FILE}", struct.pack(f"={len(words)}Q", *words))
    world.restart()
    assert "log-rescanned" in [event.kind for event in world.observed]
    assert (world.log.offline_reason, world.log.damage.holes, world.values()) == (None, (), VALUES)


def test_bounds_in_format_4_still_prove_a_log_complete() -> None:
    world = filled()
    stop(world, "killed")
    path = f"data/{BOUNDS_FILE}"
    (_, *header), *rows = (words[:11] for words in struct.iter_unpack("=12Q", world.disk.read_file(path)))
    data = b"".join(struct.pack("=11Q", *words) for words in [(int.from_bytes(b"bounds\x00\x04"), *header), *rows])
    world.disk.shorten_externally(path, len(data))
    world.disk.overwrite_externally(path, 0, data)
    world.restart()
    assert not {"log-rescanned", "log-incomplete"} & {event.kind for event in world.observed}
    assert world.values() == VALUES


@pytest.mark.parametrize("is_committed", [False, True])
def test_hole_costs_the_replica_its_eligibility_only_if_it_may_be_uncommitted(is_committed: bool) -> None:
    world = filled(ONE_SEGMENT)
    world.manager.checkpoint({KEY: 29 if is_committed else 28})
    world.process_pending()
    path, position = place_of(world, 28)
    stop(world, "killed")
    world.disk.flip_bit(path, position + HEADER_SIZE)
    world.restart()
    assert list(world.manager.verification.incomplete) == ([] if is_committed else [KEY])
    assert not world.manager.lost


def test_log_that_ends_later_than_recorded_is_served() -> None:
    world = filled()
    path = world.log.segments.active.log_path
    stop(world, "stopped")
    world.disk.open(path).append([replicated(30, 2, b"later")])
    world.restart()
    assert world.values() == [*VALUES, b"later"]


@pytest.mark.parametrize("how", STOPS)
def test_log_without_its_oldest_segment_starts_later_but_has_deleted_nothing(how: str) -> None:
    world = filled()
    first = world.log.segments[0]
    stop(world, how)
    world.disk.remove_externally(first.log_path)
    for _ in range(2):
        world.restart()
        assert (world.log.log_start_offset, world.log.deleted_end_offset) == (first.next_offset, 0)
        assert not world.log.damage.holes and not world.manager.lost and not world.manager.verification.incomplete
        stop(world, how)


def after_retention(world: LogWorld) -> dict[str, bytes]:
    """Deletes the two oldest segments, and returns a backup of them."""
    backup = {segment.log_path: world.disk.read_file(segment.log_path) for segment in list(world.log.segments)[:2]}
    world.flush()
    world.log.advance_log_start(world.log.segments[2].base_offset)
    for now_ms in (1, 2):
        world.manager.tick(now_ms, 1_000)
        world.process_pending()
    assert not any(map(world.disk.exists, backup))
    return backup


@pytest.mark.parametrize("how", STOPS)
def test_segments_that_come_back_after_their_deletion_are_served(how: str) -> None:
    world = filled()
    backup = after_retention(world)
    stop(world, how)
    for path, data in backup.items():
        world.disk.replace_file(path, data)
    for _ in range(2):
        world.restart()
        assert world.values() == VALUES
        stop(world, how)


@pytest.mark.parametrize("how", STOPS)
def test_hole_stays_a_hole_when_the_segments_before_it_are_deleted(how: str) -> None:
    world = filled()
    missing = world.log.segments[2]
    stop(world, "stopped")
    world.disk.remove_externally(missing.log_path)
    world.restart()
    after_retention(world)
    stop(world, how)
    world.restart()
    assert [(hole.start_offset, hole.end_offset) for hole in world.log.damage.holes] == [(missing.base_offset, missing.next_offset)]


def test_only_segment_is_served_if_it_replaces_the_empty_log_that_retention_has_left() -> None:
    world = filled(ONE_SEGMENT)
    path = world.log.segments.active.log_path
    backup = world.disk.read_file(path)
    world.log.roll()
    world.log.advance_log_start(len(VALUES))
    world.log.retention(2_000, len(VALUES))
    world.log.remove_retired(below_offset=len(VALUES))
    stop(world, "stopped")
    world.disk.remove_externally(world.log.segments.active.log_path)
    world.disk.replace_file(path, backup)
    world.restart()
    assert world.values() == VALUES


def test_segment_that_was_only_moved_away_does_not_bring_deleted_records_back() -> None:
    world = filled()
    path = world.log.segments[0].log_path
    world.log.advance_log_start(2)
    world.flush()
    for old_name, new_name in ((path, "parked"), ("parked", path)):
        stop(world, "stopped")
        world.disk.rename(old_name, new_name)
        world.restart()
    assert world.values() == VALUES[2:]


def test_restored_segments_are_remembered_after_a_power_failure() -> None:
    world = filled()
    backup = after_retention(world)
    stop(world, "stopped")
    for path, data in backup.items():
        world.disk.replace_file(path, data)
    world.restart()
    world.flush()
    world.reboot()
    assert world.log.damage.is_restored and world.values() == VALUES


@pytest.mark.parametrize("how", STOPS)
def test_restored_segments_are_remembered_after_a_start_with_a_full_disk(how: str) -> None:
    world = filled()
    backup = after_retention(world)
    stop(world, "stopped")
    for path, data in backup.items():
        world.disk.replace_file(path, data)
    checkpoint = world.disk.read_file(f"data/{LOG_START_OFFSET_FILE}")
    world.restart()
    stop(world, how)
    world.disk.replace_file(f"data/{LOG_START_OFFSET_FILE}", checkpoint)
    world.disk.rename(f"data/{BOUNDS_FILE}", f"data/{UNFINISHED_BOUNDS_FILE}")
    world.restart()
    assert world.values() == VALUES


@pytest.mark.parametrize("seed", range(20))
def test_power_failure_does_not_bring_back_restored_records_that_were_deleted_again(seed: int) -> None:
    world = filled()
    backup = after_retention(world)
    stop(world, "stopped")
    for path, data in backup.items():
        world.disk.replace_file(path, data)
    world.restart()
    world.flush()
    world.log.advance_log_start(2)
    world.disk.replace_file(f"data/{LOG_START_OFFSET_FILE}", b"0\n1\nevents 0 2\n")
    world.power_failure(seed)
    assert world.values() == VALUES[2:]


@pytest.mark.parametrize("how", STOPS)
@pytest.mark.parametrize("meanwhile", ["missing", "unreadable"])
def test_missing_transaction_index_is_noticed_after_a_start_without_the_log(how: str, meanwhile: str) -> None:
    world = LogWorld(ONE_SEGMENT)
    write_transaction(world, b"aborted", ControlType.ABORT, sequence=0)
    index_path = world.log.segments.active.transaction_index.path
    world.log.roll()
    write_transaction(world, b"committed", ControlType.COMMIT, sequence=1)
    world.flush()
    stop(world, "stopped")
    backup = {path: world.disk.read_file(path) for path in world.disk.files_in(DIRECTORY) if path != index_path}
    if meanwhile == "missing":
        world.disk.remove_externally(DIRECTORY)
    else:
        world.disk.failing = {index_path}
    world.start(is_new=False)
    stop(world, how)
    world.disk.failing = set()
    world.disk.delete(index_path)
    for path, content in backup.items():
        world.disk.replace_file(path, content)
    world.restart()
    assert read_committed(world) == [b"committed"]


def test_missing_transaction_index_is_noticed_after_a_start_with_a_full_disk() -> None:
    """Earlier releases left only the unfinished file, so the next process cannot tell this exit from a power failure."""
    world = LogWorld(ONE_SEGMENT)
    write_transaction(world, b"aborted", ControlType.ABORT, sequence=0)
    index_path = world.log.segments.active.transaction_index.path
    world.log.roll()
    write_transaction(world, b"committed", ControlType.COMMIT, sequence=1)
    world.flush()
    stop(world, "stopped")
    world.restart()
    world.disk.rename(f"data/{BOUNDS_FILE}", f"data/{UNFINISHED_BOUNDS_FILE}")
    world.disk.delete(f"data/{RUNNING_FILE}")
    world.disk.delete(f"data/{CLEAN_SHUTDOWN_FILE}")
    world.disk.remove_externally(index_path)
    world.restart()
    assert read_committed(world) == [b"committed"]


@pytest.mark.parametrize("position", [9, 31], ids=["producer id", "last stable offset"])
def test_corrupt_index_entry_after_a_hole_does_not_reveal_aborted_records(position: int) -> None:
    world = LogWorld(ONE_SEGMENT)
    world.append(b"unrelated")
    for sequence in range(2):
        write_transaction(world, b"aborted", ControlType.ABORT, sequence=sequence)
        world.log.roll()
    first = world.log.segments[0]
    stop(world, "stopped")
    world.disk.flip_bit(first.log_path, HEADER_SIZE + 8)
    world.disk.flip_bit(first.transaction_index.path, position)
    world.restart()
    assert [entry.producer_id for entry in world.log.aborted_transactions(0, world.log.log_end_offset)] == [7, 7]


def test_no_flipped_bit_in_an_index_entry_after_a_hole_changes_an_outcome() -> None:
    """No repair replaces the index if the hole is accepted or deleted."""
    for position, bit in product(range(2, 34), (1, 4, 16)):
        world = LogWorld(ONE_SEGMENT)
        world.append(b"unrelated")
        for sequence in range(9):
            is_aborted = sequence == 4
            write_transaction(world, b"%d" % sequence, ControlType.ABORT if is_aborted else ControlType.COMMIT, sequence=sequence)
        expected, segment = read_committed(world), world.log.segments[0]
        stop(world, "stopped")
        world.disk.flip_bit(segment.log_path, HEADER_SIZE + 8)
        index = world.disk.read_file(segment.transaction_index.path)
        world.disk.overwrite_externally(segment.transaction_index.path, position, bytes([index[position] ^ bit]))
        world.restart()
        assert world.give_up_holes() == [(0, 1)]
        assert read_committed(world) == expected, (position, bit)
        assert not [entry for entry in world.log.aborted_transactions(16, 28) if entry.producer_id == 7], (position, bit)


@pytest.mark.parametrize("wrong_offset", range(4, 10))
def test_index_entry_with_a_wrong_marker_offset_aborts_no_later_transaction(wrong_offset: int) -> None:
    world = LogWorld(ONE_SEGMENT)
    world.append(b"unrelated")
    write_transaction(world, b"aborted", ControlType.ABORT, sequence=0)
    for sequence in (1, 2):
        write_transaction(world, b"committed", ControlType.COMMIT, sequence=sequence)
    segment = world.log.segments[0]
    (entry,) = segment.transaction_index.entries
    stop(world, "stopped")
    world.disk.flip_bit(segment.log_path, HEADER_SIZE + 8)
    world.disk.overwrite_externally(segment.transaction_index.path, 0, encode_aborted([entry._replace(last_offset=wrong_offset)]))
    world.restart()
    assert world.give_up_holes() == [(0, 1)]
    assert read_committed(world) == [b"committed", b"committed"]


def test_restored_segments_need_not_reach_the_former_start_of_the_log() -> None:
    world = filled()
    restored_end_offset, start_offset = (segment.base_offset for segment in list(world.log.segments)[1:3])
    (path, data), _ = after_retention(world).items()
    stop(world, "stopped")
    world.disk.replace_file(path, data)
    for _ in range(2):
        world.restart()
        assert not world.log.damage.is_damaged
        assert world.values() == VALUES[:restored_end_offset] + VALUES[start_offset:]


def test_consent_does_not_cover_new_damage_to_a_part_of_the_hole_that_has_come_back() -> None:
    world = filled()
    first, second = (segment.log_path for segment in list(world.log.segments)[1:3])
    data = world.disk.read_file(first)
    stop(world, "stopped")
    for path in (first, second):
        world.disk.remove_externally(path)
    world.restart()
    world.give_up_holes()
    stop(world, "stopped")
    world.disk.replace_file(first, data)
    world.restart()
    assert world.log.damage.holes and not world.log.damage.is_damaged
    stop(world, "stopped")
    world.disk.flip_bit(first, HEADER_SIZE + 2)
    world.restart()
    assert world.log.damage.is_damaged


@pytest.mark.parametrize("replay", ["truncation", "start without a snapshot"])
@pytest.mark.parametrize(
    ("offset", "byte"), [(7, 56), (5, 56), (2, 50), (0, 22)], ids=["last sequence", "recent sequence", "producer id", "attributes"]
)
def test_replay_takes_no_producer_state_from_a_corrupt_batch(replay: str, offset: int, byte: int) -> None:
    world = LogWorld(ONE_SEGMENT)
    for sequence in range(8):
        world.append(b"value", producer_id=7, producer_epoch=0, base_sequence=sequence, is_transactional=True)
    for _ in range(10):  # A start verifies the batches after the last index entry.
        world.append(bytes(1_000))
    last = world.append(b"uncommitted", producer_id=9, producer_epoch=0, base_sequence=0)
    path, position = place_of(world, offset)
    stop(world, "stopped")
    world.disk.flip_bit(path, position + byte)
    if replay == "truncation":
        world.restart()
        with pytest.raises(ApiError, match="wrong checksum"):
            world.log.truncate_to(last.base_offset, Reason.DIVERGENCE)
    else:
        world.disk.remove_externally(f"{DIRECTORY}/{last.base_offset + 1:020}.snapshot")
    world.restart()
    assert world.log.damage.is_damaged


@pytest.mark.parametrize("seed", range(10))
def test_segments_that_a_start_has_deleted_do_not_seem_restored_after_a_graceful_shutdown_and_a_power_failure(seed: int) -> None:
    world = filled()
    start_offset = world.log.segments[2].base_offset
    world.log.advance_log_start(start_offset)
    world.flush()
    stop(world, "stopped")
    world.restart()
    stop(world, "stopped")
    world.power_failure(seed)
    assert world.values() == VALUES[start_offset:]


def test_segments_that_come_back_after_a_power_failure_are_set_aside() -> None:
    world = filled()
    backup = after_retention(world)
    for path, data in backup.items():
        world.disk.replace_file(path, data)
    world.reboot()
    assert world.values() == VALUES[world.log.log_start_offset :] != VALUES
    assert [world.disk.read_file(path.replace("events-0", "events-0.1-stray")) for path in backup] == list(backup.values())


@pytest.mark.parametrize("how", STOPS)
def test_deleted_records_stay_deleted_if_their_segments_were_still_there(how: str) -> None:
    world = filled()
    start_offset = world.log.segments[2].base_offset
    world.log.advance_log_start(start_offset)
    world.flush()
    stop(world, how)
    world.restart()
    assert world.values() == VALUES[start_offset:]
    assert not any("stray" in name for name in world.disk.list_dir("data"))


def test_search_does_not_mistake_the_value_of_a_corrupt_record_for_a_batch() -> None:
    world = LogWorld(ONE_SEGMENT)
    for value in (b"first", replicated(1, 0, b"forged"), b"last"):
        world.append(value)
    path, position = place_of(world, 1)
    stop(world, "killed")
    world.disk.flip_bit(path, position + HEADER_SIZE + 1)
    world.restart()
    world.give_up_holes()
    assert world.values() == [b"first", b"last"]


def test_retry_of_a_batch_in_a_hole_is_not_acknowledged() -> None:
    world = LogWorld(ONE_SEGMENT)
    producer = {"producer_id": 7, "producer_epoch": 0, "base_sequence": 0}
    world.append(b"value", **producer)
    world.disk.flip_bit(world.log.segments.active.log_path, HEADER_SIZE + 1)
    with pytest.raises(ApiError):
        world.log.verify_batch(0)
    world.give_up_holes()
    with pytest.raises(ApiError, match="first copy of this batch"):
        world.append(b"value", **producer)


@pytest.mark.parametrize("byte", [20, 50, 56, HEADER_SIZE + 8], ids=["checksum", "producer id", "sequence", "value"])
def test_retry_of_a_corrupt_batch_waits_until_its_loss_is_accepted(byte: int) -> None:
    """No producer snapshot covers the batch, and an intact replica that is down may have it."""
    world = LogWorld(ONE_SEGMENT)
    producer = {"producer_id": 7, "producer_epoch": 0, "base_sequence": 0}
    world.append(b"value", **producer)
    world.append(b"unrelated")
    stop(world, "killed")
    world.disk.flip_bit(world.log.segments.active.log_path, byte)
    world.restart()
    with pytest.raises(ApiError, match="first copy of this batch"):
        world.append(b"value", **producer)
    world.append(b"other", producer_id=70, producer_epoch=0, base_sequence=0)
    world.give_up_holes()
    world.append(b"value", **producer)
    assert world.values() == [b"unrelated", b"other", b"value"]


@pytest.mark.parametrize(
    ("how", "outcome"), [("killed", ControlType.ABORT), ("stopped", ControlType.ABORT), ("stopped", ControlType.COMMIT)]
)
@pytest.mark.parametrize("is_last", [False, True], ids=["in the middle", "at the end"])
def test_copy_serves_the_same_outcome_as_a_log_whose_marker_is_corrupt(how: str, outcome: ControlType, is_last: bool) -> None:
    """The flipped bit is the marker's type. The producer's next transaction has the other outcome."""
    world = LogWorld(ONE_SEGMENT)
    path, position = place_of(world, write_transaction(world, b"first", outcome, sequence=0))
    if not is_last:
        world.append(b"unrelated")
    stop(world, how)
    world.disk.flip_bit(path, position + HEADER_SIZE + 8)
    world.restart()
    world.log.found_damage("a read has failed")
    run_to_completion(world.manager.examining(world.log))
    write_transaction(world, b"second", ControlType(1 - outcome), sequence=1)

    follower = LogWorld(ONE_SEGMENT)
    follower.log.append_as_follower(world.log.read(0, max_bytes=1 << 20).records[0])
    copy_hole(follower, world, world.log.damage.holes[0])
    follower.log.append_as_follower(world.log.read(3, max_bytes=1 << 20).records[0])
    for replica in (world, follower):
        for _ in range(2):
            assert replica.give_up_holes() == [(2, 3)]
            assert read_committed(replica) == [b"first" if outcome is ControlType.COMMIT else b"second"]
            replica.restart()


@pytest.mark.parametrize("how", STOPS)
def test_transaction_index_keeps_the_entry_of_a_corrupt_batch(how: str) -> None:
    world = LogWorld(ONE_SEGMENT)
    write_transaction(world, b"aborted", ControlType.ABORT, sequence=0)
    entries = world.log.aborted_transactions(0, 1)
    stop(world, how)
    world.disk.flip_bit(world.log.segments[0].log_path, HEADER_SIZE + 8)
    for _ in range(2):
        world.restart()
        world.log.found_damage("a read has failed")
        run_to_completion(world.manager.examining(world.log))
        assert world.log.damage.is_damaged
        assert world.log.aborted_transactions(0, 1) == entries != []


def test_corrupt_batch_of_an_open_transaction_holds_the_last_stable_offset_back() -> None:
    world = LogWorld(ONE_SEGMENT)
    write_transaction(world, b"undecided", None, sequence=0)
    stop(world, "killed")
    world.disk.flip_bit(world.log.segments[0].log_path, HEADER_SIZE + 8)
    world.restart()
    assert world.log.last_stable_offset(world.log.log_end_offset) == 0


@pytest.mark.parametrize("is_first_batch", [False, True])
@pytest.mark.parametrize("byte", [51, 52, 56], ids=["high epoch", "low epoch", "sequence"])
def test_corrupt_header_does_not_lock_its_producer_out(byte: int, is_first_batch: bool) -> None:
    world = LogWorld(ONE_SEGMENT)
    if not is_first_batch:
        write_transaction(world, b"first", ControlType.COMMIT, sequence=0)
    sequence = 0 if is_first_batch else 1
    write_transaction(world, b"corrupt", None, sequence=sequence)
    path, position = place_of(world, world.log.log_end_offset - 2)
    stop(world, "killed")
    world.disk.overwrite_externally(path, position + byte, b"\4")
    world.restart()
    world.give_up_holes()
    write_transaction(world, b"retried", ControlType.COMMIT, sequence=sequence)
    assert read_committed(world)[-1] == b"retried"


@pytest.mark.parametrize("end_offset", range(1, 9))
def test_new_transaction_commits_wherever_a_restored_log_has_lost_its_end(end_offset: int) -> None:
    source, world = LogWorld(ONE_SEGMENT), LogWorld(ONE_SEGMENT)
    for sequence, outcome in enumerate((ControlType.COMMIT, ControlType.ABORT, ControlType.ABORT)):
        write_transaction(source, outcome.name.encode(), outcome, sequence=sequence)
    path, position = place_of(source, end_offset)
    stop(source, "stopped")
    source.disk.shorten_externally(path, position)
    stop(world, "stopped")
    for each in source.disk.files_in(DIRECTORY):
        world.disk.replace_file(each, source.disk.read_file(each))
    world.restart()
    if world.log.damage.expected_end_offset:  # A leader does the same.
        accept_end(world.log, leader_epoch=0)
    write_transaction(world, b"new", ControlType.COMMIT, sequence=(end_offset + 2) // 3)
    assert read_committed(world) == [b"COMMIT", b"new"]


@pytest.mark.parametrize("is_marker_truncated", [False, True])
def test_transaction_that_was_open_stays_open_when_the_log_loses_its_end(is_marker_truncated: bool) -> None:
    world = LogWorld(ONE_SEGMENT)
    marker_offset = write_transaction(world, b"first", ControlType.COMMIT if is_marker_truncated else None, sequence=0)
    if is_marker_truncated:
        world.log.truncate_to(marker_offset, Reason.DIVERGENCE)
    path, position = place_of(world, world.append(b"unrelated").base_offset)
    stop(world, "killed")
    world.disk.shorten_externally(path, position)
    world.restart()
    accept_end(world.log, leader_epoch=0)
    assert world.log.producers.open_transactions() == [(7, 0)]


@pytest.mark.parametrize("restarts", [1, 2])
@pytest.mark.parametrize("how", STOPS)
def test_leader_writes_the_abort_marker_again_that_its_log_lost_at_the_end(how: str, restarts: int) -> None:
    world = LogWorld(ONE_SEGMENT)
    path, position = place_of(world, write_transaction(world, b"first", ControlType.ABORT, sequence=0))
    stop(world, how)
    world.disk.shorten_externally(path, position + 40)
    for _ in range(restarts):
        world.restart()
    accept_end(world.log, leader_epoch=0)
    write_transaction(world, b"second", ControlType.COMMIT, sequence=1)
    assert read_committed(world) == [b"second"]


@pytest.mark.parametrize("capacity_bytes", range(0, 320, 20))
def test_failed_write_of_a_lost_abort_marker_loses_no_abort(capacity_bytes: int) -> None:
    world = LogWorld(ONE_SEGMENT)
    for producer_id in (7, 8):
        world.append(b"aborted", producer_id=producer_id, producer_epoch=0, base_sequence=0, is_transactional=True)
    path, position = world.log.segments.active.log_path, world.log.size_bytes
    world.append(b"lost")
    for producer_id in (7, 8):
        world.end_transaction(ControlType.ABORT, producer_id=producer_id)
    stop(world, "stopped")
    world.disk.shorten_externally(path, position)
    world.restart()
    world.disk.capacity_bytes = capacity_bytes
    with contextlib.suppress(ApiError):
        accept_end(world.log, leader_epoch=0)
    world.disk.capacity_bytes = None
    world.restart()
    accept_end(world.log, leader_epoch=0)
    assert world.log.producers.open_transactions() == []
    entries = world.log.segments.active.transaction_index.entries
    assert [(entry.producer_id, entry.first_offset, entry.last_offset) for entry in entries] == [(7, 0, 2), (8, 1, 3)]


@pytest.mark.parametrize("how", STOPS)
@pytest.mark.parametrize("outcome", [ControlType.ABORT, ControlType.COMMIT])
def test_transaction_keeps_its_outcome_when_the_segment_of_its_marker_is_removed(how: str, outcome: ControlType) -> None:
    world = LogWorld(ONE_SEGMENT)
    write_transaction(world, b"first", None, sequence=0)
    world.log.roll()
    world.end_transaction(outcome, producer_id=7)
    world.log.roll()
    write_transaction(world, b"second", ControlType(1 - outcome), sequence=1)
    stop(world, how)
    world.disk.remove_externally(f"{DIRECTORY}/{2:020}.log")
    for _ in range(2):
        world.restart()
        assert world.give_up_holes() == [(2, 3)]
        assert read_committed(world) == [b"first" if outcome is ControlType.COMMIT else b"second"]
        stop(world, how)


@pytest.mark.parametrize("how", STOPS)
def test_transaction_index_is_rebuilt_if_no_checksum_confirms_it(how: str) -> None:
    world = LogWorld()
    world.manager.registered(5)
    write_transaction(world, b"aborted", ControlType.ABORT, sequence=0)
    path = world.log.segments.active.transaction_index.path
    world.log.roll()
    write_transaction(world, b"committed", ControlType.COMMIT, sequence=1)
    world.flush()
    stop(world, how)
    for removed in (path, f"data/{BOUNDS_FILE}"):
        world.disk.remove_externally(removed)
    world.restart()
    assert read_committed(world) == [b"committed"]


def test_stray_log_gets_the_transaction_index_of_a_missing_segment() -> None:
    world = LogWorld(ONE_SEGMENT)
    write_transaction(world, b"first", None, sequence=0)
    world.log.roll()
    world.end_transaction(ControlType.ABORT, producer_id=7)
    world.log.roll()
    world.append(b"second")
    stop(world, "stopped")
    world.disk.remove_externally(f"{DIRECTORY}/{2:020}.log")
    index = world.disk.read_file(f"{DIRECTORY}/{2:020}.txnindex")
    world.restart()
    world.log.truncate_to(0, world.log.new_stray_log("a test", lambda event: None))
    assert world.disk.read_file(f"{DIRECTORY}.1-stray/{2:020}.txnindex") == index


@pytest.mark.parametrize("damage", ["remove", "flip"])
def test_damaged_transaction_index_is_rebuilt(damage: str) -> None:
    world = LogWorld(ONE_SEGMENT)
    write_transaction(world, b"aborted", ControlType.ABORT, sequence=0)
    path = world.log.segments.active.transaction_index.path
    stop(world, "stopped")
    world.disk.remove_externally(path) if damage == "remove" else world.disk.flip_bit(path, 9)
    world.restart()
    assert read_committed(world) == []


def test_shortened_time_index_does_not_let_retention_delete_records_early() -> None:
    world = LogWorld(attrs.evolve(SMALL, retention_ms=10))
    for number in range(12):
        world.append(b"value", timestamp=1_000 * number)
    first = world.log.segments[0]
    stop(world, "stopped")
    world.disk.shorten_externally(first.time_index.path, 12)
    world.restart()
    assert world.log.retention(first.max_timestamp, world.log.log_end_offset) == 0


@pytest.mark.parametrize("offset", [4, 5, 6, 9])
def test_truncation_at_a_hole_leaves_a_log_that_continues(offset: int) -> None:
    world = filled(ONE_SEGMENT)
    path, position = place_of(world, 5)
    world.disk.flip_bit(path, position + HEADER_SIZE)
    world.restart()
    world.log.truncate_to(offset, Reason.DIVERGENCE)
    end_offset = world.log.log_end_offset
    assert end_offset == offset
    world.append(b"next", epoch=3)
    world.restart()
    assert world.give_up_holes() == ([(5, 6)] if offset > 5 else [])
    assert world.values() == [*(value for value in VALUES[:end_offset] if value != VALUES[5]), b"next"]


def test_batches_that_cover_a_hole_let_a_reader_reach_the_last_stable_offset() -> None:
    world = LogWorld(ONE_SEGMENT)
    world.append(b"before")
    world.log.roll()
    world.append(b"lost")
    write_transaction(world, b"undecided", None, sequence=0)
    world.log.roll()
    world.append(b"after")
    stop(world, "stopped")
    world.disk.remove_externally(f"{DIRECTORY}/{1:020}.log")
    world.restart()
    assert world.give_up_holes() == [(1, 4)]
    covering = world.log.read(1, max_bytes=1 << 20).records[0]  # A move to another log directory stores these batches.
    assert world.log.last_stable_offset(world.log.log_end_offset) in [header.base_offset for _, header in batches(covering)]


def test_compaction_waits_until_the_loss_of_a_hole_is_accepted() -> None:
    world = CompactWorld()
    for value in VALUES:
        world.append((b"key", value))
    world.disk.flip_bit(world.log.segments[0].log_path, HEADER_SIZE + 8)
    size_bytes = world.log.size_bytes
    world.restart()
    world.log.damage.confirm()  # The replica leads.
    world.clean()
    assert world.log.size_bytes == size_bytes
    world.log.damage.accept_loss()
    world.clean()
    assert world.log.size_bytes < size_bytes and not world.log.damage.holes


def test_compaction_waits_until_changed_files_match_the_leaders_log() -> None:
    """The checkpointed high watermark may cover the uncommitted records of a restored directory."""
    world = CompactWorld()
    for value in VALUES:
        world.append((b"key", value))
    size_bytes = world.log.size_bytes
    world.log.damage.is_unconfirmed = True
    world.clean()
    assert world.log.size_bytes == size_bytes
    world.log.damage.confirm()
    world.clean()
    assert world.log.size_bytes < size_bytes


@pytest.mark.parametrize("has_bounds", [True, False])
def test_directory_of_an_earlier_topic_is_not_adopted(has_bounds: bool) -> None:
    """The offset checkpoints have only the name of a topic, so they prove nothing."""
    world = filled()
    stop(world, "stopped")
    world.disk.remove_externally(f"{DIRECTORY}/partition.metadata")
    if not has_bounds:
        world.disk.remove_externally(f"data/{BOUNDS_FILE}")
    manager = world._new_manager()
    run_to_completion(manager.adopting(KEY._replace(topic_id=bytes(16)), "events"))
    assert len(manager) == 0


@pytest.mark.parametrize("start_count", [1, 2])
def test_log_without_a_topic_id_is_adopted_with_its_log_start_offset(start_count: int) -> None:
    """A process that gets no metadata cannot adopt the log, and writes its checkpoints without it."""
    world = filled()
    world.log.advance_log_start(2)
    stop(world, "stopped")
    world.disk.remove_externally(f"{DIRECTORY}/partition.metadata")
    for _ in range(start_count - 1):
        world.manager = world._new_manager()
        world.shut_down_cleanly()
        world.disk.kill()
    manager = world._new_manager()
    run_to_completion(manager.adopting(KEY, "events"))
    assert [(log.log_start_offset, log.log_end_offset) for log in manager] == [(2, len(VALUES))]


@pytest.mark.parametrize("change", ["truncated", "segment removed"])
def test_cleaner_offset_does_not_outlive_the_records_that_were_compacted(change: str) -> None:
    """The cleaner reads no keys below its offset, so it would remove a tombstone there and keep the value."""
    world = filled()
    world.log.clean_end_offset = 20
    stop(world, "stopped")
    world.restart()
    assert world.log.clean_end_offset == 20
    path, _ = place_of(world, 15)
    if change == "truncated":
        world.log.truncate_to(0, Reason.DAMAGE)
        for value in VALUES:
            world.append(value, epoch=3)
    stop(world, "killed")
    if change == "segment removed":
        world.disk.remove_externally(path)
    world.restart()
    assert world.log.clean_end_offset == 0


def transact(world: LogWorld, value: bytes, *, producer_id: int, sequence: int) -> None:
    world.append(value, producer_id=producer_id, producer_epoch=0, base_sequence=sequence, is_transactional=True)


def copy_of(world: LogWorld) -> LogWorld:
    """Returns a follower that has fetched the whole log."""
    follower = LogWorld(ONE_SEGMENT)
    while follower.log.log_end_offset < world.log.log_end_offset:
        follower.log.append_as_follower(world.log.read(follower.log.log_end_offset, max_bytes=1 << 20).records[0])
    return follower


@pytest.mark.parametrize("lost_producer", [7, 8])
def test_hole_of_one_offset_gets_the_commit_marker_that_no_other_marker_replaces(lost_producer: int) -> None:
    world = LogWorld(ONE_SEGMENT)
    for producer_id in (7, 8):
        transact(world, b"committed-%d" % producer_id, producer_id=producer_id, sequence=0)
    world.log.roll()
    world.end_transaction(ControlType.COMMIT, producer_id=lost_producer)
    world.log.roll()
    transact(world, b"committed too", producer_id=15 - lost_producer, sequence=1)
    world.end_transaction(ControlType.COMMIT, producer_id=15 - lost_producer)
    stop(world, "stopped")
    world.disk.remove_externally(f"{DIRECTORY}/{2:020}.log")
    world.restart()
    assert world.give_up_holes() == [(2, 3)]
    assert read_committed(copy_of(world)) == [b"committed-7", b"committed-8", b"committed too"]


@pytest.mark.parametrize("has_snapshots", [True, False])
def test_abort_marker_without_an_index_entry_does_not_reach_across_a_hole(has_snapshots: bool) -> None:
    """Such a marker remains when compaction has removed the aborted records."""
    world = LogWorld(ONE_SEGMENT)
    write_transaction(world, b"committed", None, sequence=0)
    world.log.roll()
    world.end_transaction(ControlType.COMMIT, producer_id=7)
    world.log.roll()
    world.end_transaction(ControlType.ABORT, producer_id=7)
    stop(world, "stopped")
    for path in list(world.disk.files_in(DIRECTORY)):
        if path == f"{DIRECTORY}/{2:020}.log" or (path.endswith(".snapshot") and not has_snapshots):
            world.disk.remove_externally(path)
    world.restart()
    assert world.give_up_holes() == [(2, 3)]
    assert read_committed(world) == [b"committed"]


def test_snapshot_proves_that_an_aborted_transaction_began_before_a_hole() -> None:
    world = LogWorld(ONE_SEGMENT)
    write_transaction(world, b"aborted", None, sequence=0)
    world.log.roll()
    world.append(b"unrelated")
    world.log.roll()
    world.end_transaction(ControlType.ABORT, producer_id=7)
    stop(world, "stopped")
    for name in (f"{2:020}.log", f"{3:020}.txnindex"):
        world.disk.remove_externally(f"{DIRECTORY}/{name}")
    world.restart()
    assert world.give_up_holes() == [(2, 3)]
    assert read_committed(world) == []


@pytest.mark.parametrize("has_gaps", [False, True])
def test_read_never_skips_a_batch_whose_base_offset_is_too_low(has_gaps: bool) -> None:
    for offset in range(1, 20, 2):
        world = filled(attrs.evolve(ONE_SEGMENT, index_interval_bytes=1 if offset % 4 == 1 else 400))
        if has_gaps:
            world.log.note_gaps()
        path, position = place_of(world, offset)
        stop(world, "stopped")
        world.disk.overwrite_externally(path, position, struct.pack(">q", offset - 1))
        world.restart()
        with pytest.raises(ApiError):
            world.log.read(offset, max_bytes=1 << 20)


@pytest.mark.slow
@pytest.mark.parametrize("max_bytes", [1, 200, 1 << 20])
@pytest.mark.parametrize("offset", [4, 5, 6])
def test_no_flipped_bit_in_a_header_lets_reads_stall_or_skip_records(offset: int, max_bytes: int) -> None:
    """Each read continues where the last one says that it ended, as a share group does. It gets all records, or an error."""
    for byte, bit, length in product(range(HEADER_SIZE), (1, 16), (1, 2)):
        world = filled()
        path, position = place_of(world, offset)
        stop(world, "stopped")
        world.disk.overwrite_externally(path, position + byte, bytes([world.disk.read_file(path)[position + byte] ^ bit]))
        world.restart()
        with contextlib.suppress(ApiError):
            assert world.values(end_offset=offset + length, max_bytes=max_bytes) == VALUES[: offset + length], (byte, bit, length)


def test_roll_does_not_append_to_a_file_that_has_come_back_while_the_broker_ran() -> None:
    world = filled()
    path, base_offset = world.log.segments.active.log_path, world.log.segments.active.base_offset
    content = world.disk.read_file(path)
    stop(world, "stopped")
    world.disk.remove_externally(path)
    world.restart()
    assert world.log.log_end_offset == base_offset
    world.disk.replace_file(path, content)
    world.log.roll()
    with pytest.raises(ApiError):
        world.append(b"new", epoch=9)
    world.restart()
    assert world.values() == VALUES


def test_wrong_leader_epoch_for_a_hole_does_not_hide_intact_batches() -> None:
    world = filled(ONE_SEGMENT)
    path, position = place_of(world, 15)
    stop(world, "stopped")
    world.disk.flip_bit(path, position + HEADER_SIZE + 8)
    world.disk.replace_file(f"{DIRECTORY}/leader-epoch-checkpoint", b"0\n3\n0 0\n1 10\n2 2")  # The last line lacks a digit.
    world.restart()
    assert world.log.epochs.entries == [(0, 0), (1, 10), (2, 20)]


@pytest.mark.parametrize("is_last", [False, True])
def test_kill_after_any_step_of_a_scan_keeps_the_entry_of_a_lost_abort_marker(is_last: bool) -> None:
    for step_count in count():
        world = LogWorld(ONE_SEGMENT)
        path, position = place_of(world, write_transaction(world, b"aborted", ControlType.ABORT, sequence=0))
        if not is_last:
            world.append(b"unrelated")
        stop(world, "killed")
        world.disk.overwrite_externally(path, position, bytes(HEADER_SIZE))
        expected = Expectation(bounds=world.log.bounds, knows_start=True, knows_end=True, may_be_torn=False)
        arguments = {"topic": "events", "partition": 0, "topic_id": KEY.topic_id, "config": ONE_SEGMENT, "expected": expected}
        steps = opening_log(world.disk, DIRECTORY, log_start_offset=0, recovery_point=0, clean=False, observe=print, **arguments)
        steps_done = len(list(islice(steps, step_count)))
        world.restart()
        assert [entry.first_offset for entry in world.log.aborted_transactions(0, 3)] == [0]
        if steps_done < step_count:
            break


def test_stray_log_gets_the_index_entries_of_a_segment_that_is_copied_in_part() -> None:
    world = LogWorld(ONE_SEGMENT)
    for sequence in range(2):
        write_transaction(world, b"aborted", ControlType.ABORT, sequence=sequence)
    _, second = world.log.aborted_transactions(0, 6)
    world.log.truncate_to(3, world.log.new_stray_log("a test", lambda event: None))
    assert decode_aborted(world.disk.read_file(f"{DIRECTORY}.1-stray/{3:020}.txnindex")) == [second]


@pytest.mark.parametrize("seed", range(10))
def test_records_that_are_set_aside_survive_a_power_failure(seed: int) -> None:
    world = LogWorld(ONE_SEGMENT)
    for sequence in range(2):
        write_transaction(world, b"aborted", ControlType.ABORT, sequence=sequence)
    world.flush()
    world.log.truncate_to(3, world.log.new_stray_log("a test", lambda event: None))
    stray_files = {path: world.disk.read_file(path) for path in world.disk.files_in(f"{DIRECTORY}.1-stray")}
    world.power_failure(seed)
    assert {path: world.disk.read_file(path) for path in stray_files if world.disk.exists(path)} == stray_files


def test_records_that_are_missing_among_restored_segments_are_damage() -> None:
    world = filled()
    backup = after_retention(world)
    stop(world, "stopped")
    for number, (path, data) in enumerate(backup.items()):
        world.disk.replace_file(path, data if number else data[:-1])
    world.restart()
    assert world.log.damage.is_damaged


def test_segment_that_was_moved_away_and_does_not_come_back_is_damage() -> None:
    """Other replicas have its records, because no broker has deleted them."""
    world = filled()
    first, second = (segment.log_path for segment in list(world.log.segments)[:2])
    data = world.disk.read_file(first)
    stop(world, "stopped")
    for path in (first, second):
        world.disk.remove_externally(path)
    world.restart()
    stop(world, "stopped")
    world.disk.replace_file(first, data)
    world.restart()
    assert world.log.damage.is_damaged


def test_commit_marker_whose_control_flag_is_corrupt_still_ends_its_transaction() -> None:
    world = LogWorld(ONE_SEGMENT)
    path, position = place_of(world, write_transaction(world, b"committed", ControlType.COMMIT, sequence=0))
    write_transaction(world, b"aborted", ControlType.ABORT, sequence=1)
    stop(world, "killed")
    world.disk.overwrite_externally(path, position + 22, b"\x10")  # Only the flag of a transactional batch remains.
    world.restart()
    assert world.give_up_holes() == [(2, 3)]
    assert read_committed(world) == [b"committed"]


@pytest.mark.parametrize(
    ("offset", "is_header_intact", "starts"),
    [(10, True, [0, 10, 20]), (9, True, [0, 10, 20]), (10, False, [0, 10, 20]), (9, False, [0, 9, 20]), (15, False, [0, 10, 20])],
)
def test_hole_between_unrecorded_leader_epochs_never_extends_the_earlier_one(
    offset: int, is_header_intact: bool, starts: list[int]
) -> None:
    """A follower would otherwise keep its diverging records of that epoch."""
    world = filled(ONE_SEGMENT)
    path, position = place_of(world, offset)
    stop(world, "killed")
    world.disk.delete(f"{DIRECTORY}/leader-epoch-checkpoint")
    world.disk.overwrite_externally(path, position + (HEADER_SIZE if is_header_intact else 0), bytes(range(100, 108)))
    world.restart()
    assert world.log.epochs.entries == list(enumerate(starts))


def test_last_batch_keeps_its_leader_epoch_if_its_checksum_is_wrong() -> None:
    world = filled(ONE_SEGMENT)
    world.append(b"last", epoch=5)
    path, position = place_of(world, len(VALUES))
    stop(world, "killed")
    world.disk.flip_bit(path, position + HEADER_SIZE + 8)
    world.restart()
    assert world.log.epochs.entries[-1] == (5, len(VALUES))


@pytest.mark.parametrize("change", [-1, 1, 100])
def test_cleaner_leaves_a_log_alone_whose_base_offsets_are_out_of_order(change: int) -> None:
    world = CompactWorld()
    for value in VALUES:
        world.append((b"key", value))
    offset = world.log.segments[0].next_offset - 1
    path, position = place_of(world, offset)
    size_bytes = world.log.size_bytes
    world.disk.overwrite_externally(path, position, struct.pack(">q", offset + change))
    world.clean()
    assert world.log.size_bytes == size_bytes and world.log.damage.needs_scan


@pytest.mark.parametrize("how", STOPS)
@pytest.mark.parametrize("foreign_count", [1, 3])
def test_batches_of_another_log_in_a_hole_do_not_extend_the_log(foreign_count: int, how: str) -> None:
    world = filled(ONE_SEGMENT)
    path, position = place_of(world, 3)
    stop(world, how)
    foreign = [replicated(600 + number, 0, b"foreign") for number in range(foreign_count)]
    world.disk.overwrite_externally(path, position, b"".join([bytes(HEADER_SIZE), *foreign]))
    world.restart()
    world.log.damage.suspect("a read has found a corrupt batch")
    world.restart()
    [(start_offset, end_offset)] = world.give_up_holes()
    assert (start_offset, world.log.log_end_offset) == (3, len(VALUES))
    assert world.values() == VALUES[:3] + VALUES[end_offset:]


def test_batch_inside_a_record_does_not_replace_that_record_when_its_header_is_lost() -> None:
    world = LogWorld(ONE_SEGMENT)
    for offset in range(3):
        world.append(bytes(build_batch([Record(0, 1, None, b"archived")], base_offset=offset, leader_epoch=0)))
    path, position = place_of(world, 1)
    stop(world, "killed")
    world.disk.overwrite_externally(path, position, bytes(HEADER_SIZE))
    world.restart()
    assert world.give_up_holes() == [(1, 2)]


@pytest.mark.parametrize("is_deleted_first", [True, False])
@pytest.mark.parametrize("is_transactional", [True, False])
def test_no_flipped_bit_in_the_header_of_a_deleted_batch_hides_later_records(is_transactional: bool, is_deleted_first: bool) -> None:
    for position, bit in product(range(21, HEADER_SIZE), (1, 16)):
        world = LogWorld(ONE_SEGMENT)
        for sequence in range(2):
            start_offset = world.log.log_end_offset
            world.append(b"%d" % sequence, producer_id=7, producer_epoch=0, base_sequence=sequence, is_transactional=is_transactional)
            if is_transactional:
                world.end_transaction(ControlType.COMMIT, producer_id=7)
        if is_deleted_first:
            world.log.advance_log_start(start_offset)
        path = world.log.segments[0].log_path
        stop(world, "killed")
        world.disk.overwrite_externally(path, position, bytes([world.disk.read_file(path)[position] ^ bit]))
        world.restart()
        world.log.advance_log_start(start_offset)
        assert read_committed(world) == [b"1"], (position, bit)


@pytest.mark.parametrize("is_kept", [True, False])
def test_power_failure_during_a_repair_does_not_make_the_log_start_later(is_kept: bool) -> None:
    """Such a replica would never fetch its first records again."""
    for seed in range(40):
        world = filled()
        world.flush()
        world.log.truncate_to(0, world.log.new_stray_log("a test", world.observed.append) if is_kept else Reason.DAMAGE)
        world.disk.crash(random.Random(seed))
        world.restart()
        assert world.log.log_start_offset == 0, seed


@pytest.mark.parametrize("is_deleted_first", [True, False])
def test_hole_below_the_log_start_offset_leaves_no_transaction_open(is_deleted_first: bool) -> None:
    world = LogWorld(ONE_SEGMENT)
    path, position = place_of(world, write_transaction(world, b"deleted", ControlType.COMMIT, sequence=0))
    world.append(b"later")
    if is_deleted_first:
        world.log.advance_log_start(3)
        world.flush()
    stop(world, "stopped")
    world.disk.flip_bit(path, position + HEADER_SIZE + 8)
    for each in [each for each in world.disk.files_in(DIRECTORY) if each.endswith(".snapshot")]:
        world.disk.remove_externally(each)
    world.disk.remove_externally(f"{DIRECTORY}/leader-epoch-checkpoint")
    world.restart()
    world.log.advance_log_start(3)
    assert not world.log.damage.is_damaged and read_committed(world) == [b"later"]


@pytest.mark.parametrize("how", STOPS)
def test_deleted_records_stay_deleted_if_the_checkpoint_is_corrupt(how: str) -> None:
    world = filled(ONE_SEGMENT)
    world.log.advance_log_start(15)
    stop(world, how)
    world.disk.replace_file("data/log-start-offset-checkpoint", bytes(8))
    world.restart()
    assert world.values() == VALUES[15:]


@pytest.mark.parametrize("how", STOPS)
@pytest.mark.parametrize("tail_count", [1, 3], ids=["as long", "longer"])
def test_restored_log_with_a_newer_epoch_at_the_recorded_end_is_incomplete(how: str, tail_count: int) -> None:
    """A leader had committed a record of the older epoch in place of that tail, so the stored high watermark does not cover the tail."""
    world = LogWorld(ONE_SEGMENT)
    world.append(b"first", epoch=0)
    for _ in range(tail_count):
        world.append(b"uncommitted", epoch=1)
    stop(world, "stopped")
    backup = {path: world.disk.read_file(path) for path in world.disk.files_in(DIRECTORY)}
    world.restart()
    world.log.truncate_to(1, Reason.DIVERGENCE)
    world.append(b"committed", epoch=0)
    world.manager.checkpoint({KEY: 2})
    stop(world, how)
    for path, data in backup.items():
        world.disk.replace_file(path, data)
    world.restart()
    assert KEY in world.manager.verification.incomplete
    assert world.manager.checkpointed_high_watermark(KEY) == 0


def test_follower_that_appends_to_an_emptied_log_is_complete_after_a_kill() -> None:
    leader, follower = LogWorld(ONE_SEGMENT), LogWorld(ONE_SEGMENT)
    for offset in range(2):
        follower.log.advance_log_start(offset)
        leader.append(b"value", epoch=3)
        follower.log.append_as_follower(leader.log.read(offset, max_bytes=1 << 20).records[0])
    stop(follower, "killed")
    follower.restart()
    assert not follower.manager.verification.incomplete


@pytest.mark.parametrize("how", STOPS)
def test_deletion_whose_segments_are_gone_survives_the_loss_of_its_checkpoint(how: str) -> None:
    """The followers that have missed the deletion learn it from `deleted_end_offset`."""
    world = filled()
    after_retention(world)
    start_offset = world.log.log_start_offset
    stop(world, how)
    world.disk.remove_externally(f"{DIRECTORY.rpartition('/')[0]}/{LOG_START_OFFSET_FILE}")
    world.restart()
    assert world.log.deleted_end_offset == start_offset > 0


def test_only_segment_that_returns_does_not_bring_its_deleted_records_back() -> None:
    world = filled(ONE_SEGMENT)
    world.log.advance_log_start(3)
    path = world.log.segments.active.log_path
    stop(world, "stopped")
    data = world.disk.read_file(path)
    world.disk.remove_externally(path)
    world.restart()
    stop(world, "stopped")
    world.disk.replace_file(path, data)
    world.restart()
    assert world.values() == VALUES[3:]


def test_start_with_an_offline_log_does_not_make_its_deleted_records_seem_restored() -> None:
    world = filled()
    start_offset = world.log.segments[2].base_offset
    world.log.advance_log_start(start_offset)
    stop(world, "stopped")
    unreadable = f"{DIRECTORY}/{0:020}.txnindex"
    world.disk.make_dir(unreadable)
    world.disk.kill()
    world.manager = world._new_manager()
    world.disk.delete(unreadable)
    world.restart()
    assert world.values() == VALUES[start_offset:]


@pytest.mark.parametrize("value", [b"value-15", b"of another size"], ids=["the index fits", "the index does not fit"])
def test_log_that_ends_later_than_it_was_closed_is_incomplete(value: bytes) -> None:
    world = filled(ONE_SEGMENT)
    path = world.log.segments.active.log_path
    older = world.disk.read_file(path)
    world.log.truncate_to(15, Reason.DIVERGENCE)
    for _ in range(5):
        world.append(value, epoch=3)
    stop(world, "stopped")
    world.disk.replace_file(path, older)
    world.restart()
    assert KEY in world.manager.verification.incomplete


def test_follower_that_copies_the_rest_of_a_hole_gets_its_commit_markers() -> None:
    world = LogWorld(ONE_SEGMENT)
    write_transaction(world, b"committed", None, sequence=0)
    world.log.roll()
    world.append(b"unrelated")
    follower = copy_of(world)
    world.end_transaction(ControlType.COMMIT, producer_id=7)
    world.log.roll()
    write_transaction(world, b"aborted", ControlType.ABORT, sequence=1)
    stop(world, "stopped")
    world.disk.remove_externally(f"{DIRECTORY}/{2:020}.log")
    world.restart()
    copy_hole(follower, world, world.log.damage.holes[0])
    follower.log.append_as_follower(world.log.read(4, max_bytes=1 << 20).records[0])
    for _ in range(2):
        assert follower.give_up_holes() == [(3, 4)]
        assert read_committed(follower) == [b"committed"]
        follower.restart()


def test_abort_marker_in_a_hole_does_not_end_an_earlier_transaction_on_a_follower() -> None:
    world = LogWorld(ONE_SEGMENT)
    write_transaction(world, b"first", None, sequence=0)
    follower = copy_of(world)
    world.log.roll()
    world.end_transaction(ControlType.COMMIT, producer_id=7)
    write_transaction(world, b"aborted", ControlType.ABORT, sequence=1)
    world.log.roll()
    write_transaction(world, b"third", ControlType.COMMIT, sequence=2)
    stop(world, "stopped")
    world.disk.remove_externally(f"{DIRECTORY}/{2:020}.log")
    world.restart()
    assert world.give_up_holes() == [(2, 6)]
    for offset in (2, 6):
        follower.log.append_as_follower(world.log.read(offset, max_bytes=1 << 20).records[0])
    assert read_committed(follower) == read_committed(world) == [b"first", b"third"]


def test_log_without_segments_keeps_no_snapshot_of_its_former_records() -> None:
    world = filled(ONE_SEGMENT)
    stop(world, "stopped")
    world.disk.remove_externally(world.log.segments.active.log_path)
    world.restart()
    assert not [path for path in world.disk.files_in(DIRECTORY) if path.endswith(".snapshot")]


def test_active_segment_without_its_time_index_keeps_its_max_timestamp() -> None:
    world = LogWorld(attrs.evolve(ONE_SEGMENT, index_interval_bytes=1))
    for timestamp in (9_000, 1_000, 1_000, 1_000):
        world.append(b"value", timestamp=timestamp, wall_ms=9_000)
    stop(world, "stopped")
    world.disk.remove_externally(world.log.segments.active.time_index.path)
    world.restart()
    assert world.log.segments.active.max_timestamp == 9_000


def test_deleted_hole_does_not_put_a_producer_out_of_order() -> None:
    world = LogWorld(ONE_SEGMENT)
    for sequence in range(3):
        world.append(b"value", producer_id=7, producer_epoch=0, base_sequence=sequence)
    path, position = place_of(world, 2)
    stop(world, "killed")
    world.disk.flip_bit(path, position + HEADER_SIZE + 8)
    world.restart()
    world.log.advance_log_start(3)
    assert world.append(b"value", producer_id=7, producer_epoch=0, base_sequence=1).duplicate
    assert world.append(b"next", producer_id=7, producer_epoch=0, base_sequence=3).base_offset == 3
    with pytest.raises(ApiError, match="Out of order"):
        world.append(b"gap", producer_id=7, producer_epoch=0, base_sequence=5)


def test_deletion_keeps_a_transaction_open_whose_remaining_batch_is_corrupt() -> None:
    world = LogWorld(ONE_SEGMENT)
    for sequence in range(2):
        write_transaction(world, b"value", None, sequence=sequence)
    places = [place_of(world, offset) for offset in (0, 2)]
    stop(world, "killed")
    for path, position in places:
        world.disk.flip_bit(path, position + HEADER_SIZE + 8)
    world.restart()
    world.log.advance_log_start(1)
    assert world.log.last_stable_offset(4) == 1


def test_batch_with_a_corrupt_offset_delta_holds_the_last_stable_offset_back() -> None:
    world = LogWorld(ONE_SEGMENT)
    world.append(b"a", b"b", b"c", b"d", producer_id=7, producer_epoch=0, base_sequence=0, is_transactional=True)
    world.append(b"unrelated")
    path, position = place_of(world, 0)
    stop(world, "killed")
    world.disk.overwrite_externally(path, position + 26, b"\2")
    world.restart()
    assert world.log.damage.holes[0].batches, "a consumer can get this batch"
    assert world.log.last_stable_offset(5) == 0


@pytest.mark.parametrize("first_zero", [17, 21, 22, 23, 43, 53])
def test_commit_marker_that_ends_in_zeros_does_not_let_the_next_abort_reach_back(first_zero: int) -> None:
    world = LogWorld(ONE_SEGMENT)
    path, position = place_of(world, write_transaction(world, b"committed", ControlType.COMMIT, sequence=0))
    size_bytes = world.log.size_bytes - position
    write_transaction(world, b"aborted", ControlType.ABORT, sequence=1)
    stop(world, "killed")
    world.disk.overwrite_externally(path, position + first_zero, bytes(size_bytes - first_zero))
    world.restart()
    assert world.give_up_holes() == [(2, 3)]
    assert read_committed(world) == [b"committed"]


def test_examination_ends_although_retention_keeps_deleting_segments() -> None:
    world = LogWorld()
    for _ in range(200):
        world.append(b"value")
    log = world.log
    world.disk.flip_bit(log.segments[len(log.segments) - 2].log_path, HEADER_SIZE + 8)
    log.damage.suspect("a read has found a corrupt batch")
    assert KEY in world.manager.damaged, "the controller must not wait for the examination"
    for step, _ in enumerate(world.manager.examining(log)):
        if step % 4 == 3:
            log.advance_log_start(log.segments[1].base_offset)
            assert log.retention(2_000, log.log_end_offset) == 1
    assert log.damage.is_damaged and len(log.segments) > 15


def test_follower_gets_the_commit_marker_of_a_hole_before_and_after_the_repair_of_a_later_one() -> None:
    """The follower keeps the batches that it gets for an accepted hole, and replaces those of the later one."""
    world = LogWorld(ONE_SEGMENT)
    marker_offset = write_transaction(world, b"committed", ControlType.COMMIT, sequence=0)
    offsets = [world.append(b"unrelated").base_offset for _ in range(3)]
    for offset in (marker_offset, offsets[1]):
        path, position = place_of(world, offset)
        stop(world, "stopped")
        world.disk.overwrite_externally(path, position, bytes(HEADER_SIZE))
        world.restart()
        world.log.damage.suspect("a read has found a corrupt batch")
        run_to_completion(world.manager.examining(world.log))
        if offset == marker_offset:
            world.log.damage.accept_loss()
    assert world.log.damage.lost_commits == {marker_offset: 7, offsets[1]: 7}
    world.log.truncate_to(offsets[1], Reason.DAMAGE)
    assert read_committed(world) == read_committed(copy_of(world)) == [b"committed"]


def test_commit_in_a_hole_survives_the_loss_of_the_end_of_the_log() -> None:
    world = LogWorld(ONE_SEGMENT)
    path, position = place_of(world, write_transaction(world, b"committed", ControlType.COMMIT, sequence=0))
    world.append(b"unrelated")
    _, end_position = place_of(world, world.append(b"unrelated").base_offset)
    stop(world, "stopped")
    world.disk.flip_bit(path, position + HEADER_SIZE)
    world.restart()
    world.log.damage.suspect("a read has found a corrupt batch")
    world.give_up_holes()
    stop(world, "stopped")
    world.disk.shorten_externally(path, end_position)
    world.restart()
    assert read_committed(world) == [b"committed"]


def test_transaction_across_a_hole_is_aborted_when_a_repair_fetches_its_marker_again() -> None:
    """While the segment of that marker is missing, the log takes the transaction for committed."""
    world = LogWorld(ONE_SEGMENT)
    write_transaction(world, b"aborted", None, sequence=0)
    path, position = place_of(world, 1)
    world.append(b"unrelated")
    world.log.roll()
    marker_offset = world.end_transaction(ControlType.ABORT, producer_id=7).base_offset
    marker = bytes(world.log.read(marker_offset, max_bytes=1).records[0])
    world.log.roll()
    world.append(b"unrelated")
    stop(world, "stopped")
    world.disk.overwrite_externally(path, position, bytes(HEADER_SIZE))
    for each in world.disk.files_in(DIRECTORY):
        if f"{marker_offset:020}" in each:
            world.disk.remove_externally(each)
    world.restart()
    world.log.truncate_to(marker_offset, Reason.DAMAGE)
    world.log.append_as_follower(marker)
    assert [entry.first_offset for entry in world.log.aborted_transactions(0, 1)] == [0]


def test_commit_in_a_hole_survives_a_truncation_inside_that_hole() -> None:
    world = LogWorld(ONE_SEGMENT)
    marker_offset = write_transaction(world, b"committed", ControlType.COMMIT, sequence=0)
    places = [place_of(world, marker_offset), place_of(world, world.append(b"uncommitted").base_offset)]
    world.append(b"uncommitted")
    stop(world, "stopped")
    for path, position in places:
        world.disk.overwrite_externally(path, position, bytes(HEADER_SIZE))
    world.restart()
    world.log.damage.suspect("a read has found a corrupt batch")
    run_to_completion(world.manager.examining(world.log))
    world.log.truncate_to(marker_offset + 1, Reason.DIVERGENCE)
    assert (world.log.log_end_offset, world.log.producers.open_transactions()) == (marker_offset + 1, [])
    world.give_up_holes()
    assert read_committed(copy_of(world)) == [b"committed"]


def test_truncation_that_finds_a_corrupt_commit_marker_keeps_the_snapshot_that_proves_the_commit() -> None:
    world = LogWorld(ONE_SEGMENT)
    path, position = place_of(world, write_transaction(world, b"committed", ControlType.COMMIT, sequence=0))
    for _ in range(5):
        world.append(b"unrelated")
    offset = world.append(b"unrelated", producer_id=9, producer_epoch=0, base_sequence=0).base_offset
    stop(world, "stopped")
    world.disk.flip_bit(path, position + HEADER_SIZE)
    world.restart()
    assert not world.log.damage.holes
    with pytest.raises(ApiError):
        world.log.truncate_to(offset, Reason.DIVERGENCE)
    world.restart()
    world.log.truncate_to(offset, Reason.DIVERGENCE)
    world.give_up_holes()
    assert read_committed(world) == [b"committed"]


def test_truncation_of_a_log_with_a_hole_keeps_it_online_if_it_meets_new_corruption() -> None:
    world = filled()
    hole_place, (path, position) = place_of(world, 20), place_of(world, 1)
    stop(world, "stopped")
    world.disk.overwrite_externally(*hole_place, bytes(HEADER_SIZE))
    world.restart()
    world.disk.overwrite_externally(path, position, bytes(HEADER_SIZE))
    with pytest.raises(ApiError):
        world.log.truncate_to(world.log.log_end_offset - 1, Reason.DIVERGENCE)
    assert (world.log.offline_reason, world.log.damage.needs_examination) == (None, True)


def test_follower_gets_the_commit_marker_of_a_hole_after_the_truncation_of_the_next_commit() -> None:
    """Until the truncation, the later marker also ends the first transaction."""
    world = LogWorld(ONE_SEGMENT)
    marker_offset = write_transaction(world, b"committed", ControlType.COMMIT, sequence=0)
    end_offset = world.append(b"unrelated").base_offset + 1
    write_transaction(world, b"truncated", ControlType.COMMIT, sequence=1)
    path, position = place_of(world, marker_offset)
    stop(world, "stopped")
    world.disk.overwrite_externally(path, position, bytes(HEADER_SIZE))
    world.restart()
    world.log.damage.suspect("a read has found a corrupt batch")
    run_to_completion(world.manager.examining(world.log))
    world.log.damage.accept_loss()
    world.log.truncate_to(end_offset, Reason.DIVERGENCE)
    write_transaction(world, b"aborted", ControlType.ABORT, sequence=1)
    assert read_committed(world) == read_committed(copy_of(world)) == [b"committed"]
