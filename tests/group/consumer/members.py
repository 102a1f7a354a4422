"""Simulated members that use the consumer protocol. Each sends heartbeats as a real client does, and applies the responses."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import Any

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.group.modern.changes import by_topic
from raftkafka.protocol.messages.consumer_group_describe import (
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
    DescribedGroup,
)
from raftkafka.protocol.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
    TopicPartitions,
)
from raftkafka.security.authorizer import Client
from tests.group.harness import CapturedResponse, World


class Member:
    """One member. `has` lists its partitions in the form `orders-0`."""

    def __init__(
        self, world: World, name: str, *topics: str, group: str = "g", regex: str | None = None, instance: str | None = None
    ) -> None:
        self.world = world
        self.name = name
        self.group = group
        self.topics = list(topics) if topics or regex is not None else ["orders"]
        self.regex = regex
        self.instance = instance
        self.epoch = 0
        self.partitions: list[PartitionKey] = []
        self.client: Client | None = None
        """The member's principal, for tests with ACLs."""

    def send(self, **fields: Any) -> CapturedResponse[ConsumerGroupHeartbeatResponse]:
        """Sends a heartbeat with these fields, and does not apply the response."""
        request = ConsumerGroupHeartbeatRequest(
            **{"group_id": self.group, "member_id": self.name, "member_epoch": self.epoch, "instance_id": self.instance, **fields}
        )
        heartbeat = partial(self.world.coordinator.consumer_group_heartbeat, client=self.client)
        return self.world.call(heartbeat, request, 1)

    def beat(self, **fields: Any) -> ErrorCode:
        """Sends a heartbeat, applies the response, and returns its error code."""
        response = self.send(**fields).value
        if response.error_code == ErrorCode.NONE:
            self.epoch = response.member_epoch
            if response.assignment is not None:
                self.partitions = [
                    PartitionKey(topic.topic_id, each) for topic in response.assignment.topic_partitions for each in topic.partitions
                ]
        return ErrorCode(response.error_code)

    def all_fields(self) -> dict[str, Any]:
        """Returns the fields that a client sends when it joins, and after a lost response."""
        return {
            "rebalance_timeout_ms": 60_000,
            "subscribed_topic_names": self.topics,
            "subscribed_topic_regex": self.regex,
            "topic_partitions": named(self.partitions),
        }

    def join(self, **fields: Any) -> ErrorCode:
        self.epoch, self.partitions = 0, []
        return self.beat(**{**self.all_fields(), **fields})

    def confirm(self) -> ErrorCode:
        """Reports the owned partitions, which confirms any revocation."""
        return self.beat(topic_partitions=named(self.partitions))

    def leave(self, epoch: int = -1) -> ErrorCode:
        return ErrorCode(self.send(member_epoch=epoch).value.error_code)

    @property
    def has(self) -> list[str]:
        return [f"{self.world.topics.name_of(topic_id)}-{partition}" for topic_id, partition in self.partitions]


def named(partitions: Iterable[PartitionKey]) -> list[TopicPartitions]:
    return [TopicPartitions(topic_id=topic_id, partitions=numbers) for topic_id, numbers in by_topic(partitions).items()]


def reconcile_all(*members: Member, rounds: int = 6) -> None:
    """Lets all members send heartbeats and confirm their assignments for several rounds."""
    for _ in range(rounds):
        members[0].world.advance(100)
        for member in members:
            before = list(member.partitions)
            assert member.beat() == ErrorCode.NONE
            if member.partitions != before:
                assert member.confirm() == ErrorCode.NONE


def described(world: World, group: str = "g") -> DescribedGroup:
    request = ConsumerGroupDescribeRequest(group_ids=[group])
    response: CapturedResponse[ConsumerGroupDescribeResponse] = world.call(world.coordinator.consumer_group_describe, request, 1)
    world.work()
    return response.value.groups[0]


def orders(*partitions: int) -> list[str]:
    return [f"orders-{partition}" for partition in partitions]
