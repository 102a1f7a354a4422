"""Creates and deletes topics, and moves their leaders."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from typing import Any

from raftkafka.base import helper_clients
from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient, open_cluster
from raftkafka.cluster.layout import ClusterError, ClusterLayout
from raftkafka.cluster.leadership import make_leader
from raftkafka.cluster.security.securing import security_of
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreatableTopicConfig, CreateTopicsRequest
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState

TIMEOUT_S = 30.0


async def create(layout: ClusterLayout, name: str, *, partitions: int, replicas: int, config: Mapping[str, str]) -> None:
    """Creates a topic. The controller responds when every live broker has the topic in its metadata."""
    topic = CreatableTopic(
        name=name,
        num_partitions=partitions,
        replication_factor=replicas,
        configs=[CreatableTopicConfig(name=key, value=value) for key, value in config.items()],
    )
    await _ask(layout, CreateTopicsRequest(topics=[topic], timeout_ms=int(TIMEOUT_S * 1000)), what=f"topic {name} was not created")


async def delete(layout: ClusterLayout, name: str) -> None:
    """Deletes a topic."""
    request = DeleteTopicsRequest(topics=[DeleteTopicState(name=name)], topic_names=[name], timeout_ms=int(TIMEOUT_S * 1000))
    await _ask(layout, request, what=f"topic {name} was not deleted")


async def lead(layout: ClusterLayout, node_id: int, topic: str, partition: int) -> None:
    """Makes a node the leader of a partition."""
    async with _admin_client(layout) as client:
        await make_leader(client, TopicPartition(topic, partition), node_id)


def _admin_client(layout: ClusterLayout) -> AbstractAsyncContextManager[ClusterClient]:
    return open_cluster(layout.bootstrap, client_id=helper_clients.TESTING, timeout_s=TIMEOUT_S, security=security_of(layout.directory))


async def _ask(layout: ClusterLayout, request: object, *, what: str) -> None:
    async with _admin_client(layout) as client:
        response = await client.send_to_controller(request)
    results: Sequence[Any] = getattr(response, "topics", None) or getattr(response, "responses", ())
    for result in results:
        if result.error_code != ErrorCode.NONE:
            raise ClusterError(f"{what}: {result.error_message or ErrorCode(result.error_code).name}")
