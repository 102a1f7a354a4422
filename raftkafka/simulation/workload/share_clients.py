"""The members of a run's share group, which reads all topics of the workload: from their beginning, or from when it comes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from raftkafka.base.errors import ErrorCode
from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from raftkafka.simulation.client import RequestLost
from raftkafka.simulation.workload.known_cluster import Slot
from raftkafka.simulation.workload.recording import Recording
from raftkafka.simulation.workload.settings import WorkloadSettings
from raftkafka.simulation.workload.share_book import ShareBook
from raftkafka.simulation.workload.share_member import ShareMember
from raftkafka.simulation.world import World

GROUP = "workers"
SET = 0
"""Of the operations on a setting."""


class ShareClients:
    """Of one run."""

    def __init__(self, world: World, settings: WorkloadSettings, recording: Recording, topics: Sequence[str]) -> None:
        self.book = ShareBook(reads_everything=not settings.share_start_ms)
        self._world = world
        self._settings = settings
        self._recording = recording
        self._topics = topics
        self._members: list[ShareMember] = []

    async def begin_at_the_start(self) -> None:
        """Until the group has the setting that lets it read what is there before it, if it should."""
        if self._settings.share_start_ms:
            return
        client = self._world.add_client()
        setting = AlterableConfig(name="share.auto.offset.reset", config_operation=SET, value="earliest")
        resource = AlterConfigsResource(resource_type=ResourceType.GROUP, resource_name=GROUP, configs=[setting])
        while True:
            try:
                response = await client.call_any_broker(
                    ApiKey.INCREMENTAL_ALTER_CONFIGS, IncrementalAlterConfigsRequest(resources=[resource])
                )
            except RequestLost:
                pass
            else:
                if response.responses[0].error_code == ErrorCode.NONE:
                    return
            await client.retry_pause()

    def start(self) -> None:
        """They begin."""
        self._members = [
            ShareMember(
                client=self._world.add_client(),
                recording=self._recording,
                settings=self._settings,
                group=GROUP,
                topics=self._topics,
                book=self.book,
            )
            for _ in range(self._settings.share_members)
        ]
        for member in self._members:
            self._world.heap.spawn(self._run(member))

    async def _run(self, member: ShareMember) -> None:
        await self._world.heap.sleep(self._settings.share_start_ms)
        await member.run()

    def stop(self) -> None:
        for member in self._members:
            member.running = False

    def unread(self, logs: Mapping[Slot, Sequence[tuple[int, int]]], log_starts: Mapping[str, int]) -> list[str]:
        """What the group is not done with."""
        return self.book.unread(logs, log_starts)
