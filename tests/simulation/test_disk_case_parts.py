"""The generator of disk cases covers its five choices, the operations do what they say, and the checker rejects what it must."""

from __future__ import annotations

import contextlib

import attrs
import pytest

from raftkafka.base.ids import PartitionKey, id_to_text
from raftkafka.simulation.disk import DiskFull, SimDisk
from raftkafka.simulation.disk_cases.cases import (
    Action,
    Damage,
    DeleteRecords,
    MoveLogs,
    Operation,
    Place,
    Reassign,
    RestoreStrayLog,
    Shutdown,
    Start,
    Stop,
    Undo,
    WriteUncommitted,
)
from raftkafka.simulation.disk_cases.draw import draw_case
from raftkafka.simulation.disk_cases.ledger import Ledger, Outcome
from raftkafka.simulation.disk_cases.operations import Disks
from raftkafka.simulation.disk_cases.simulated_files import SimulatedFiles, SmallDisk
from raftkafka.simulation.disk_cases.stored_logs import Abort, Batch, StoredLog, read_log, readable_batches
from raftkafka.simulation.world import Violation
from raftkafka.storage.bounds_file import LogBounds, LogState, RecordedLog, encode_bounds
from raftkafka.storage.record_batch import Record, build_batch

TOPIC_ID = bytes(range(16))
SEGMENT = f"data/t-0/{0:020}.log"
PRODUCER_ID = 7


def segment_bytes(count: int) -> bytes:
    return b"".join(build_batch([Record(offset, 1, None, b"record-%d" % offset)], base_offset=offset) for offset in range(count))


def replica(count: int = 3) -> SimulatedFiles:
    files = SimulatedFiles(SimDisk())
    files.write(SEGMENT, segment_bytes(count))
    files.write("data/t-0/partition.metadata", f"version: 0\ntopic_id: {id_to_text(TOPIC_ID)}".encode())
    return files


def offsets(files: SimulatedFiles) -> list[int]:
    return [batch.base_offset for batch in read_log(files, "t", TOPIC_ID).batches]


# The generator


@pytest.mark.slow
def test_seeds_cover_every_choice() -> None:
    cases = [draw_case(seed) for seed in range(500)]
    steps = [step for case in cases for step in case.steps]
    damages = [step for step in steps if isinstance(step, Damage)]
    assert {damage.operation for damage in damages} == set(Operation)
    assert {damage.place for damage in damages} == set(Place)
    assert {step.shutdown for step in steps if isinstance(step, Stop)} == set(Shutdown)
    assert {(len(case.replicas), case.min_isr) for case in cases} == {(1, 1), (2, 1), (2, 2), (3, 1), (3, 2)}
    assert {len({step.node_id for step in case.steps if isinstance(step, Damage)}) for case in cases} >= {1, 2, 3}
    last_starts = {tuple(step.node_ids for step in case.steps if isinstance(step, Start))[-3:] for case in cases}
    assert {((1,), (2,), (3,)), ((3,), (2,), (1,)), ()} <= last_starts
    assert {type(step) for step in steps} >= {DeleteRecords, Undo, MoveLogs, Reassign, RestoreStrayLog, WriteUncommitted}
    assert set(steps) >= set(Action)
    assert any(case.is_compacted for case in cases)


# The operations, and the reading of the files


@pytest.mark.parametrize(
    ("operation", "left"),
    [
        (Operation.REMOVE, []),
        (Operation.SHORTEN, [0]),
        (Operation.SHORTEN_TO_BATCH, [0]),
        (Operation.FLIP_BIT, [0, 2]),
        (Operation.ZERO_HEADER, [0, 2]),
        (Operation.ZERO_BLOCK, [0]),
        (Operation.COPY_BESIDE, [0, 1, 2]),
        (Operation.COPY_FROM_PEER, [0, 1, 2, 3]),
        (Operation.COPY_OVER_FROM_PEER, [0, 1, 2, 3]),
        (Operation.RESTORE, [0, 1]),
        (Operation.RESTORE_OVER, [0, 1]),
        (Operation.PUT_BACK, [0, 1, 2]),
        (Operation.MOVE_AWAY, []),
        (Operation.MOVE_BESIDE, []),
    ],
)
def test_operation_leaves_these_batches_readable_and_can_be_undone(operation: Operation, left: list[int]) -> None:
    nodes = {1: replica(2), 2: replica(4)}
    disks = Disks(nodes.__getitem__)
    disks.back_up(1, 1.0)
    nodes[1].write(SEGMENT, segment_bytes(3))
    before = nodes[1].below("data")
    peer_id = 2 if "PEER" in operation.name else None
    disks.apply(Damage(node_id=1, operation=operation, place=Place.SEGMENT, where=0.5, peer_id=peer_id))
    assert offsets(nodes[1]) == left
    disks.undo(disks.changes)
    assert (nodes[1].below("data"), nodes[1].read(SEGMENT)) == (before, segment_bytes(3))


