"""A follower has installed a snapshot that is not durable yet. These tests check what it acknowledges and what survives a crash."""

from __future__ import annotations

import random
from collections.abc import Sequence

import xxhash

from raftkafka.base.disk import Persist
from raftkafka.base.ids import NodeId
from raftkafka.raft.driver import RaftDriver
from raftkafka.raft.effects import DriverEffect, SendMessage
from raftkafka.raft.messages import AppendRequest, AppendResponse, Entry, EntryKind, SnapshotRequest
from raftkafka.raft.store import RaftStore
from raftkafka.raft.voters import Voter, encode_voters
from raftkafka.simulation.disk import SimDisk
from tests.raft.config import RAFT_CONFIG

OLD_LEADER, NEW_LEADER = NodeId(1), NodeId(3)


def entries(start_offset: int, end_offset: int, epoch: int, *, batch_size: int = 1) -> tuple[Entry, ...]:
    return tuple(
        Entry(offset, epoch, EntryKind.DATA, f"{offset}@{epoch}".encode(), (offset + 1 - start_offset) % batch_size == 0)
        for offset in range(start_offset, end_offset)
    )


class Follower:
    """Node 2 of a three-node cluster. The test controls when its writes become durable."""

    def __init__(self) -> None:
        self.disk = SimDisk()
        self.driver = RaftDriver(
            node_id=NodeId(2),
            directory_id=bytes(16),
            voters={NodeId(node_id): Voter() for node_id in (1, 2, 3)},
            disk=self.disk,
            directory="raft",
            config=RAFT_CONFIG,
            rng=random.Random(0),
        )
        self.driver.start(0)
        self.finish()

    def finish(self) -> None:
        """Makes all writes durable."""
        while persists := [effect for effect in self.driver.drain() if isinstance(effect, Persist)]:
            for effect in persists:
                self.disk.persist(effect)
                self.driver.persisted(effect.token, 0)

    def append(self, source: NodeId, epoch: int, previous_epoch: int, base_offset: int, added: Sequence[Entry] = ()) -> None:
        request = AppendRequest(
            epoch=epoch, base_offset=base_offset, previous_epoch=previous_epoch, entries=tuple(added), high_watermark=base_offset
        )
        self.driver.receive(source, request, 0)

    def load_snapshot(self, end_offset: int, epoch: int) -> None:
        data = b"state"
        request = SnapshotRequest(
            epoch=epoch,
            end_offset=end_offset,
            snapshot_epoch=epoch,
            position=0,
            size_bytes=len(data),
            checksum=xxhash.xxh3_64_intdigest(data),
            data=data,
        )
        self.driver.receive(NEW_LEADER, request, 0)


def acknowledged_offsets(effects: Sequence[DriverEffect]) -> list[int]:
    """Returns the end offsets that the append responses among these effects acknowledge."""
    messages = [effect.message for effect in effects if isinstance(effect, SendMessage)]
    return [message.end_offset for message in messages if isinstance(message, AppendResponse)]


def test_crash_does_not_join_new_entries_to_replaced_log() -> None:
    """The old log extends past the snapshot with conflicting entries. If the snapshot is lost, the entries after it must be discarded."""
    old, new = entries(0, 12, 1, batch_size=3), entries(8, 10, 2)
    survivors: set[tuple[Entry, ...]] = set()
    for seed in range(60):
        follower = Follower()
        follower.append(OLD_LEADER, 1, 0, 0, old)
        follower.finish()
        follower.append(NEW_LEADER, 2, 0, 0)  # Makes the new epoch durable before the snapshot arrives.
        follower.finish()
        follower.load_snapshot(8, 2)
        follower.append(NEW_LEADER, 2, 2, 8, new)
        follower.driver.drain()
        follower.disk.crash(random.Random(seed))
        loaded = RaftStore(follower.disk, "raft").load()
        assert loaded.snapshot is None
        survivors.add(tuple(loaded.log.entries))
    assert survivors == {old, old[:6]}


def test_heartbeat_response_does_not_acknowledge_snapshot_before_it_is_durable() -> None:
    follower = Follower()
    follower.append(NEW_LEADER, 1, 0, 0, entries(0, 3, 1))
    follower.finish()
    follower.load_snapshot(8, 1)
    persists = [effect for effect in follower.driver.drain() if isinstance(effect, Persist)]
    follower.append(NEW_LEADER, 1, 1, 8)
    assert max(acknowledged_offsets(follower.driver.drain())) <= 3
    for effect in persists:
        follower.disk.persist(effect)
        follower.driver.persisted(effect.token, 0)
    follower.append(NEW_LEADER, 1, 1, 8)
    assert acknowledged_offsets(follower.driver.drain()) == [8]


def test_installing_snapshot_reverts_uncommitted_voter_set() -> None:
    """This also holds if the snapshot has no voter set, so that the static set applies."""
    follower = Follower()
    named = encode_voters({**follower.driver.state.voters, NodeId(4): Voter()})
    follower.append(OLD_LEADER, 1, 0, 0, [Entry(0, 1, EntryKind.VOTERS, named, True)])
    assert list(follower.driver.state.voters) == [1, 2, 3, 4]
    follower.load_snapshot(8, 2)
    assert list(follower.driver.state.voters) == [1, 2, 3]
