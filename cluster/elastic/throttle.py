"""The replication throttle for a command's reassignments. It is set before they begin and removed when they are complete.

Like kafka-reassign-partitions, it sets a rate on each participating broker and lists the moving replicas in their topics' configs (KIP-73).
The changes are first saved in the cluster's directory, so that the next command can remove them after an interruption.

Invariant: throttles that the user has set are preserved. Existing rates are neither changed nor removed, only our own entries are removed
from a topic's lists, and a topic that throttles all its replicas (`*`) is left alone.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

import attrs
import trio

from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient
from raftkafka.cluster.elastic.describe import raise_on_error
from raftkafka.cluster.layout import FORMAT_VERSION, THROTTLES_FILE, ClusterError, ClusterLayout, read_state
from raftkafka.protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from raftkafka.protocol.messages.incremental_alter_configs import AlterableConfig, AlterConfigsResource, IncrementalAlterConfigsRequest

_RATES = ("leader.replication.throttled.rate", "follower.replication.throttled.rate")
_LEADERS = "leader.replication.throttled.replicas"
_FOLLOWERS = "follower.replication.throttled.replicas"
_TOPIC, _BROKER = 2, 4
_SET = 0
_DELETE = 1
_APPEND = 2
_SUBTRACT = 3
_DYNAMIC_TOPIC, _DYNAMIC_BROKER = 1, 2
"""The config sources DYNAMIC_TOPIC_CONFIG and DYNAMIC_BROKER_CONFIG."""
_KNOWN_WITHIN_S = 5.0
_POLL_S = 0.05


@attrs.frozen(kw_only=True)
class Copying:
    """The source and destination brokers of a partition that is being copied."""

    partition: TopicPartition
    sources: tuple[int, ...]
    destinations: tuple[int, ...]


class Throttle:
    """The throttles that this cluster's commands have set."""

    def __init__(self, layout: ClusterLayout, client: ClusterClient) -> None:
        self.cluster = layout.name
        self._path: Path = layout.directory / THROTTLES_FILE
        self._client = client
        self._rates: list[int] = []
        self._replicas: dict[str, dict[str, list[str]]] = {}
        try:
            written = read_state(self._path)
            self._rates, self._replicas = written["brokers"], written["topics"]
        except FileNotFoundError:
            pass
        except (ValueError, KeyError):
            raise ClusterError(
                f"{self._path} is corrupt: the throttles to remove are unknown. Delete it, and then delete the configs "
                "*.replication.throttled.* of topics and brokers that `raftkafka configs --describe` shows."
            ) from None

    async def hold(self, copies: Sequence[Copying], bytes_per_second: int, *, alive: Sequence[int]) -> None:
        """Throttles the copying of these partitions to `bytes_per_second` on each broker."""
        taking_part = sorted({node_id for copy in copies for node_id in (*copy.sources, *copy.destinations) if node_id in alive})
        fresh = [node_id for node_id in taking_part if node_id in self._rates or not await self._has_rate(node_id)]
        self._rates = sorted({*self._rates, *fresh})
        added: dict[str, dict[str, list[str]]] = {}
        throttled = await self._fully_throttled({copy.partition.topic for copy in copies})
        for copy in copies:
            if copy.partition.topic in throttled:
                continue
            topic = added.setdefault(copy.partition.topic, {_LEADERS: [], _FOLLOWERS: []})
            topic[_LEADERS].extend(f"{copy.partition.partition}:{node_id}" for node_id in copy.sources)
            topic[_FOLLOWERS].extend(f"{copy.partition.partition}:{node_id}" for node_id in copy.destinations)
        for name, lists in added.items():
            known = self._replicas.setdefault(name, {_LEADERS: [], _FOLLOWERS: []})
            for key, entries in lists.items():
                known[key] = sorted({*known[key], *entries})
        self._save()
        await self._change_topics(added, _APPEND)
        rate = str(bytes_per_second)
        for node_id in fresh:
            await configure_broker(self._client, node_id, dict.fromkeys(_RATES, rate))

    async def lift(self, alive: Sequence[int]) -> None:
        """Removes our throttles. The rate of a broker that is down is left for the next call."""
        await self._change_topics(self._replicas, _SUBTRACT)
        await self._delete_empty_lists()
        self._replicas = {}
        left = []
        for node_id in self._rates:
            if node_id in alive:
                await configure_broker(self._client, node_id, dict.fromkeys(_RATES))
            else:
                left.append(node_id)
        self._rates = left
        self._save()

    def forget(self, node_id: int) -> None:
        """Forgets the throttle of a broker that has been removed permanently."""
        self._rates = [each for each in self._rates if each != node_id]
        self._save()

    def _save(self) -> None:
        if self._rates or self._replicas:
            write_atomically(self._path, json.dumps({"version": FORMAT_VERSION, "brokers": self._rates, "topics": self._replicas}) + "\n")
        else:
            self._path.unlink(missing_ok=True)

    async def _has_rate(self, node_id: int) -> bool:
        resource = DescribeConfigsResource(resource_type=_BROKER, resource_name=str(node_id), configuration_keys=list(_RATES))
        response = await self._client.send(DescribeConfigsRequest(resources=[resource]), node_id)
        return any(each.config_source == _DYNAMIC_BROKER for result in response.results for each in result.configs)

    async def _fully_throttled(self, topics: Collection[str]) -> list[str]:
        return [name for name, lists in (await self._lists(topics)).items() if "*" in lists.values()]

    async def _delete_empty_lists(self) -> None:
        """Deletes the replica lists that are now empty. First waits until the responding broker has seen the removal of our entries."""
        lists = await self._lists(self._replicas)
        with trio.move_on_after(_KNOWN_WITHIN_S):
            while any(self._contains_our_entries(name, found) for name, found in lists.items()):
                await trio.sleep(_POLL_S)
                lists = await self._lists(self._replicas)
        empty = {name: [key for key, value in found.items() if value == ""] for name, found in lists.items()}
        await self._change_topics({name: dict.fromkeys(keys, ()) for name, keys in empty.items() if keys}, _DELETE)

    def _contains_our_entries(self, topic: str, lists: Mapping[str, str]) -> bool:
        return any(entry in self._replicas[topic][key] for key, value in lists.items() for entry in value.split(","))

    async def _lists(self, topics: Collection[str]) -> dict[str, dict[str, str]]:
        """Returns the throttled replica lists that are set as topic-level configs."""
        resources = [
            DescribeConfigsResource(resource_type=_TOPIC, resource_name=name, configuration_keys=[_LEADERS, _FOLLOWERS])
            for name in sorted(topics)
        ]
        response = await self._client.send(DescribeConfigsRequest(resources=resources))
        return {
            result.resource_name: {each.name: each.value or "" for each in result.configs if each.config_source == _DYNAMIC_TOPIC}
            for result in response.results
        }

    async def _change_topics(self, topics: Mapping[str, Mapping[str, Sequence[str]]], operation: int) -> None:
        resources = [
            AlterConfigsResource(
                resource_type=_TOPIC,
                resource_name=name,
                configs=[
                    AlterableConfig(name=key, config_operation=operation, value=None if operation == _DELETE else ",".join(entries))
                    for key, entries in lists.items()
                    if entries or operation == _DELETE
                ],
            )
            for name, lists in topics.items()
        ]
        if not resources:
            return
        response = await self._client.send_to_controller(IncrementalAlterConfigsRequest(resources=resources))
        for result in response.responses:
            if result.error_code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:  # The topic was deleted in the meantime.
                raise_on_error(result.error_code, result.error_message)


async def configure_broker(client: ClusterClient, node_id: int, values: Mapping[str, str | None]) -> None:
    """Sets dynamic configs of a live broker. The value None deletes a config."""
    configs = [
        AlterableConfig(name=name, config_operation=_DELETE if value is None else _SET, value=value) for name, value in values.items()
    ]
    resource = AlterConfigsResource(resource_type=_BROKER, resource_name=str(node_id), configs=configs)
    response = await client.send(IncrementalAlterConfigsRequest(resources=[resource]), node_id)
    for result in response.responses:
        raise_on_error(result.error_code, result.error_message)
