"""The queries of kafka-reassign-partitions: reassignments in progress, replica assignments, live brokers and log directories."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition, partitions_by_topic
from raftkafka.client.cluster import ClusterClient
from raftkafka.protocol.messages.describe_log_dirs import DescribableLogDirTopic, DescribeLogDirsRequest
from raftkafka.protocol.messages.list_partition_reassignments import ListPartitionReassignmentsRequest
from raftkafka.tools.java.errors import JavaError, exception_name, raise_for_error
from raftkafka.tools.java.order import in_hash_map_order, partition_hash
from raftkafka.tools.reassign_partitions.plan_json import Replica


@attrs.frozen(kw_only=True)
class Reassignment:
    """A reassignment in progress: all current replicas of the partition, and those being added and removed."""

    replicas: tuple[int, ...]
    adding: tuple[int, ...]
    removing: tuple[int, ...]


@attrs.frozen(kw_only=True)
class ReplicaLogDirs:
    """The current and the future log directory of a replica. Each is None if it does not exist."""

    current: str | None = None
    future: str | None = None


async def partition_reassignments(cluster: ClusterClient) -> dict[TopicPartition, Reassignment]:
    """Returns all reassignments between brokers that are in progress."""
    response = await cluster.send_to_controller(ListPartitionReassignmentsRequest(topics=None))
    raise_for_error(response.error_code, response.error_message)
    return {
        TopicPartition(topic.name, each.partition_index): Reassignment(
            replicas=tuple(each.replicas), adding=tuple(each.adding_replicas), removing=tuple(each.removing_replicas)
        )
        for topic in response.topics
        for each in topic.partitions
    }


async def known_replicas(cluster: ClusterClient, topics: Iterable[str]) -> dict[str, dict[TopicPartition, tuple[int, ...]]]:
    """Returns the replica assignment of each given topic that exists."""
    names = list(dict.fromkeys(topics))
    if not names:
        return {}
    found = {}
    for topic in (await cluster.metadata(names)).topics:
        if topic.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            continue
        raise_for_error(topic.error_code)
        name = topic.name or ""
        found[name] = {TopicPartition(name, each.partition_index): tuple(each.replica_nodes) for each in topic.partitions}
    return found


async def replicas_of_topics(cluster: ClusterClient, topics: Sequence[str]) -> dict[TopicPartition, tuple[int, ...]]:
    """Returns the replicas of all partitions of the topics. Raises `JavaError` if a topic does not exist."""
    known = await known_replicas(cluster, topics)
    for topic in topics:
        if topic not in known:
            raise JavaError(exception_name(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION), f"Topic {topic} not found.")
    return {partition: replicas for topic in topics for partition, replicas in known[topic].items()}


async def replicas_of_partitions(cluster: ClusterClient, partitions: Sequence[TopicPartition]) -> dict[TopicPartition, tuple[int, ...]]:
    """Returns the replicas of the partitions. Raises `JavaError` if a partition does not exist."""
    known = await replicas_of_topics(cluster, list(dict.fromkeys(partition.topic for partition in partitions)))
    missing = [partition for partition in partitions if partition not in known]
    if missing:
        named = ", ".join(map(str, in_hash_map_order(missing, partition_hash)))
        raise JavaError(exception_name(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION), f"Unable to find partition: {named}")
    return {partition: known[partition] for partition in partitions}


async def live_brokers(cluster: ClusterClient) -> list[int]:
    """Returns the ids of the live brokers."""
    return [broker.node_id for broker in await cluster.brokers()]


async def replica_log_dirs(cluster: ClusterClient, replicas: Iterable[Replica]) -> dict[Replica, ReplicaLogDirs]:
    """Returns the log directories of replicas, as their brokers report them. A replica on a broker that is down has none."""
    by_broker: dict[int, list[Replica]] = {}
    for replica in replicas:
        by_broker.setdefault(replica.broker_id, []).append(replica)
    found: dict[Replica, ReplicaLogDirs] = {replica: ReplicaLogDirs() for its_replicas in by_broker.values() for replica in its_replicas}
    alive = await live_brokers(cluster) if by_broker else []
    for broker_id, its_replicas in by_broker.items():
        if broker_id not in alive:
            continue
        response = await cluster.send(DescribeLogDirsRequest(topics=_topics(its_replicas)), broker_id)
        raise_for_error(response.error_code)
        for result in response.results:
            for topic in result.topics:
                for each in topic.partitions:
                    replica = Replica(broker_id, topic.name, each.partition_index)
                    if replica in found:
                        changed = {"future": result.log_dir} if each.is_future_key else {"current": result.log_dir}
                        found[replica] = attrs.evolve(found[replica], **changed)
    return found


async def current_directories(cluster: ClusterClient, assignment: Mapping[TopicPartition, Sequence[int]]) -> dict[Replica, str]:
    """Returns the current log directory of each assigned replica that has one."""
    replicas = [Replica(broker_id, *partition) for partition, broker_ids in assignment.items() for broker_id in broker_ids]
    return {replica: place.current for replica, place in (await replica_log_dirs(cluster, replicas)).items() if place.current is not None}


def _topics(replicas: Sequence[Replica]) -> list[DescribableLogDirTopic]:
    by_topic = partitions_by_topic((replica.topic, replica.partition) for replica in replicas)
    return [DescribableLogDirTopic(topic=topic, partitions=numbers) for topic, numbers in by_topic.items()]
