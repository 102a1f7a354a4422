"""Routes for topics: describe partitions, create a topic, add partitions, and delete a topic."""

from __future__ import annotations

from typing import Any

from starlette.routing import Route

from raftkafka.base.ids import TopicPartition, id_to_text
from raftkafka.client.cluster import ClusterClient
from raftkafka.console.console import Console
from raftkafka.console.handlers import BadRequest, integer_field, string_field
from raftkafka.console.topic_stats import disk_sizes, log_offsets
from raftkafka.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreatableTopicConfig, CreateTopicsRequest
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from raftkafka.tools.consumer_groups.log_offsets import EARLIEST, LATEST
from raftkafka.tools.java_errors import raise_for_error

CHANGE_TIMEOUT_MS = 10_000


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""
    return [
        console.get("/api/topic", lambda cluster, request: partitions_of(cluster, request.query_params.get("name", ""))),
        console.post("/api/topics/create", create),
        console.post("/api/topics/enlarge", add_partitions),
        console.post("/api/topics/delete", delete),
    ]


async def partitions_of(cluster: ClusterClient, topic: str) -> dict[str, Any]:
    """Returns the start offset, end offset and replica sizes of each partition of a topic."""
    metadata = await cluster.metadata([topic])
    raise_for_error(metadata.topics[0].error_code)
    partitions = [TopicPartition(topic, each.partition_index) for each in metadata.topics[0].partitions]
    starts = await log_offsets(cluster, partitions, EARLIEST)
    ends = await log_offsets(cluster, partitions, LATEST)
    sizes = await disk_sizes(cluster, [broker.node_id for broker in metadata.brokers])
    return {
        "id": id_to_text(metadata.topics[0].topic_id),
        "partitions": {
            each.partition: {
                "start": starts.get(each),
                "end": ends.get(each),
                "bytes": {node_id: size for (partition, node_id), size in sizes.items() if partition == each},
            }
            for each in partitions
        },
    }


async def create(cluster: ClusterClient, body: dict[str, Any]) -> dict[str, Any]:
    """Creates a topic. A partition count or replication factor of -1 selects the cluster's default."""
    configs = body.get("settings", {})
    if not isinstance(configs, dict):
        raise BadRequest("`settings` must be a JSON object.")
    topic = CreatableTopic(
        name=string_field(body, "name"),
        num_partitions=integer_field(body, "partitions", -1),
        replication_factor=integer_field(body, "replicationFactor", -1),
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
