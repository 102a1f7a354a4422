"""An admin client that changes dynamic configs of topics, brokers and groups while the other clients run.

Every value is safe: no change allows the cluster to lose an acknowledged record, except to retention, which the checkers expect. The
invariant G1 checks that the changes take effect.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from raftkafka.base.errors import ErrorCode
from raftkafka.controller.policy import MIN_INSYNC_REPLICAS
from raftkafka.metadata.configs import CLUSTER_DEFAULT, ResourceType
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.simulation.client import Address, RequestLost
from raftkafka.simulation.cluster_queries import newest_image
from raftkafka.simulation.workload.recording import Recording, error_name
from raftkafka.simulation.workload.requests import alter_configs_request
from raftkafka.simulation.workload.settings import WorkloadSettings
from raftkafka.simulation.world import CLIENT_PORT, World

Values = Mapping[str, tuple[str | None, ...]]
"""The values of each config. None deletes the config, so that the next level applies."""

TOPIC_CONFIGS: Values = {
    "file.delete.delay.ms": ("0", "200", None),
    "flush.ms": ("300", None),
    "index.interval.bytes": ("1", "300", None),
    "max.message.bytes": ("500000", None),
    "segment.bytes": ("1048576", None),
    "segment.index.bytes": ("80", None),
    "segment.jitter.ms": ("100", None),
    "segment.ms": ("300", "1000", None),
}
RETENTION_CONFIGS: Values = {"retention.bytes": ("2000", "20000", None), "retention.ms": ("300", "2000", None)}
"""These apply only to the topics of the plain producers, whose checkers expect retention."""
TABLE_CONFIGS: Values = {
    "cleanup.policy": ("compact", "compact,delete"),
    "max.compaction.lag.ms": ("500", None),
    "min.cleanable.dirty.ratio": ("0.01", "0.5"),
    "min.compaction.lag.ms": ("200", None),
}
"""These apply only to the compacted topics."""
BROKER_CONFIGS: Values = {
    "log.cleaner.backoff.ms": ("50", "500", None),
    "log.cleaner.dedupe.buffer.size": ("2000000", None),
    "log.cleaner.io.max.bytes.per.second": ("200000", None),
    "log.index.interval.bytes": ("100", None),
    "log.roll.ms": ("500", None),
    "log.segment.delete.delay.ms": ("100", None),
    "message.max.bytes": ("600000", None),
}
GROUP_CONFIGS: Values = {"consumer.assignment.interval.ms": ("0", "300", None)}

WATCH_INTERVAL_MS = 200
EXPECTED_ERRORS = (ErrorCode.NONE, ErrorCode.REQUEST_TIMED_OUT, ErrorCode.NOT_CONTROLLER, ErrorCode.BROKER_ID_NOT_REGISTERED)


class Resource(NamedTuple):
    type: ResourceType
    name: str


class ConfigAdmin:
    """Makes random changes until `running` is false. From then on it keeps min.insync.replicas at its first value."""

    def __init__(
        self,
        *,
        world: World,
        recording: Recording,
        settings: WorkloadSettings,
        topics: Sequence[str],
        table_topics: Sequence[str],
        other_topics: Sequence[str],
        group: str,
    ) -> None:
        self.running = True
        self._world = world
        self._client = world.add_client()
        self._recording = recording
        self._settings = settings
        self._min_isr = str(settings.min_insync_replicas)
        self._topics = [Resource(ResourceType.TOPIC, name) for name in (*topics, *table_topics, *other_topics)]
        brokers = [Resource(ResourceType.BROKER, name) for name in (CLUSTER_DEFAULT, *(name[1:] for name in world.members))]
        higher_min_isr: Values = {MIN_INSYNC_REPLICAS: (self._min_isr, str(settings.min_insync_replicas + 1))}
        choices = [
            (self._topics, higher_min_isr),
            (self._topics, higher_min_isr),
            (self._topics, TOPIC_CONFIGS),
            ([each for each in self._topics if each.name in topics], RETENTION_CONFIGS),
            ([each for each in self._topics if each.name in table_topics], TABLE_CONFIGS),
            (brokers, BROKER_CONFIGS),
            ([Resource(ResourceType.GROUP, group)] if settings.consumer_protocol_share else [], GROUP_CONFIGS),
        ]
        self._choices = [(resources, values) for resources, values in choices if resources]

    async def run(self) -> None:
        rng, heap = self._client.rng, self._client.heap
        while self.running:
            resources, values = rng.choice(self._choices)
            names = rng.sample(list(values), min(len(values), rng.randint(1, 2)))
            resource = rng.choice(resources)
            changes = {name: rng.choice(values[name]) for name in names}
            if "cleanup.policy" in changes:  # The checkers of a table expect every key, but the brokers may have a short retention.
                changes["retention.ms"] = "-1"
            await self._alter(resource, changes)
            await self._client.random_pause(self._settings.config_interval_ms)
        while True:  # A request without a response may take effect at any later time.
            for topic in self._topics:
                image = newest_image(self._world)
                if image is not None and image.configs.get(*topic).get(MIN_INSYNC_REPLICAS) != self._min_isr:
                    await self._alter(topic, {MIN_INSYNC_REPLICAS: self._min_isr})
            await heap.sleep(WATCH_INTERVAL_MS)

    async def _alter(self, resource: Resource, values: Mapping[str, str | None]) -> None:
        request = alter_configs_request((resource.type, resource.name, values))
        try:
            if resource.type is ResourceType.BROKER and resource.name != CLUSTER_DEFAULT:
                response = await self._client.call(Address(f"n{resource.name}", CLIENT_PORT), ApiKey.INCREMENTAL_ALTER_CONFIGS, request)
            else:
                response = await self._client.call_any_broker(ApiKey.INCREMENTAL_ALTER_CONFIGS, request)
        except RequestLost:
            return
        code = response.responses[0].error_code
        changes = ", ".join(f"{name}={value}" for name, value in values.items())
        text = f"set {changes} for {resource.type.name.lower()} {resource.name or 'default'}: {error_name(code)}"
        self._recording.note(self._client.name, text)
        if code not in EXPECTED_ERRORS:
            self._recording.problem(f"{self._client.name}: {text}")
