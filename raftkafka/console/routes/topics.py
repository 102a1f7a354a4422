"""Routes for topics: describe, create and delete a topic, add and reassign partitions, and delete records."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from typing import Any

import trio
from starlette.routing import Route

from raftkafka.base.ids import TopicPartition, id_to_text
from raftkafka.client.cluster import ClusterClient, PartitionsUnavailable
from raftkafka.console.console import Console
from raftkafka.console.handlers import BadRequest, integer_field, integers_field, object_field, string_field
from raftkafka.console.polling.topic_stats import disk_sizes, log_offsets
from raftkafka.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreatableTopicConfig, CreateTopicsRequest
from raftkafka.protocol.messages.delete_records import DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from raftkafka.tools.consumer_groups.log_offsets import EARLIEST, LATEST
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.errors import default_message, raise_for_error
from raftkafka.tools.reassign_partitions.cluster_state import Reassignment, partition_reassignments
from raftkafka.tools.reassign_partitions.executing import alter_reassignments

CHANGE_TIMEOUT_MS = 10_000
_REASSIGNMENTS_TIMEOUT_S = 1.0


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""
    return [
        console.get("/api/topic", lambda cluster, request: partitions_of(cluster, request.query_params.get("name", ""))),
        console.post("/api/topics/create", create),
        console.post("/api/topics/enlarge", add_partitions),
        console.post("/api/topics/delete", delete),
        console.post("/api/topics/delete-records", delete_records),
        console.post("/api/topics/reassign", reassign),
    ]


async def partitions_of(cluster: ClusterClient, topic: str) -> dict[str, Any]:
    """Returns the start offset, end offset, replica sizes and ongoing reassignment of each partition of a topic."""
    metadata = await cluster.metadata([topic])
    raise_for_error(metadata.topics[0].error_code)
    partitions = [TopicPartition(topic, each.partition_index) for each in metadata.topics[0].partitions]
    led = [TopicPartition(topic, each.partition_index) for each in metadata.topics[0].partitions if each.leader_id >= 0]
    starts = await log_offsets(cluster, led, EARLIEST)
    ends = await log_offsets(cluster, list(starts), LATEST)
    sizes = await disk_sizes(cluster, [broker.node_id for broker in metadata.brokers])
    moving: dict[TopicPartition, Reassignment] = {}
    with trio.move_on_after(_REASSIGNMENTS_TIMEOUT_S), contextlib.suppress(ToolError):  # only an active controller lists them
        moving = await partition_reassignments(cluster)
    return {
        "id": id_to_text(metadata.topics[0].topic_id),
        "partitions": {
            each.partition: {
                "start": starts.get(each),
                "end": ends.get(each),
                "bytes": {node_id: size for (partition, node_id), size in sizes.items() if partition == each},
                "reassignment": {"adding": moving[each].adding, "removing": moving[each].removing} if each in moving else None,
            }
            for each in partitions
        },
    }


async def create(cluster: ClusterClient, body: dict[str, Any]) -> dict[str, Any]:
    """Creates a topic. A partition count or replication factor of -1 selects the cluster's default."""
    configs = object_field(body, "settings")
    topic = CreatableTopic(
        name=string_field(body, "name"),
        num_partitions=integer_field(body, "partitions", -1),
        replication_factor=integer_field(body, "replicationFactor", -1, bits=16),
        configs=[CreatableTopicConfig(name=str(name), value=str(value)) for name, value in configs.items()],
    )
    response = await cluster.send_to_controller(CreateTopicsRequest(topics=[topic], timeout_ms=CHANGE_TIMEOUT_MS))
    raise_for_error(response.topics[0].error_code, response.topics[0].error_message)
    return {"created": topic.name}


async def add_partitions(cluster: ClusterClient, body: dict[str, Any]) -> dict[str, Any]:
    """Increases the partition count of a topic."""
    topic = CreatePartitionsTopic(name=string_field(body, "name"), count=integer_field(body, "partitions"), assignments=None)
    response = await cluster.send_to_controller(CreatePartitionsRequest(topics=[topic], timeout_ms=CHANGE_TIMEOUT_MS))
    raise_for_error(response.results[0].error_code, response.results[0].error_message)
    return {"partitions": topic.count}


async def delete(cluster: ClusterClient, body: dict[str, Any]) -> dict[str, Any]:
    """Deletes a topic. This cannot be undone, so the request must repeat the topic's name as a confirmation."""
    name = string_field(body, "name")
    if string_field(body, "repeated", "") != name:
        raise BadRequest("Type the topic name to confirm the deletion.")
    request = DeleteTopicsRequest(topics=[DeleteTopicState(name=name)], topic_names=[name], timeout_ms=CHANGE_TIMEOUT_MS)
    response = await cluster.send_to_controller(request)
    raise_for_error(response.responses[0].error_code, response.responses[0].error_message)
    return {"deleted": name}


async def delete_records(cluster: ClusterClient, body: dict[str, Any]) -> dict[str, Any]:
    """Deletes the records before `offset` in the given `partitions`, and returns the new start offsets. Offset -1 deletes all records."""
    name, offset = string_field(body, "name"), integer_field(body, "offset", bits=64)
    partitions = [TopicPartition(name, each) for each in integers_field(body, "partitions")]

    def build(its: Sequence[TopicPartition]) -> DeleteRecordsRequest:
        entries = [DeleteRecordsPartition(partition_index=each.partition, offset=offset) for each in its]
        return DeleteRecordsRequest(topics=[DeleteRecordsTopic(name=name, partitions=entries)], timeout_ms=CHANGE_TIMEOUT_MS // 3)

    codes: dict[int, int] = {}
    try:
        responses = await cluster.send_to_leaders(partitions, build)
    except PartitionsUnavailable as error:
        responses = list(error.responses)
        codes = {each.partition: code for each, code in error.partitions.items()}
    results = [
        each
        for final, response in responses
        for topic in response.topics
        for each in topic.partitions
        if TopicPartition(name, each.partition_index) in final
    ]
    codes |= {each.partition_index: each.error_code for each in results if each.error_code}
    starts = {each.partition_index: each.low_watermark for each in results if not each.error_code}
    if codes:
        lines = [f"{name}-{index}: {default_message(code)}" for index, code in sorted(codes.items())]
        raise BadRequest("\n".join([*lines, *(["The records of the other partitions were deleted."] if starts else [])]))
    return {"starts": starts}


async def reassign(cluster: ClusterClient, body: dict[str, Any]) -> dict[str, Any]:
    """Starts to move a partition to the given `replicas`. If `cancel` is true, cancels its ongoing reassignment instead."""
    partition = TopicPartition(string_field(body, "name"), integer_field(body, "partition"))
    errors = await alter_reassignments(cluster, {partition: None if body.get("cancel") is True else integers_field(body, "replicas")})
    if errors:
        raise BadRequest(errors[partition])
    return {}
