"""A consumer lag monitor. Like a dashboard, it keeps fetching a group's offsets from one coordinator, and looks for another only after an
error.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.simulation.client import SimClient
from raftkafka.simulation.workload.coordinator_link import CoordinatorLink
from raftkafka.simulation.workload.groups.offsets import GroupOffsets
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition
from raftkafka.simulation.workload.recording import Recording

PAUSE_MS = 200


class LagWatcher:
    """Fetches the group's committed offsets until `running` is false."""

    def __init__(self, *, client: SimClient, recording: Recording, group: str, topic_partitions: Sequence[TopicAndPartition]) -> None:
        self.running = True
        self._client = client
        self._topic_partitions = topic_partitions
        self._process = recording.next_process()
        self._offsets = GroupOffsets(client=client, coordinator=CoordinatorLink(client, group), recording=recording)

    async def run(self) -> None:
        while self.running:
            await self._offsets.fetch(self._topic_partitions, process=self._process)
            await self._client.random_pause(PAUSE_MS)
