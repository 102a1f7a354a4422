"""No checksum covers the base offset or the leader epoch of a batch. A log must still never believe a wrong one."""

from __future__ import annotations

from itertools import product

import attrs
import pytest

from raftkafka.base.errors import ApiError, CorruptRecord
from raftkafka.storage.checkpoints import LEADER_EPOCH_FILE, encode_leader_epochs
from raftkafka.storage.record_batch import HEADER_SIZE, LENGTH_OVERHEAD, ControlType, batches
from raftkafka.storage.removal import Reason
from tests.storage.log_world import KEY, SMALL, LogWorld, replicated
from tests.storage.test_holes import ONE_SEGMENT, VALUES, filled, place_of, stop

BITS = {"base offset": [(7, bit) for bit in (0, 1, 4)], "leader epoch": [(15, bit) for bit in (0, 1, 3)]}
"""The bytes of a header and their bits that the test flips."""


def read_headers(world: LogWorld, start_offset: int, *, max_bytes: int) -> list[tuple[int, int]]:
    """Returns the base offset and the leader epoch of the batches that a follower gets before a read fails."""
    found = []
    offset = start_offset
    try:
        while offset < world.log.log_end_offset:
            read = world.log.read(offset, max_bytes=max_bytes)
            found += [(header.base_offset, header.partition_leader_epoch) for data in read.records for _, header in batches(data)]
            offset = read.next_offset
    except ApiError:
        assert world.log.damage.is_damaged or world.log.damage.needs_examination
        return found
    raise AssertionError(f"the reads did not notice the damage: {found}")


@pytest.mark.slow
@pytest.mark.parametrize("has_gaps", [False, True], ids=["dense", "compacted"])
@pytest.mark.parametrize("max_bytes", [1, 1 << 20])
@pytest.mark.parametrize("field", BITS)
def test_flipped_bit_in_any_header_is_found_before_a_reader_gets_that_batch(field: str, max_bytes: int, has_gaps: bool) -> None:
    for offset in range(len(VALUES)):
        for byte, bit in BITS[field]:
            world = filled(attrs.evolve(SMALL, segment_bytes=1_000))
            if has_gaps:
                world.log.note_gaps()
            path, position = place_of(world, offset)
            stop(world, "stopped")
            flipped = world.disk.read_file(path)[position + byte] ^ 1 << bit
            world.disk.overwrite_externally(path, position + byte, bytes([flipped]))
            world.restart()
            if KEY in world.manager.verification.incomplete and not world.log.damage.holes:
                assert world.values() == VALUES[:offset] == VALUES[:-1]
                continue
            assert read_headers(world, offset, max_bytes=max_bytes) == [], (offset, bit)
            assert world.give_up_holes() == [(offset, offset + 1)], (offset, bit)
            assert world.log.epochs.entries == [(0, 0), (1, 10), (2, 20)], (offset, bit)


@pytest.mark.parametrize("offset", [3, 5, 29], ids=["within the segment", "last of the segment", "last of the log"])
def test_zeros_up_to_a_base_offset_do_not_move_that_batch_to_offset_zero(offset: int) -> None:
    world = filled(ONE_SEGMENT if offset == 29 else attrs.evolve(SMALL, segment_bytes=500))
    path, position = place_of(world, offset)
    assert path == place_of(world, 0)[0]
    stop(world, "stopped")
    world.disk.overwrite_externally(path, 0, bytes(position + 8))
    world.restart()
    world.give_up_holes()
    assert world.values() == VALUES[offset + 1 :]


def with_open_transaction() -> LogWorld:
    """Returns a log with two committed transactions, an open one from offset 4 to 11, and a last record that will diverge."""
    world = LogWorld(ONE_SEGMENT)
    for sequence in range(10):
        world.append(b"value", producer_id=7, producer_epoch=0, base_sequence=sequence, is_transactional=True)
        if sequence < 2:
            world.end_transaction(ControlType.COMMIT, producer_id=7)
    world.append(b"diverged", producer_id=8, producer_epoch=0, base_sequence=0)
    return world


@pytest.mark.slow
@pytest.mark.parametrize("offset", [0, 1, 3, 4, 5, 11])
def test_truncation_derives_no_transaction_from_a_flipped_bit_in_any_header(offset: int) -> None:
    for byte, bit in product(range(HEADER_SIZE), (1, 16, 32, 128)):
        world = with_open_transaction()
        path, position = place_of(world, offset)
        world.disk.overwrite_externally(path, position + byte, bytes([world.disk.read_file(path)[position + byte] ^ bit]))
        try:
            world.log.truncate_to(12, Reason.DIVERGENCE)
        except ApiError:
            assert world.log.is_corrupt
            continue
        # A first batch without the transactional flag affects no other batch, and a read finds its wrong checksum.
        first_offset = 5 if (offset, byte, bit) == (4, 22, 16) else 4
        assert (world.log.producers.open_transactions(), world.log.last_stable_offset(12)) == ([(7, first_offset)], first_offset), byte
        world.end_transaction(ControlType.ABORT, producer_id=7)
        assert world.log.last_stable_offset(13) == 13, (byte, bit)


@pytest.mark.parametrize("added_bytes", [256, 1 << 24], ids=["the next batches", "beyond the end"])
def test_truncation_skips_no_marker_because_of_a_corrupt_length(added_bytes: int) -> None:
    world = LogWorld(attrs.evolve(ONE_SEGMENT, index_interval_bytes=0))
    world.append(b"value", producer_id=7, producer_epoch=0, base_sequence=0, is_transactional=True)
    world.append(b"corrupt")
    world.end_transaction(ControlType.COMMIT, producer_id=7)
    for value in (b"x" * 105, b"a", b"b", b"c"):
        world.append(value)
    world.append(b"diverged", producer_id=8, producer_epoch=0, base_sequence=0)
    path, position = place_of(world, 1)
    length = place_of(world, 2)[1] - position - LENGTH_OVERHEAD
    assert place_of(world, 4)[1] - place_of(world, 2)[1] == 256
    world.disk.overwrite_externally(path, position + 8, (length ^ added_bytes).to_bytes(4))
    with pytest.raises(ApiError):
        world.log.truncate_to(7, Reason.DIVERGENCE)
    assert world.log.is_corrupt


