"""An admin client that reassigns the partitions of the workload and of `__consumer_offsets`. It also cancels reassignments, sets
replication throttles and triggers preferred leader elections.

Accepted reassignments must be complete at the end of the run (`check`), and none may get stuck (`liveness`). Each target has at least
`min.insync.replicas` replicas, so a reassignment cannot lose acknowledged records. Throttles are removed at the end.

Invariant: a partition ends up on the last accepted target, or on a target whose request had an unknown outcome. After a cancellation, or a
move that the controller started itself, the partition is not checked until another target is accepted. After a cancellation with an unknown
outcome, it is never checked again. A target of a leadership fault or of the scaler counts too, unless it was accepted before the last
target was sent.

The client never names a broker that is being drained, and never asks for more replicas than the scaler leaves brokers.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.base.observed import ObservedEvent
from raftkafka.base.texts import phrase
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest
from raftkafka.protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from raftkafka.replication.throttle import FOLLOWER_RATE, FOLLOWER_REPLICAS, LEADER_RATE, LEADER_REPLICAS
from raftkafka.simulation.client import RequestLost
from raftkafka.simulation.cluster_queries import node_id_of
from raftkafka.simulation.workload.admin.periodic import PeriodicClient
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition, partition_name, partition_named
from raftkafka.simulation.workload.recording import error_name
from raftkafka.simulation.workload.requests import alter_configs_request, reassignment_request
from raftkafka.simulation.world import World

TIMEOUT_MS = 3_000
TIMEOUTS_MS = (20, TIMEOUT_MS)
"""How long the controller waits for all brokers to learn of a reassignment. With the short timeout, the next one may arrive
before they do.
"""
RATES = ("20000", "200000", None)
"""Throttle rates in bytes per second. None removes the throttle."""
EXPECTED_ERRORS = frozenset(
    {
        ErrorCode.NO_REASSIGNMENT_IN_PROGRESS,
        ErrorCode.INVALID_REPLICA_ASSIGNMENT,  # a broker is not registered yet, or cancelling would need an unclean election
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,  # `__consumer_offsets` is created on first use
    }
)

Replicas = frozenset[int]


@attrs.define(eq=False, kw_only=True)
class Reassigner(PeriodicClient):
    """Runs random operations, one at a time, until `running` is false, and then removes all throttles."""

    _world: World
    _topic_partitions: Sequence[TopicAndPartition]
    _group_partitions: int
    _min_replicas: int
    _accepted: dict[TopicAndPartition, Replicas] = attrs.field(factory=dict)
    """The last accepted target of each partition, unless it has since been cancelled."""
    _sent_us: dict[TopicAndPartition, int] = attrs.field(factory=dict)
    """When the last accepted target of each partition was sent."""
    _late: dict[TopicAndPartition, dict[Replicas, None]] = attrs.field(factory=dict)
    """Targets whose requests had an unknown outcome. They may take effect at any time."""
    _late_cancels: dict[TopicAndPartition, None] = attrs.field(factory=dict)
    _moved_us: dict[TopicAndPartition, int] = attrs.field(factory=dict)
    """The time at which the controller last moved a replica of each partition on its own."""

    async def _run_operation(self) -> None:
        rng = self._client.rng
        await rng.choice((self.reassign, self.reassign, self.reassign, self.reassign, self.cancel, self.elect, self.throttle))()

    async def _clean_up(self) -> None:
        for name in self._world.members:
            while name in self._world.members and not await self._set_rate(node_id_of(name), None):
                await self._client.retry_pause()

    # Operations

    async def reassign(self) -> None:
        """Reassigns a few partitions to random replica lists of random length."""
        rng = self._client.rng
        targets: dict[TopicAndPartition, list[int] | None] = {}
        for topic_partition in self._random_partitions():
            count = rng.randint(self._min_replicas, min(self._world.settings.node_count, self._min_replicas + 2))
            targets[topic_partition] = rng.sample(self._staying_brokers(), count)
            self._world.partition_moves.named_by_reassigner.add(TopicPartition(*topic_partition))
        await self._alter("events.reassign", targets)

    async def cancel(self) -> None:
        await self._alter("events.cancel-reassignment", dict.fromkeys(self._random_partitions()))

    async def elect(self) -> None:
        """Triggers a preferred leader election for all partitions."""
        try:
            response = await self._client.call_any_broker(
                ApiKey.ELECT_LEADERS, ElectLeadersRequest(election_type=0, topic_partitions=None, timeout_ms=TIMEOUT_MS)
            )
        except RequestLost:
            return
        count = sum(len(topic.partition_result) for topic in response.replica_election_results)
        self._recording.note(self._client.name, phrase("events.elect-preferred", count=count, error_code=error_name(response.error_code)))

    async def throttle(self) -> None:
        """Sets or removes one broker's replication throttle, and marks all replicas of the workload's topics as throttled."""
        rng = self._client.rng
        await self._set_rate(rng.choice(self._staying_brokers()), rng.choice(RATES))

    async def _set_rate(self, node_id: int, rate: str | None) -> bool:
        """Sets a broker's throttle rate, and returns whether that definitely succeeded. Throttles must be removed at the end, because a
        rate may be below the produce rate.
        """
        request = throttle_request(node_id, rate, list(dict.fromkeys(topic for topic, _ in self._topic_partitions)))
        try:
            response = await self._client.call_any_broker(ApiKey.INCREMENTAL_ALTER_CONFIGS, request)
        except RequestLost:
            return False
        codes = [each.error_code for each in response.responses]
        text = " ".join(map(error_name, codes))
        self._recording.note(
            self._client.name, phrase("events.throttle" if rate else "events.lift-throttle", broker=node_id, rate=rate, errors=text)
        )
        return not any(codes)

    def _staying_brokers(self) -> list[int]:
        return [node_id_of(name) for name in self._world.staying_members]

    def _random_partitions(self) -> list[TopicAndPartition]:
        rng = self._client.rng
        if self._group_partitions and rng.random() < 0.2:
            return [(OFFSETS_TOPIC, rng.choice(range(self._group_partitions)))]
        return rng.sample(list(self._topic_partitions), rng.randint(1, min(3, len(self._topic_partitions))))

    async def _alter(self, message_id: str, targets: dict[TopicAndPartition, list[int] | None]) -> None:
        request = reassignment_request(targets.items(), timeout_ms=self._client.rng.choice(TIMEOUTS_MS))
        text = ", ".join(
            partition_name(topic_partition) + (f" to {replicas}" if replicas else "") for topic_partition, replicas in targets.items()
        )
        begun_us = self._client.heap.now_us
        try:
            response = await self._client.call_any_broker(ApiKey.ALTER_PARTITION_REASSIGNMENTS, request)
        except RequestLost as lost:
            self._recording.note(self._client.name, phrase(message_id, partitions=text, result=phrase("events.no-response")))
            if lost.sent:
                self._unsure(targets)
            return
        codes = self._codes(response)
        errors = " ".join(map(error_name, codes.values())) or error_name(response.error_code)
        self._recording.note(self._client.name, phrase(message_id, partitions=text, result=errors))
        if response.error_code:
            self._unsure(targets)  # REQUEST_TIMED_OUT, or the controller was deposed
            return
        for topic_partition, replicas in targets.items():
            self._handle_response(topic_partition, replicas, codes[topic_partition], begun_us)

    def _codes(self, response: Any) -> dict[TopicAndPartition, int]:
        return {(topic.name, each.partition_index): each.error_code for topic in response.responses for each in topic.partitions}

    def _unsure(self, targets: dict[TopicAndPartition, list[int] | None]) -> None:
        for topic_partition, replicas in targets.items():
            if replicas is None:
                self._accepted.pop(topic_partition, None)
                self._late_cancels[topic_partition] = None
            else:
                self._late.setdefault(topic_partition, {})[frozenset(replicas)] = None

    def on_event(self, who: str, what: ObservedEvent) -> None:
        """Stops checking a partition when the controller moves one of its replicas on its own."""
        if what.kind == "replica-moving":
            topic_partition = partition_named(str(what.fields["partition"]))
            self._accepted.pop(topic_partition, None)
            self._moved_us[topic_partition] = self._client.heap.now_us

    def _handle_response(self, topic_partition: TopicAndPartition, replicas: list[int] | None, code: int, begun_us: int) -> None:
        if code and code not in EXPECTED_ERRORS:
            self._recording.problem(
                f"{self._client.name}: reassignment of {partition_name(topic_partition)} was rejected with {error_name(code)}"
            )
        if replicas is None and code in (ErrorCode.NONE, ErrorCode.NO_REASSIGNMENT_IN_PROGRESS):
            # A broker forwards a cancellation again after a controller change, and the second attempt fails if the first one succeeded.
            self._accepted.pop(topic_partition, None)
        elif self._moved_us.get(topic_partition, -1) >= begun_us:
            self._accepted.pop(topic_partition, None)  # the client cannot know whether its request or the controller's move came first
        elif replicas is not None and code == ErrorCode.NONE and topic_partition not in self._late_cancels:
            self._accepted[topic_partition] = frozenset(replicas)
            self._sent_us[topic_partition] = begun_us

    # Final check

    async def check(self) -> None:
        """Reports each partition whose replicas match none of its possible targets."""
        topics = dict.fromkeys(topic for topic, _ in self._accepted)
        if not topics:
            return
        request = MetadataRequest(topics=[MetadataRequestTopic(name=topic) for topic in topics], allow_auto_topic_creation=False)
        response = await self._client.call_with_retries(ApiKey.METADATA, request)
        found = {
            (topic.name, each.partition_index): frozenset(each.replica_nodes) for topic in response.topics for each in topic.partitions
        }
        for topic_partition, accepted in self._accepted.items():
            of_others = self._world.partition_moves.targets_since(TopicPartition(*topic_partition), self._sent_us[topic_partition])
            possible = [accepted, *self._late.get(topic_partition, {}), *of_others]
            if found.get(topic_partition) not in possible:
                wanted = " or ".join(str(sorted(each)) for each in possible)
                self._recording.problem(
                    f"{partition_name(topic_partition)} is on {sorted(found.get(topic_partition, ()))}, but was reassigned to {wanted}"
                )


def throttle_request(node_id: int, rate: str | None, topics: Sequence[str]) -> IncrementalAlterConfigsRequest:
    """Returns the config changes that throttle a broker's out-of-sync replicas of these topics, or that remove the throttle if `rate` is
    None.
    """
    rates = {LEADER_RATE: rate, FOLLOWER_RATE: rate}
    replicas = {LEADER_REPLICAS: "*", FOLLOWER_REPLICAS: "*"}
    return alter_configs_request((ResourceType.BROKER, str(node_id), rates), *((ResourceType.TOPIC, topic, replicas) for topic in topics))
