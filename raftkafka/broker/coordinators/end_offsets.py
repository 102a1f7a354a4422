"""Looks up the end offsets of partitions on their leaders, which may be this broker or others."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping, Sequence
from typing import Protocol

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey
from raftkafka.broker.network.inter_broker_client import InterBrokerClient
from raftkafka.metadata.image import MetadataImage
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic
from raftkafka.replication.offset_queries import LATEST
from raftkafka.replication.replica_manager import ReplicaManager


class EndOffsetServices(Protocol):
    """The subset of `broker.services.Services` that the lookup of end offsets uses."""

    node_id: NodeId
    replicas: ReplicaManager

    @property
    def image(self) -> MetadataImage: ...


def fetch_end_offsets(
    services: EndOffsetServices,
    peers: InterBrokerClient,
    keys: Sequence[PartitionKey],
    done: Callable[[Mapping[PartitionKey, int]], None],
    *,
    deadline_ms: int,
) -> None:
    """Calls `done` with the end offsets that are known by the deadline. A partition is omitted if its leader fails to
    provide the offset.
    """
    found: dict[PartitionKey, int] = {}
    by_leader: dict[NodeId, list[PartitionKey]] = {}
    for key in keys:
        registration = services.image.partition(key)
        if registration is not None and registration.leader != NO_NODE:
            by_leader.setdefault(registration.leader, []).append(key)
    for key in by_leader.pop(services.node_id, ()):
        with contextlib.suppress(ApiError):
            offset = services.replicas.list_offsets(key, LATEST, isolation_level=0, current_leader_epoch=-1, replica_id=-1).offset
            found[key] = offset
    outstanding = len(by_leader)
    if not outstanding:
        done(found)

    def on_response(response: ListOffsetsResponse | None) -> None:
        nonlocal outstanding
        outstanding -= 1
        for topic in response.topics if response is not None else ():
            known = services.image.topics.by_name.get(topic.name)
            for partition in topic.partitions:
                if known is not None and partition.error_code == ErrorCode.NONE:
                    found[PartitionKey(known.topic_id, partition.partition_index)] = partition.offset
        if not outstanding:
            done(found)

    for leader, led in by_leader.items():
        topics: dict[str, list[ListOffsetsPartition]] = {}
        for topic_id, number in led:
            requested = ListOffsetsPartition(partition_index=number, timestamp=LATEST)
            topics.setdefault(services.image.topics.by_id[topic_id].name, []).append(requested)
        request = ListOffsetsRequest(topics=[ListOffsetsTopic(name=name, partitions=partitions) for name, partitions in topics.items()])
        peers.send(leader, ApiKey.LIST_OFFSETS, request, on_response, deadline_ms=deadline_ms)
