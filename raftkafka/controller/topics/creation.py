"""CreateTopics and CreatePartitions.

Each topic in a request gets its own result, and all successful changes form one decision. The error messages match Apache Kafka's, because
its tools print them.

Sources: KIP-4, KIP-195, KIP-464 (defaults), KIP-516 (topic ids), KIP-525 (configs in the CreateTopics response).
"""

from __future__ import annotations

import random
import re
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NodeId, TopicId, random_id
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.base.repeated import repeated
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.decision import Charge, Decision
from raftkafka.controller.leader_changes import active_brokers
from raftkafka.controller.topics.placement import UsableBroker, place
from raftkafka.metadata.config_checks import check_compaction_lags, check_topic_configs
from raftkafka.metadata.config_defs import TOPIC_DEFS, canonical_text
from raftkafka.metadata.config_layers import BrokerLayers, describe_topic
from raftkafka.metadata.configs import CLUSTER_DEFAULT, ResourceType
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import ConfigRecord, NodeIds, PartitionRecord, Record, TopicRecord
from raftkafka.metadata.topics import SKIPPED_EPOCHS
from raftkafka.protocol.messages.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsResponse,
    CreatePartitionsTopic,
    CreatePartitionsTopicResult,
)
from raftkafka.protocol.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreatableTopicConfig,
    CreatableTopicConfigs,
    CreatableTopicResult,
    CreateTopicsRequest,
    CreateTopicsResponse,
)

MAX_PARTITIONS_PER_REQUEST = 10_000
MAX_NAME_LENGTH = 249


def decide_create_topics(
    image: MetadataImage, request: CreateTopicsRequest, settings: BrokerSettings, rng: random.Random, charge: Charge
) -> Decision:
    """Creates the topics. The response waits until all live brokers know them, or until the request times out."""
    creation = _Creation(image, settings, rng, charge)
    named_twice = set(repeated([topic.name for topic in request.topics]))
    results = [
        creation.result(topic) if name not in named_twice else _error(name, ApiError(ErrorCode.INVALID_REQUEST, "Duplicate topic name."))
        for name, topic in {topic.name: topic for topic in request.topics}.items()
    ]
    response = CreateTopicsResponse(topics=results)
    if request.validate_only:
        for result in results:
            result.topic_id = bytes(16)
    return Decision(reply=response, records=creation.records, observed=creation.observed)