def test_directory_is_a_replica_only_if_its_topic_id_or_log_bounds_says_so() -> None:
    files = replica()
    assert not read_log(files, "t", bytes(16)).batches
    files.remove("data/t-0/partition.metadata")
    assert offsets(files) == []
    files.write("data/replication-offset-checkpoint", b"0\n1\nt 0 3\n")
    assert offsets(files) == []
    row = RecordedLog(LogState.COMPLETE, LogBounds(end_offset=3))
    rows = {PartitionKey(TOPIC_ID, 0): row}
    bounds = encode_bounds(SimDisk(), "log-bounds", rows, lists_all_logs=True, directory_count=1, is_final=True)
    files.write("data/log-bounds", bounds)
    assert offsets(files) == [0, 1, 2]
    files.write("data/log-bounds", bounds + b"corrupt")
    assert offsets(files) == []


def test_stray_log_is_on_the_disk_but_not_in_the_replica() -> None:
    files = replica()
    files.move(SEGMENT, SEGMENT.replace("t-0", "t-0.1-stray"))
    log = read_log(files, "t", TOPIC_ID)
    assert (len(log.ids), len(log.on_disk)) == (0, 3)


def test_small_disk_has_room_again_after_a_deletion() -> None:
    disk = SmallDisk()
    disk.limit_bytes = 100
    files = SimulatedFiles(disk)
    files.write(SEGMENT, bytes(60))
    with pytest.raises(DiskFull):
        files.write(f"{SEGMENT}.copy", bytes(60))
    files.remove(SEGMENT)
    files.write(f"{SEGMENT}.copy", bytes(60))


# The ledger

FIRST, SECOND = (attrs.evolve(batch, producer_id=PRODUCER_ID) for batch in readable_batches(segment_bytes(2)))


def log_of(*batches: Batch) -> StoredLog:
    return StoredLog(batches=batches, on_disk=frozenset(batch.id for batch in batches))


def marker(*, commits: bool) -> Batch:
    return Batch(position=0, size_bytes=0, base_offset=2, end_offset=3, crc=1, producer_id=PRODUCER_ID, commits=commits)


def ledger_with(outcome: Outcome, *, witnesses: tuple[int, ...] = ()) -> Ledger:
    """The batch `FIRST` is in no transaction, and `SECOND` in one with this outcome."""
    ledger = Ledger(witnesses=witnesses)
    transaction = ledger.begin("producer", producer_id=PRODUCER_ID, version=1)
    for batch, owner in ((FIRST, None), (SECOND, transaction)):
        ledger.sent(batch, owner, Record(0, 1, b"key", b"value"))
        ledger.acknowledged(batch.id)
    transaction.outcome = outcome
    return ledger


def test_batch_is_expected_until_the_damage_has_hit_its_last_copy() -> None:
    ledger, whole, damaged = ledger_with(Outcome.COMMITTED), log_of(FIRST, SECOND), log_of(SECOND)
    ledger.damaged(before={1: whole, 2: whole}, after={1: damaged, 2: whole})
    with pytest.raises(Violation, match="batches at offset 0"):
        ledger.require_all([SECOND], damaged, "now")
    ledger.damaged(before={1: damaged, 2: whole}, after={1: damaged, 2: damaged})
    ledger.require_all([SECOND], damaged, "now")


def test_batch_that_a_broker_has_deleted_stays_expected() -> None:
    ledger = ledger_with(Outcome.COMMITTED)
    ledger.damaged(before={1: log_of(SECOND)}, after={1: log_of()})
    assert ledger.expected == {FIRST.id}


