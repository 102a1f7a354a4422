"""After a crash, the store recovers all durable data and a prefix of the remaining writes."""

from __future__ import annotations

import contextlib
import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from raftkafka.base.disk import Persist
from raftkafka.base.formats import NewerFormat
from raftkafka.base.ids import NodeId
from raftkafka.raft.effects import Snapshot
from raftkafka.raft.frames import encode_frame
from raftkafka.raft.inspection import Distrust
from raftkafka.raft.log import RaftLog
from raftkafka.raft.messages import Entry, EntryKind
from raftkafka.raft.store import RaftStore
from raftkafka.simulation.disk import DiskFull, SimDisk


def batch(base_offset: int, epoch: int, count: int = 1) -> list[Entry]:
    return [Entry(base_offset + i, epoch, EntryKind.DATA, f"{base_offset + i}@{epoch}".encode(), i == count - 1) for i in range(count)]


def persist(disk: SimDisk, store: RaftStore) -> None:
    writes, syncs = store.begin_persist()
    disk.persist(Persist(1, writes, syncs))
    store.complete_persist()


def opened(disk: SimDisk) -> RaftStore:
    store = RaftStore(disk, "raft")
    store.load()
    persist(disk, store)
    return store


def segment_path(disk: SimDisk) -> str:
    return "raft/" + next(name for name in disk.list_dir("raft") if name.startswith("log-"))


@pytest.mark.parametrize("seed", range(150))
def test_recovery_keeps_durable_entries_and_a_prefix_of_the_rest(seed: int) -> None:
    """Runs random appends, truncations, snapshots, fsyncs and crashes, and compares the store with a model."""
    rng = random.Random(seed)
    disk = SimDisk()
    store, log, epoch = opened(disk), RaftLog(), 1
    durable: list[Entry] = []
    for _ in range(60):
        match rng.choice(("append", "append", "append", "cut", "snapshot", "reset", "persist", "persist", "kill", "crash")):
            case "append":
                entries = batch(log.end_offset, epoch, rng.randint(1, 3))
                log.append(entries)
                store.write_entries(entries[0].offset, entries)
            case "cut" if log.end_offset > log.start_offset:
                ends = [log.start_offset] + [e.offset + 1 for e in log.entries(log.start_offset, log.end_offset) if e.ends_batch]
                start = rng.choice(ends)
                epoch += 1
                log.truncate(start)
                del durable[max(0, start - log.start_offset) :]
                entries = batch(start, epoch)
                log.append(entries)
                store.write_entries(start, entries)
            case "snapshot" if log.end_offset > log.start_offset:
                ends = [e.offset + 1 for e in log.entries(log.start_offset, log.end_offset) if e.ends_batch]
                end = rng.choice(ends)
                durable = durable[end - log.start_offset :]
                log.trim(end)
                store.write_snapshot(Snapshot(end_offset=end, epoch=log.start_epoch, data=b"state"), reset=False)
                persist(disk, store)
                durable = list(log.entries(log.start_offset, log.end_offset))
            case "reset":
                log.reset(log.end_offset + rng.randint(0, 5), epoch)
                store.write_snapshot(Snapshot(end_offset=log.start_offset, epoch=epoch, data=b"state"), reset=True)
                persist(disk, store)
                durable = []
            case "persist":
                persist(disk, store)
                durable = list(log.entries(log.start_offset, log.end_offset))
            case "kill":
                disk.kill()
                loaded = RaftStore(disk, "raft").load()
                assert list(loaded.log.entries) == list(log.entries(log.start_offset, log.end_offset))
                store = opened(disk)
                durable = list(loaded.log.entries)
            case "crash":
                disk.crash(rng)
                loaded = RaftStore(disk, "raft").load()
                survived = list(loaded.log.entries)
                assert loaded.distrust is None
                assert survived[: len(durable)] == durable
                assert (loaded.snapshot.end_offset if loaded.snapshot else 0) == log.start_offset
                log = RaftLog(start_offset=log.start_offset, start_epoch=log.start_epoch, entries=survived)
                store = opened(disk)
                durable = survived
            case _:
                pass


@pytest.mark.parametrize("seed", range(100))
def test_full_disk_loses_no_durable_data(seed: int) -> None:
    """The disk fills up during a random write. The node restarts once while the disk is full and again after space is freed."""
    rng = random.Random(seed)
    disk = SimDisk()
    store, durable, start = opened(disk), 0, 0
    disk.capacity_bytes = rng.randint(0, 2_000)
    with contextlib.suppress(DiskFull):
        for offset in range(1_000):
            store.write_entries(offset, batch(offset, 1))
            if rng.random() < 0.2:
                store.write_snapshot(Snapshot(end_offset=offset + 1, epoch=1, data=b"state" * rng.randint(1, 100)), reset=False)
                persist(disk, store)
                start = durable = offset + 1
            elif rng.random() < 0.5:
                persist(disk, store)
                durable = offset + 1
    assert disk.capacity_bytes == 0
    for has_power in (True, rng.random() < 0.5):
        if has_power:
            disk.kill()
        else:
            disk.crash(rng)
        loaded = RaftStore(disk, "raft").load()
        assert loaded.distrust is None
        assert (loaded.snapshot.end_offset if loaded.snapshot else 0) == start
        assert list(loaded.log.entries)[: durable - start] == [entry for at in range(start, durable) for entry in batch(at, 1)]
        disk.capacity_bytes = None
    store = opened(disk)
    end_offset = start + len(loaded.log.entries)
    store.write_entries(end_offset, batch(end_offset, 1))
    persist(disk, store)
    assert len(RaftStore(disk, "raft").load().log.entries) == end_offset + 1 - start