class _Creation:
    """Creates the topics of one request in order, and checks that their names do not collide with each other."""

    def __init__(self, image: MetadataImage, settings: BrokerSettings, rng: random.Random, charge: Charge) -> None:
        self._image = image
        self._settings = settings
        self._rng = rng
        self._charge = charge
        self._collision_keys: dict[str, str] = {}
        for name in image.topics.by_name:
            if "." in name or "_" in name:
                self._collision_keys.setdefault(_collision_key(name), name)
        self._partition_count = 0
        self.records: list[Record] = []
        self.observed: list[ObservedEvent] = []

    def result(self, topic: CreatableTopic) -> CreatableTopicResult:
        try:
            return self._create(topic)
        except ApiError as error:
            return _error(topic.name, error)

    def _create(self, topic: CreatableTopic) -> CreatableTopicResult:
        self._validate_name(topic.name)
        configs = _checked_configs(topic.configs)
        cluster = self._image.configs.get(ResourceType.BROKER, CLUSTER_DEFAULT)
        check_compaction_lags(configs, BrokerLayers(cluster=cluster, static=self._settings.static))
        replica_sets = self._replica_sets(topic)
        self._partition_count += len(replica_sets)
        if self._partition_count > MAX_PARTITIONS_PER_REQUEST:
            raise ApiError(ErrorCode.POLICY_VIOLATION, "Excessively large number of partitions per request.")
        self._charge(len(replica_sets))
        topic_id = TopicId(random_id(self._rng))
        records: list[Record] = [TopicRecord(name=topic.name, topic_id=topic_id)]
        for name, value in configs.items():
            records.append(ConfigRecord(resource_type=ResourceType.TOPIC, resource_name=topic.name, name=name, value=value))
        records.extend(_partition_records(self._image, topic_id, 0, replica_sets))
        self.records += records
        self._collision_keys.setdefault(_collision_key(topic.name), topic.name)
        replication_factor = len(replica_sets[0])
        self.observed.append(
            observed("topic-created", topic=topic.name, partitions=len(replica_sets), replication_factor=replication_factor)
        )
        return CreatableTopicResult(
            name=topic.name,
            topic_id=topic_id,
            error_code=0,
            error_message=None,
            num_partitions=len(replica_sets),
            replication_factor=replication_factor,
            configs=self._in_effect(configs),
        )

    def _in_effect(self, overrides: Mapping[str, str]) -> list[CreatableTopicConfigs]:
        cluster = self._image.configs.get(ResourceType.BROKER, CLUSTER_DEFAULT)
        return list(_described(tuple(overrides.items()), tuple(cluster.items()), tuple(self._settings.static.items())))

    def _validate_name(self, name: str) -> None:
        if name == "__cluster_metadata":
            raise ApiError(ErrorCode.INVALID_REQUEST, f"Creation of internal topic {name} is prohibited.")
        validate_topic_name(name)
        if name in self._image.topics.by_name:
            raise ApiError(ErrorCode.TOPIC_ALREADY_EXISTS, f"Topic '{name}' already exists.")
        other = self._collision_keys.get(_collision_key(name))
        if other is not None:
            raise ApiError(ErrorCode.INVALID_TOPIC_EXCEPTION, f"Topic '{name}' collides with existing topic: {other}")

    def _replica_sets(self, topic: CreatableTopic) -> list[NodeIds]:
        if topic.assignments:
            return _manual_replica_sets(self._image, topic)
        if topic.replication_factor < -1 or topic.replication_factor == 0:
            reason = "Replication factor must be larger than 0, or -1 to use the default value."
            raise ApiError(ErrorCode.INVALID_REPLICATION_FACTOR, reason)
        if topic.num_partitions < -1 or topic.num_partitions == 0:
            raise ApiError(ErrorCode.INVALID_PARTITIONS, "Number of partitions was set to an invalid non-positive value.")
        partition_count = self._settings.num_partitions if topic.num_partitions == -1 else topic.num_partitions
        if partition_count > MAX_PARTITIONS_PER_REQUEST:
            raise ApiError(ErrorCode.POLICY_VIOLATION, "Excessively large number of partitions per request.")
        replication_factor = self._settings.default_replication_factor if topic.replication_factor == -1 else topic.replication_factor
        return _placed(self._image, partition_count, replication_factor, self._rng)


def _error(name: str, error: ApiError) -> CreatableTopicResult:
    return CreatableTopicResult(name=name, error_code=error.code, error_message=error.message or None, configs=[])


def validate_topic_name(name: str) -> None:
    """Raises INVALID_TOPIC_EXCEPTION if the name is not a legal topic name."""
    reason = ""
    if not name:
        reason = "the empty string is not allowed"
    elif name in (".", ".."):
        reason = f"'{name}' is not allowed"
    elif len(name) > MAX_NAME_LENGTH:
        reason = f"the length of '{name}' is longer than the max allowed length {MAX_NAME_LENGTH}"
    elif not re.fullmatch(r"[a-zA-Z0-9._-]+", name):
        reason = f"'{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
    if reason:
        raise ApiError(ErrorCode.INVALID_TOPIC_EXCEPTION, f"Topic name is invalid: {reason}")


def _collision_key(name: str) -> str:
    """Returns the name as it appears in metrics, where '.' and '_' are the same."""
    return name.replace(".", "_")


_Settings = tuple[tuple[str, str], ...]