@pytest.mark.parametrize("how", ["stopped", "killed"])
def test_older_epoch_checkpoint_does_not_make_the_only_batch_of_the_last_epoch_corrupt(how: str) -> None:
    world = filled()
    world.log.append_as_follower(replicated(len(VALUES), 3, b"last"))
    world.manager.checkpoint({KEY: world.log.log_end_offset})
    stop(world, "stopped")
    if how == "killed":
        world.restart()
        world.log.damage.suspect("the next start must scan the log")
        stop(world, how)
    world.disk.replace_file(f"{world.log.directory}/{LEADER_EPOCH_FILE}", encode_leader_epochs(world.log.epochs.entries[:-1]))
    world.restart()
    assert (world.log.damage.holes, world.log.latest_epoch(), world.values()) == ((), 3, [*VALUES, b"last"])


@pytest.mark.parametrize("is_corrupt", [True, False])
def test_last_batch_of_a_restored_log_has_a_far_higher_epoch_only_if_the_checkpoint_agrees(is_corrupt: bool) -> None:
    source = filled(ONE_SEGMENT)
    source.log.append_as_follower(replicated(len(VALUES), 2 if is_corrupt else 2 + (1 << 16), b"last"))
    path, position = place_of(source, len(VALUES))
    stop(source, "stopped")
    if is_corrupt:
        source.disk.overwrite_externally(path, position + 13, b"\x01")
    world = LogWorld(ONE_SEGMENT)
    stop(world, "stopped")
    for restored in (path, f"{world.log.directory}/{LEADER_EPOCH_FILE}"):
        world.disk.replace_file(restored, source.disk.read_file(restored))
    world.restart()
    assert world.log.latest_epoch() == (2 if is_corrupt else 2 + (1 << 16))
    world.give_up_holes()
    assert world.values() == (VALUES if is_corrupt else [*VALUES, b"last"])


@pytest.mark.parametrize("field", ["length", "last offset delta"])
def test_lookup_verifies_the_batch_before_a_gap(field: str) -> None:
    world = LogWorld(attrs.evolve(ONE_SEGMENT, index_interval_bytes=1_000))
    for _ in range(40):
        world.append(b"first", b"second")
    path, position = place_of(world, 4)
    size_bytes = place_of(world, 6)[1] - position
    stop(world, "stopped")
    if field == "length":
        world.disk.overwrite_externally(path, position + 8, (2 * size_bytes - LENGTH_OVERHEAD).to_bytes(4))
    else:
        world.disk.overwrite_externally(path, position + 23, bytes(4))
    world.restart()
    assert read_headers(world, 6 if field == "length" else 5, max_bytes=1 << 20) == []


@pytest.mark.parametrize(("base_offset", "epoch"), [(17, 0), (1, 2)], ids=["base offset", "leader epoch"])
def test_follower_stores_no_batch_that_the_next_one_contradicts(base_offset: int, epoch: int) -> None:
    world = LogWorld(ONE_SEGMENT)
    with pytest.raises(CorruptRecord):
        world.log.append_as_follower(replicated(0, 0, b"first") + replicated(base_offset, epoch, b"second") + replicated(2, 0, b"third"))
    assert (world.values(), world.log.latest_epoch(), world.log.has_gaps) == ([b"first"], 0, False)


def test_damaged_log_that_ends_in_an_older_epoch_than_it_did_is_incomplete() -> None:
    """As a leader, it would make its followers truncate the records of the newer epoch."""
    world = filled()
    path, _ = place_of(world, len(VALUES) - 1)
    older = world.disk.read_file(path)
    world.log.truncate_to(len(VALUES) - 1, Reason.DIVERGENCE)
    world.log.append_as_follower(replicated(len(VALUES) - 1, 3, b"newer"))
    stop(world, "stopped")
    world.disk.replace_file(path, older)
    world.disk.replace_file(f"{world.log.directory}/{LEADER_EPOCH_FILE}", encode_leader_epochs(world.log.epochs.entries[:-1]))
    world.disk.remove_externally(world.log.segments[1].log_path)
    world.restart()
    assert world.log.damage.is_damaged and world.log.damage.expected_last_epoch == 3


@pytest.mark.slow
@pytest.mark.parametrize("how", ["stopped", "killed"])
@pytest.mark.parametrize("offset", range(len(VALUES) - 1))
def test_log_without_indexes_opens_with_any_wrong_base_offset(offset: int, how: str) -> None:
    """A stray log has no offset index and no time index for the part of a segment that the broker has copied."""
    for base_offset in {0, max(offset - 1, 0), offset + 2, 1 << 40} - {offset}:
        world = LogWorld(SMALL)
        for number, value in enumerate(VALUES):
            world.append(value, timestamp=1_000 + number)
        path, position = place_of(world, offset)
        stop(world, how)
        world.disk.overwrite_externally(path, position, base_offset.to_bytes(8, "big"))
        for suffix in (".index", ".timeindex"):
            world.disk.delete(path.removesuffix(".log") + suffix)
        world.restart()
        assert world.log.offline_reason is None, base_offset
        world.log.damage.suspect("a read has found a corrupt batch")
        assert world.give_up_holes() == [(offset, offset + 1)], base_offset
