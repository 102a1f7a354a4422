"""The share group of a run. It consumes all topics of the workload, from the earliest offsets or from the time at which it starts."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition, partition_name
from raftkafka.simulation.workload.recording import Recording
from raftkafka.simulation.workload.requests import alter_configs_request
from raftkafka.simulation.workload.settings import WorkloadSettings
from raftkafka.simulation.workload.share.deliveries import ShareDeliveries
from raftkafka.simulation.workload.share.member import ShareMember
from raftkafka.simulation.world import World

GROUP = "workers"


class ShareClients:
    """The share group members of one run."""

    def __init__(self, world: World, settings: WorkloadSettings, recording: Recording, topics: Sequence[str]) -> None:
        self.deliveries = ShareDeliveries(reads_everything=not settings.share_start_ms)
        self._world = world
        self._settings = settings
        self._recording = recording
        self._topics = topics
        self._members: list[ShareMember] = []

    async def configure_offset_reset(self) -> None:
        """Sets the group's `share.auto.offset.reset` to `earliest`, unless the group starts late. Retries until that succeeds."""
        if self._settings.share_start_ms:
            return
        client = self._world.add_client()
        request = alter_configs_request((ResourceType.GROUP, GROUP, {"share.auto.offset.reset": "earliest"}))
        await client.call_with_retries(
            ApiKey.INCREMENTAL_ALTER_CONFIGS, request, until=lambda response: not response.responses[0].error_code
        )

    def start(self) -> None:
        """Starts the members."""
        self._members = [
            ShareMember(
                client=self._world.add_client(),
                recording=self._recording,
                settings=self._settings,
                group=GROUP,
                topics=self._topics,
                deliveries=self.deliveries,
            )
            for _ in range(self._settings.share_members)
        ]
        for member in self._members:
            self._world.heap.spawn(self._run(member))

    async def _run(self, member: ShareMember) -> None:
        await self._world.heap.sleep(self._settings.share_start_ms)
        await member.run()

    def catch_up(self) -> None:
        """Lets the members read their backlog without waiting at idle brokers."""
        for member in self._members:
            member.is_catching_up = True

    def stop(self) -> None:
        for member in self._members:
            member.running = False

    def unread(self, logs: Mapping[TopicAndPartition, Sequence[tuple[int, int]]], log_starts: Mapping[str, int]) -> list[str]:
        """Describes each partition that the group has not finished consuming.

        The group may skip records that were deleted, even if a crash has since undone the deletion before its checkpoint.
        """
        first_offsets = dict(log_starts)
        for topic_partition, deleted_offset in self._recording.deleted.items():
            name = partition_name(topic_partition)
            first_offsets[name] = max(first_offsets.get(name, 0), deleted_offset)
        return self.deliveries.unread(logs, first_offsets)