@lru_cache(maxsize=32)
def _described(overrides: _Settings, cluster: _Settings, static: _Settings) -> tuple[CreatableTopicConfigs, ...]:
    """Returns a topic's effective configs and their sources. This is cached, because it dominates topic creation and rarely differs."""
    return tuple(
        CreatableTopicConfigs(
            name=config.name, value=config.value, read_only=config.read_only, config_source=config.source, is_sensitive=config.sensitive
        )
        for config in describe_topic(dict(overrides), BrokerLayers(cluster=dict(cluster), static=dict(static)))
    )


def _checked_configs(configs: Iterable[CreatableTopicConfig]) -> dict[str, str]:
    checked: dict[str, str] = {}
    missing = [config.name for config in configs if config.value is None]
    if missing:
        raise ApiError(ErrorCode.INVALID_CONFIG, f"Null value not supported for topic configs: {','.join(missing)}")
    for config in configs:
        assert config.value is not None
        checked[config.name] = canonical_text(TOPIC_DEFS.get(config.name), config.value)
    check_topic_configs(checked)
    return checked


def _placed(image: MetadataImage, partition_count: int, replication_factor: int, rng: random.Random) -> list[NodeIds]:
    """Places the replicas. Brokers that are down or shutting down can get replicas too, and catch up when they return."""
    brokers = [UsableBroker(node_id=b.node_id, rack=b.rack, is_live=b.is_active) for b in image.brokers.values() if b.takes_replicas]
    return place(brokers, partition_count=partition_count, replication_factor=replication_factor, rng=rng)


def _manual_replica_sets(image: MetadataImage, topic: CreatableTopic) -> list[NodeIds]:
    if topic.replication_factor != -1:
        reason = "A manual partition assignment was specified, but replication factor was not set to -1."
        raise ApiError(ErrorCode.INVALID_REQUEST, reason)
    if topic.num_partitions != -1:
        raise ApiError(ErrorCode.INVALID_REQUEST, "A manual partition assignment was specified, but numPartitions was not set to -1.")
    by_index: dict[int, CreatableReplicaAssignment] = {}
    for assignment in topic.assignments:
        if assignment.partition_index in by_index:
            raise _assignment_error(f"Found multiple manual partition assignments for partition {assignment.partition_index}")
        by_index[assignment.partition_index] = assignment
    if sorted(by_index) != list(range(len(by_index))):
        raise _assignment_error("partitions should be a consecutive 0-based integer sequence")
    return _checked_assignments(image, [by_index[index].broker_ids for index in range(len(by_index))], first_partition=0)


def _checked_assignments(
    image: MetadataImage, assignments: Sequence[Sequence[int]], *, first_partition: int, replication_factor: int | None = None
) -> list[NodeIds]:
    """Validates manual assignments and returns them.

    Raises INVALID_REPLICA_ASSIGNMENT if the lists differ in length, or if one is empty, has an unknown or duplicate broker, or has no live
    broker.
    """
    replica_sets = []
    for partition, brokers in enumerate(assignments, start=first_partition):
        replicas = tuple(NodeId(broker) for broker in brokers)
        validate_replicas(image, replicas)
        if replication_factor is not None and len(replicas) != replication_factor:
            raise _assignment_error(
                f"The manual partition assignment includes a partition with {len(replicas)} replica(s), but this is not consistent with "
                f"previous partitions, which have {replication_factor} replica(s)."
            )
        if not any(image.brokers[replica].is_active for replica in replicas):
            raise _assignment_error(
                f"All brokers specified in the manual partition assignment for partition {partition} are fenced or in controlled shutdown."
            )
        replication_factor = len(replicas)
        replica_sets.append(replicas)
    return replica_sets


def validate_replicas(image: MetadataImage, replicas: NodeIds) -> None:
    """Raises INVALID_REPLICA_ASSIGNMENT if the replica list is empty, or has a duplicate or unregistered broker."""
    if not replicas:
        raise _assignment_error("The manual partition assignment includes an empty replica list.")
    for replica in sorted(replicas):
        if replica not in image.brokers:
            raise _assignment_error(f"The manual partition assignment includes broker {replica}, but no such broker is registered.")
        if replicas.count(replica) > 1:
            raise _assignment_error(f"The manual partition assignment includes the broker {replica} more than once.")


