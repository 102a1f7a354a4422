"""The final timestamp lookups may miss only the records that retention has deleted since the final read."""

from __future__ import annotations

import pytest

from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.run import Run
from raftkafka.simulation.workload.consumers.list_offsets_client import NOT_FOUND, ListOffsetsClient
from raftkafka.simulation.workload.recording import Recording

PARTITION = ("records", 0)


@pytest.mark.parametrize(("deleted_before", "is_correct"), [(0, False), (6, False), (7, True)])
def test_lookup_may_find_nothing_only_if_all_records_are_deleted(
    monkeypatch: pytest.MonkeyPatch, deleted_before: int, is_correct: bool
) -> None:
    async def find_nothing(*arguments: object) -> tuple[int, int]:
        return NOT_FOUND

    monkeypatch.setattr(ListOffsetsClient, "_request", find_nothing)
    monkeypatch.setattr(Recording, "timestamp_of", lambda self, value: 1_000 + value)
    world = Run(1, profile=Profile(node_count=1), plan=FaultPlan(), broken_rules=(), sink=None, detailed=False).world
    recording = Recording(world.heap, world.trace, {})
    recording.deletion_begins(PARTITION, deleted_before)
    client = ListOffsetsClient(client=world.add_client(), recording=recording, topic_partitions=[PARTITION], interval_ms=1)
    task = world.heap.spawn(client.check({PARTITION: [(5, 1), (6, 2)]}))
    assert world.run_until(lambda: task.ended, timeout_ms=1)
    assert (not recording.problems) == is_correct
