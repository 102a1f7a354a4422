"""An admin client that creates, deletes and expands topics, alters and describes their configs, and deletes groups.

It uses scratch topics, to which no producer writes. At the end of a run, `check_topics` verifies that its changes took effect.

Invariant: an operation that definitely failed changed nothing. An operation with an unknown outcome may take effect at any later time.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Any

import attrs

from jepsen_like.history import OpType
from raftkafka.base.errors import ErrorCode
from raftkafka.base.texts import phrase
from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreatableTopicConfig, CreateTopicsRequest
from raftkafka.protocol.messages.delete_groups import DeleteGroupsRequest
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from raftkafka.protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from raftkafka.simulation.client import RequestLost, SimClient
from raftkafka.simulation.workload.admin.periodic import PeriodicClient
from raftkafka.simulation.workload.recording import Recording, error_name
from raftkafka.simulation.workload.requests import alter_configs_request

TIMEOUT_MS = 3_000
CONFIG_KEY = "retention.ms"
FIRST_RETENTION_MS = 600_000_000
SCRATCH_TOPICS = ("scratch-a", "scratch-b", "scratch-c")

UNKNOWN_OUTCOME_ERRORS = frozenset({ErrorCode.REQUEST_TIMED_OUT, ErrorCode.NOT_CONTROLLER, ErrorCode.UNKNOWN_SERVER_ERROR})
"""Error codes that leave the outcome unknown: the operation may still have taken effect."""
ALREADY_APPLIED_ERRORS = frozenset({ErrorCode.TOPIC_ALREADY_EXISTS, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.INVALID_PARTITIONS})
"""Error codes that a repeated operation gets if its first attempt succeeded. As in Apache Kafka, a broker forwards a request again if the
controller loses its leadership while handling it.
"""


@attrs.frozen(kw_only=True)
class TopicState:
    """A possible state of a topic in the controller. `partitions` is 0 if the topic does not exist."""

    partitions: int = 0
    retention_ms: int = 0


NO_TOPIC = TopicState()

Change = Callable[[TopicState], TopicState | None]
"""Returns the state of a topic after an operation, or None if the controller rejects the operation in the given state."""


class Admin(PeriodicClient):
    """Runs random admin operations, one at a time, until `running` is false."""

    def __init__(self, *, client: SimClient, recording: Recording, interval_ms: int, replication_factor: int) -> None:
        super().__init__(client=client, recording=recording, interval_ms=interval_ms)
        self._replication_factor = replication_factor
        self._process = recording.next_process()
        self._next_retention_ms = FIRST_RETENTION_MS
        self.possible: dict[str, list[TopicState]] = {topic: [NO_TOPIC] for topic in SCRATCH_TOPICS}
        """The states that each topic may be in, as far as this client knows."""
        self._late: dict[str, list[Change]] = {topic: [] for topic in SCRATCH_TOPICS}

    async def _run_operation(self) -> None:
        rng = self._client.rng
        topic = rng.choice(SCRATCH_TOPICS)
        await rng.choice(
            (
                self.create_topic,
                self.create_topic,
                self.delete_topic,
                self.add_partitions,
                self.alter_config,
                self.describe_config,
                self.delete_group,
            )
        )(topic)

    # Operations

    async def create_topic(self, topic: str) -> None:
        count = self._client.rng.randint(1, 3)
        retention_ms = self._retention()
        creatable = CreatableTopic(
            name=topic,
            num_partitions=count,
            replication_factor=self._replication_factor,
            configs=[CreatableTopicConfig(name=CONFIG_KEY, value=str(retention_ms))],
        )
        request = CreateTopicsRequest(topics=[creatable], timeout_ms=TIMEOUT_MS)
        value = {"topic": topic, "partitions": count, CONFIG_KEY: retention_ms}
        created = TopicState(partitions=count, retention_ms=retention_ms)
        await self._change(
            "create-topic",
            value,
            ApiKey.CREATE_TOPICS,
            request,
            lambda response: response.topics[0].error_code,
            lambda state: created if state == NO_TOPIC else None,
        )

    async def delete_topic(self, topic: str) -> None:
        request = DeleteTopicsRequest(topics=[DeleteTopicState(name=topic)], timeout_ms=TIMEOUT_MS)
        await self._change(
            "delete-topic",
            {"topic": topic},
            ApiKey.DELETE_TOPICS,
            request,
            lambda response: response.responses[0].error_code,
            lambda state: NO_TOPIC if state != NO_TOPIC else None,
        )

    async def add_partitions(self, topic: str) -> None:
        count = max(state.partitions for state in self.possible[topic]) + 1
        request = CreatePartitionsRequest(topics=[CreatePartitionsTopic(name=topic, count=count, assignments=None)], timeout_ms=TIMEOUT_MS)
        await self._change(
            "create-partitions",
            {"topic": topic, "partitions": count},
            ApiKey.CREATE_PARTITIONS,
            request,
            lambda response: response.results[0].error_code,
            lambda state: attrs.evolve(state, partitions=count) if 0 < state.partitions < count else None,
        )

    async def alter_config(self, topic: str) -> None:
        retention_ms = self._retention()
        request = alter_configs_request((ResourceType.TOPIC, topic, {CONFIG_KEY: str(retention_ms)}))
        await self._change(
            "alter-config",
            {"topic": topic, CONFIG_KEY: retention_ms},
            ApiKey.INCREMENTAL_ALTER_CONFIGS,
            request,
            lambda response: response.responses[0].error_code,
            lambda state: attrs.evolve(state, retention_ms=retention_ms) if state != NO_TOPIC else None,
        )

    async def describe_config(self, topic: str) -> None:
        """Describes a topic's config. The response is recorded but not checked, because the broker's metadata may be stale."""
        resource = DescribeConfigsResource(resource_type=ResourceType.TOPIC, resource_name=topic, configuration_keys=[CONFIG_KEY])
        await self._request(
            "describe-config",
            {"topic": topic},
            ApiKey.DESCRIBE_CONFIGS,
            DescribeConfigsRequest(resources=[resource]),
            lambda response: response.results[0].error_code,
        )

    async def delete_group(self, topic: str) -> None:
        """Deletes a group that has no members."""
        group = f"nobody-of-{topic}"
        await self._request(
            "delete-group",
            {"group": group},
            ApiKey.DELETE_GROUPS,
            DeleteGroupsRequest(groups_names=[group]),
            lambda response: response.results[0].error_code,
        )

    def _retention(self) -> int:
        """Returns a `retention.ms` value that has not been used before."""
        self._next_retention_ms += 1
        return self._next_retention_ms

    # Outcomes

    async def _change(
        self,
        f: str,
        value: dict[str, Any],
        api_key: int,
        request: object,
        code_of: Callable[[Any], int],
        change: Change,
    ) -> None:
        """Runs an operation on a topic, and updates the topic's possible states with `change`."""
        topic = value["topic"]
        before = self.possible[topic]
        after = [changed for changed in map(change, before) if changed is not None]
        outcome = await self._request(
            f, value, api_key, request, code_of, unsure=UNKNOWN_OUTCOME_ERRORS | ALREADY_APPLIED_ERRORS if after else UNKNOWN_OUTCOME_ERRORS
        )
        if outcome is OpType.OK:
            if not after:
                self._recording.problem(
                    f"{self._client.name}: {f} {value} succeeded, which is impossible in every expected state of {topic}: {before}"
                )
            self.possible[topic] = after or before
        elif outcome is OpType.INFO:
            self._late[topic].append(change)
        self._close(topic)

    def _close(self, topic: str) -> None:
        """Adds every state that operations with an unknown outcome could produce from the possible states, in any order."""
        states = dict.fromkeys(self.possible[topic])
        waiting = list(states)
        while waiting:
            state = waiting.pop()
            for change in self._late[topic]:
                changed = change(state)
                if changed is not None and changed not in states:
                    states[changed] = None
                    waiting.append(changed)
        self.possible[topic] = list(states)

    async def _request(
        self,
        f: str,
        value: dict[str, Any],
        api_key: int,
        request: object,
        code_of: Callable[[Any], int],
        *,
        unsure: frozenset[ErrorCode] = UNKNOWN_OUTCOME_ERRORS,
    ) -> OpType:
        recording = self._recording
        index = recording.invoke(self._process, f, value)
        error: str | None = None
        try:
            code = code_of(await self._client.call_any_broker(api_key, request))
        except RequestLost as lost:
            outcome, error = OpType.INFO if lost.sent else OpType.FAIL, phrase("events.no-response")
        else:
            outcome = OpType.OK if code == ErrorCode.NONE else OpType.INFO if code in unsure else OpType.FAIL
            error = error_name(code) if code else None
        text = " ".join(f"{name}={each}" for name, each in value.items())
        recording.complete(index, outcome, value, who=self._client.name, text=text, error=error)
        if outcome is OpType.INFO:
            self._process = recording.next_process()
        return outcome

    # Final check

    async def check_topics(self) -> None:
        """Describes each topic, and reports a problem if the topic is in none of its possible states."""
        for topic in SCRATCH_TOPICS:
            state = await self._state_of(topic)
            if state not in self.possible[topic]:
                self._recording.problem(f"{topic} is {state}, but should be one of {self.possible[topic]}")

    async def _state_of(self, topic: str) -> TopicState:
        request = MetadataRequest(topics=[MetadataRequestTopic(name=topic)], allow_auto_topic_creation=False)
        resource = DescribeConfigsResource(resource_type=ResourceType.TOPIC, resource_name=topic, configuration_keys=[CONFIG_KEY])
        while True:
            with contextlib.suppress(RequestLost):
                metadata = await self._client.call_any_broker(ApiKey.METADATA, request)
                configs = await self._client.call_any_broker(ApiKey.DESCRIBE_CONFIGS, DescribeConfigsRequest(resources=[resource]))
                found, described = metadata.topics[0], configs.results[0]
                if found.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                    return NO_TOPIC
                if found.error_code == ErrorCode.NONE and described.error_code == ErrorCode.NONE:
                    return TopicState(partitions=len(found.partitions), retention_ms=int(described.configs[0].value))
            await self._client.retry_pause()