def _assignment_error(reason: str) -> ApiError:
    return ApiError(ErrorCode.INVALID_REPLICA_ASSIGNMENT, reason)


def _partition_records(
    image: MetadataImage, topic_id: TopicId, first_partition: int, replica_sets: Sequence[NodeIds]
) -> list[PartitionRecord]:
    """Returns the records of new partitions. The live replicas form the ISR, and the first of them is the leader."""
    active = active_brokers(image)
    epoch = _first_leader_epoch(image, topic_id)
    records = []
    for partition, replicas in enumerate(replica_sets, start=first_partition):
        isr = tuple(replica for replica in replicas if replica in active)
        records.append(
            PartitionRecord(topic_id=topic_id, partition=partition, replicas=replicas, isr=isr, leader=isr[0], leader_epoch=epoch)
        )
    return records


def _first_leader_epoch(image: MetadataImage, topic_id: TopicId) -> int:
    """Returns 0, unless the topic has skipped leader epochs. Its lost metadata may have had the same partitions, whose logs still exist."""
    topic = image.topics.by_id.get(topic_id)
    lowest_epoch = 0 if topic is None else min(partition.leader_epoch for partition in topic.partitions.values())
    return lowest_epoch if lowest_epoch >= SKIPPED_EPOCHS else 0


def decide_create_partitions(image: MetadataImage, request: CreatePartitionsRequest, rng: random.Random, charge: Charge) -> Decision:
    """Adds partitions to topics. A topic that appears twice in the request gets one error and no new partitions."""
    results = []
    records: list[Record] = []
    observations: list[ObservedEvent] = []
    named_twice = set(repeated([topic.name for topic in request.topics]))
    for topic in {topic.name: topic for topic in request.topics}.values():
        result = CreatePartitionsTopicResult(name=topic.name)
        results.append(result)
        try:
            if topic.name in named_twice:
                raise ApiError(ErrorCode.INVALID_REQUEST, "Duplicate topic name.")
            added = _added_partitions(image, topic, rng)
            charge(len(added))
        except ApiError as error:
            result.error_code, result.error_message = error.code, error.message or None
            continue
        records.extend(added)
        observations.append(observed("partitions-created", topic=topic.name, count=topic.count))
    return Decision(reply=CreatePartitionsResponse(results=results), records=records, observed=observations)


def _added_partitions(image: MetadataImage, topic: CreatePartitionsTopic, rng: random.Random) -> list[PartitionRecord]:
    existing = image.topics.by_name.get(topic.name)
    if existing is None:
        raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "This server does not host this topic-partition.")
    current = len(existing.partitions)
    if topic.count == current:
        raise ApiError(ErrorCode.INVALID_PARTITIONS, f"Topic already has {current} partition(s).")
    if topic.count < current:
        reason = f"The topic {topic.name} currently has {current} partition(s); {topic.count} would not be an increase."
        raise ApiError(ErrorCode.INVALID_PARTITIONS, reason)
    additional = topic.count - current
    if additional > MAX_PARTITIONS_PER_REQUEST:
        raise ApiError(ErrorCode.POLICY_VIOLATION, "Excessively large number of partitions per request.")
    replication_factor = len(existing.partitions[0].staying_replicas)
    if topic.assignments is None:
        replica_sets = _placed(image, additional, replication_factor, rng)
    elif len(topic.assignments) != additional:
        reason = f"Attempted to add {additional} additional partition(s), but only {len(topic.assignments)} assignment(s) were specified."
        raise _assignment_error(reason)
    else:
        assignments = [assignment.broker_ids for assignment in topic.assignments]
        replica_sets = _checked_assignments(image, assignments, first_partition=current, replication_factor=replication_factor)
    return _partition_records(image, existing.topic_id, current, replica_sets)