@pytest.mark.parametrize("reason", ["the leader starts later", "the loss is accepted"])
def test_batch_that_no_consumer_needs_must_still_stay_on_a_disk(reason: str) -> None:
    ledger, leader = ledger_with(Outcome.COMMITTED), log_of(SECOND)
    if reason == "the loss is accepted":
        ledger.accept_loss(leader, after_damage=leader)
    else:
        leader = attrs.evolve(leader, start_offset=SECOND.base_offset)
    ledger.require_all([SECOND], leader, "now")
    ledger.require_kept({1: leader, 2: log_of(FIRST)}, "now")
    with pytest.raises(Violation, match="no readable record is destroyed"):
        ledger.require_kept({1: leader, 2: leader}, "now")


def test_destroyed_batch_of_a_witness_may_vanish_only_with_consent() -> None:
    ledger, rest = ledger_with(Outcome.COMMITTED, witnesses=(1,)), log_of(FIRST)
    ledger.damaged(before={1: log_of(FIRST, SECOND)}, after={1: rest})
    with pytest.raises(Violation, match="no record is lost without consent"):
        ledger.require_consent([FIRST], rest, "now")
    ledger.accept_loss(rest, after_damage=rest)
    ledger.require_consent([FIRST], rest, "now")


@pytest.mark.parametrize("trace", ["a witness", "another replica", None])
def test_uncommitted_batch_may_replace_only_a_batch_that_has_left_no_trace(trace: str | None) -> None:
    ledger = ledger_with(Outcome.COMMITTED, witnesses=(1,) if trace == "a witness" else ())
    other = log_of(FIRST, SECOND) if trace == "another replica" else log_of(FIRST)
    ledger.damaged(before={1: log_of(FIRST, SECOND), 2: other}, after={1: log_of(FIRST), 2: other})
    uncommitted = attrs.evolve(SECOND, crc=1)
    with pytest.raises(Violation, match="where others were acknowledged") if trace else contextlib.nullcontext():
        ledger.require_none_replaced([FIRST, uncommitted], [uncommitted.id], "now")


def test_batch_that_no_producer_has_sent_is_rejected() -> None:
    with pytest.raises(Violation, match="no invented record appears"):
        ledger_with(Outcome.COMMITTED).require_all([FIRST, SECOND, attrs.evolve(SECOND, crc=1)], log_of(), "now")


def test_value_may_outlive_its_tombstone_on_no_replica() -> None:
    ledger = Ledger(is_compacted=True)
    tombstone = attrs.evolve(SECOND, deleted_key=b"key")
    for batch, value in ((FIRST, b"value"), (tombstone, None)):
        ledger.sent(batch, None, Record(0, 1, b"key", value))
        ledger.acknowledged(batch.id)
    ledger.require_all([], log_of(), "now")
    ledger.require_none_deleted([FIRST, tombstone], "now")
    with pytest.raises(Violation, match="no deleted key returns"):
        ledger.require_none_deleted([FIRST], "now")


def test_abort_must_hold_while_a_transaction_index_proves_it() -> None:
    ledger = ledger_with(Outcome.ABORTED)
    indexed = StoredLog(batches=(FIRST, SECOND), aborted=frozenset({Abort(PRODUCER_ID, 1, 2)}))
    ledger.damaged(before={1: log_of(FIRST, SECOND, marker(commits=False))}, after={1: indexed})
    with pytest.raises(Violation, match="no aborted record appears"):
        ledger.require_none_aborted([FIRST, SECOND], "now")
    ledger.damaged(before={1: indexed}, after={1: log_of(FIRST, SECOND)})
    ledger.require_none_aborted([FIRST, SECOND], "now")


def test_commit_must_hold_while_its_marker_is_readable() -> None:
    ledger = ledger_with(Outcome.COMMITTED)
    ledger.damaged(before={1: log_of(FIRST, SECOND, marker(commits=True))}, after={1: log_of(SECOND, marker(commits=True))})
    with pytest.raises(Violation, match="a committed record stays committed"):
        ledger.require_all_committed([], log_of(), "now")
