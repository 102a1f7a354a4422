"""Large metadata is replayed, published and written in short steps, with the same result as in one step."""

from __future__ import annotations

import itertools
from collections.abc import Generator
from typing import TypeVar

import pytest

from raftkafka.base import scheduler
from raftkafka.base.ids import NodeId, TopicId
from raftkafka.base.scheduler import STEP_US, run_to_completion
from raftkafka.broker.quorum.metadata_replay import load_snapshot, replay_entries, write_snapshot
from raftkafka.metadata.image import ImageEntry, MetadataImage
from raftkafka.metadata.records import PartitionRecord, Record, TopicRecord, encode_batch
from raftkafka.raft.driver import RaftDriver
from raftkafka.raft.effects import Committed, SnapshotLoaded
from raftkafka.raft.messages import Entry, EntryKind
from tests.broker.one_node import OneNode
from tests.metadata.snapshots import to_snapshot

Result = TypeVar("Result")
ONE = (NodeId(1),)
TOPICS, PARTITIONS = 20, 50


def records_of_topic(number: int) -> list[Record]:
    topic_id = TopicId(bytes([number]) * 16)
    partitions = [PartitionRecord(topic_id=topic_id, partition=index, replicas=ONE, isr=ONE, leader=ONE[0]) for index in range(PARTITIONS)]
    return [TopicRecord(name=f"t{number}", topic_id=topic_id), *partitions]


def run_in_steps(work: Generator[int, None, Result]) -> tuple[Result, list[int]]:
    """Runs a task to its end. Returns its result and the estimated duration of each step."""
    steps_us: list[int] = []
    while True:
        try:
            steps_us.append(next(work))
        except StopIteration as done:
            return done.value, steps_us


def test_long_log_is_replayed_in_steps() -> None:
    empty, topics = MetadataImage(cluster_id="c"), [records_of_topic(number) for number in range(TOPICS)]
    entries = [Entry(offset, 1, EntryKind.DATA, encode_batch(records), True) for offset, records in enumerate(topics)]
    entries.append(Entry(TOPICS, 2, EntryKind.LEADER_CHANGE, b"", True))
    replayed, steps_us = run_in_steps(replay_entries(empty, entries))
    expected = empty.apply_entries([*(ImageEntry(offset, 1, records) for offset, records in enumerate(topics)), ImageEntry(TOPICS, 2, ())])
    assert replayed == expected
    assert len(steps_us) > TOPICS
    assert max(steps_us) <= STEP_US


def test_one_large_entry_is_replayed_in_steps() -> None:
    records = [record for number in range(TOPICS) for record in records_of_topic(number)]
    _, steps_us = run_in_steps(replay_entries(MetadataImage(cluster_id="c"), [Entry(0, 1, EntryKind.DATA, encode_batch(records), True)]))
    assert len(steps_us) > TOPICS


def test_snapshot_is_written_and_read_in_steps() -> None:
    image, _ = MetadataImage(cluster_id="c").apply([record for number in range(TOPICS) for record in records_of_topic(number)], 7, 3)
    data, steps_us = run_in_steps(write_snapshot(image))
    assert data == to_snapshot(image)
    loaded, more = run_in_steps(load_snapshot(data))
    assert loaded == image
    assert min(len(steps_us), len(more)) > TOPICS
    assert max(*steps_us, *more) <= STEP_US


@pytest.mark.slow
def test_replica_roles_are_applied_in_steps() -> None:
    """The replicas are first hosted without a leader, because the broker is fenced. They then become leaders again."""
    node = OneNode()
    for number in range(3):
        node.create_topic(f"t{number}", partitions=200)
    node.restart()
    hosted, led = [0], [0]
    while led[-1] < 600:
        node.tick()
        replicas = [node.node.components.replicas.partition(log.key) for log in node.node.components.logs]
        hosted.append(sum(replica is not None for replica in replicas))
        led.append(sum(replica is not None and replica.leader is not None for replica in replicas))
        assert hosted[-1] == 600 or not node.node.components.services.metadata.has_assumed_roles
    assert len(set(hosted)) > 5
    assert len(set(led)) > 5
    assert node.node.components.scheduler.longest_step_us <= STEP_US


@pytest.mark.slow
def test_snapshot_may_interrupt_the_replay_and_the_writing_of_a_snapshot_at_any_step(monkeypatch: pytest.MonkeyPatch) -> None:
    """A snapshot from the leader cancels both tasks. The image must end up complete, and no older snapshot may be saved afterwards."""
    topics = [records_of_topic(number) for number in range(8)]
    entries = [Entry(offset, 1, EntryKind.DATA, encode_batch(records), True) for offset, records in enumerate(topics)]
    snapshot, _ = run_to_completion(replay_entries(MetadataImage(cluster_id="c"), entries[:7]))
    expected, _ = run_to_completion(replay_entries(snapshot, entries[7:]))
    saved: list[int] = []
    monkeypatch.setattr(RaftDriver, "save_snapshot", lambda raft, end_offset, epoch, data, now_ms: saved.append(end_offset))
    monkeypatch.setattr(scheduler, "BUDGET_US", 1)
    for steps in itertools.count():
        node = OneNode(is_up=False, **{"metadata.log.max.record.bytes.between.snapshots": "1"}).node
        publisher, tasks = node._metadata, node.components.scheduler
        publisher.take(Committed(tuple(entries[:6])), 0)
        publisher.process_pending(0)
        for _ in range(steps):
            tasks.run(0)
            publisher.process_pending(0)
        was_running = bool(tasks)
        saved.clear()
        publisher.take(SnapshotLoaded(7, 1, to_snapshot(snapshot)), 0)
        publisher.take(Committed(tuple(entries[7:])), 0)
        while publisher.process_pending(0) or tasks:
            tasks.run(0)
        assert node.components.services.image == expected
        assert saved == [8]
        if not was_running:
            break
    assert steps > 10