def test_a_vote_is_read_back() -> None:
    disk = SimDisk()
    store = opened(disk)
    store.write_vote(7, NodeId(2))
    persist(disk, store)
    disk.crash(random.Random(0))
    loaded = RaftStore(disk, "raft").load()
    assert (loaded.epoch, loaded.voted_for) == (7, 2)


def test_epoch_found_only_in_log_is_adopted_without_a_vote() -> None:
    """A power failure can leave the log ahead of the vote file. The node has sent nothing in that epoch."""
    disk = SimDisk()
    store = opened(disk)
    store.write_vote(3, NodeId(1))
    persist(disk, store)
    store.write_entries(0, batch(0, 5))
    loaded = RaftStore(disk, "raft").load()
    assert (loaded.epoch, loaded.voted_for) == (5, None)


def test_epoch_found_only_in_log_is_not_durable_until_the_next_fsync() -> None:
    """After a kill, the entries of that epoch may be only in the page cache, so the node must not respond in that epoch yet."""
    disk = SimDisk()
    opened(disk).write_entries(0, batch(0, 5))
    disk.kill()
    store = RaftStore(disk, "raft")
    assert store.load().epoch == 5
    assert not store.vote_is_durable
    persist(disk, store)
    assert store.vote_is_durable


def test_corrupt_vote_file_is_reported() -> None:
    disk = SimDisk()
    opened(disk)
    disk.flip_bit("raft/vote", 18)
    assert RaftStore(disk, "raft").load().distrust == Distrust(reason="raft/vote is damaged")


NEWER = "raft/{} was written by a newer version of raftkafka"


def files(disk: SimDisk) -> dict[str, bytes]:
    return {name: disk.read_file(f"raft/{name}") for name in disk.list_dir("raft")}


@pytest.mark.parametrize("name", ["vote", "snapshot", "initial-voters"])
def test_file_from_newer_release_is_rejected_and_left_unchanged(name: str) -> None:
    disk = SimDisk()
    store = opened(disk)
    store.write_entries(0, batch(0, 1, 3))
    persist(disk, store)
    disk.replace_file(f"raft/{name}", b"".join(encode_frame([3, "what", "nobody", "here", "knows", "yet"])))
    before = files(disk)
    with pytest.raises(NewerFormat, match=NEWER.format(name) + r" \(format 3; this one reads up to 1\)"):
        RaftStore(disk, "raft", unsafe_rename_before_fsync=True).load()
    assert files(disk) == before


@pytest.mark.parametrize(
    ("frame", "words"),
    [
        (b"RKf2" + bytes(60), r"\(format 2; this one reads up to 1\)"),
        (b"".join(encode_frame([0, 3, 1, 9, [b"what"]])), r"\(entries of kind 9; this one reads up to 2\)"),
    ],
)
def test_segment_from_newer_release_is_not_treated_as_torn_tail(frame: bytes, words: str) -> None:
    disk = SimDisk()
    store = opened(disk)
    store.write_entries(0, batch(0, 1, 3))
    persist(disk, store)
    name = f"log-{2:010}-{3:020}"
    disk.replace_file(f"raft/{name}", frame)
    with pytest.raises(NewerFormat, match=f"{NEWER.format(name)} {words}"):
        RaftStore(disk, "raft").load()


@given(st.data())
def test_flipped_bit_in_durable_entry_is_reported(data: st.DataObject) -> None:
    """Recovery reports a loss if any bit flips in a frame that a later frame records as durable."""
    disk = SimDisk()
    store = opened(disk)
    for offset in range(4):
        store.write_entries(offset, batch(offset, 1))
        persist(disk, store)
    disk.kill()
    path = segment_path(disk)
    last_frame = disk.read_file(path).rfind(b"RKf1")
    disk.flip_bit(path, data.draw(st.integers(0, last_frame - 1)), data.draw(st.integers(0, 7)))
    distrust = RaftStore(disk, "raft").load().distrust
    assert distrust is not None and distrust.required_end_offset == 4


def test_frames_after_a_non_durable_gap_are_a_torn_tail() -> None:
    """A disk can write a later page and lose an earlier one."""
    disk = SimDisk()
    store = opened(disk)
    for offset in range(3):
        store.write_entries(offset, batch(offset, 1))
    disk.kill()
    disk.flip_bit(segment_path(disk), 40)
    loaded = RaftStore(disk, "raft").load()
    assert len(loaded.log.entries) == 1
    assert loaded.log.truncated_bytes > 0
    assert not loaded.log.loss


def test_old_segments_are_deleted_only_after_snapshot_is_durable() -> None:
    disk = SimDisk()
    store = opened(disk)
    store.write_entries(0, batch(0, 1))
    persist(disk, store)
    store.write_snapshot(Snapshot(end_offset=1, epoch=1, data=b"state"), reset=False)
    writes, syncs = store.begin_persist()
    assert any(name.startswith("log-") for name in disk.list_dir("raft"))
    disk.persist(Persist(1, writes, syncs))
    store.complete_persist()
    assert disk.list_dir("raft") == ["snapshot", "vote"]
