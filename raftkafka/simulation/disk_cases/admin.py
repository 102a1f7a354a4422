"""The requests of an operator: managing the topics, reading the cluster's health, electing leaders and aborting hanging transactions."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from raftkafka.protocol.messages.alter_replica_log_dirs import AlterReplicaLogDir, AlterReplicaLogDirsRequest, AlterReplicaLogDirTopic
from raftkafka.protocol.messages.create_topics import CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest
from raftkafka.protocol.messages.delete_records import DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from raftkafka.protocol.messages.describe_failures import AWAITS_CONSENT, HOLES_ARE_SERVED, DescribeFailuresRequest, NotableLog
from raftkafka.protocol.messages.describe_producers import DescribeProducersRequest, ProducerState, TopicRequest
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions
from raftkafka.protocol.messages.incremental_alter_configs import AlterableConfig, AlterConfigsResource, IncrementalAlterConfigsRequest
from raftkafka.protocol.messages.metadata import MetadataResponsePartition
from raftkafka.protocol.messages.write_txn_markers import WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest
from raftkafka.simulation.disk_cases.cases import TOPIC, TOPICS, Case
from raftkafka.simulation.disk_cases.runtime import wait_until
from raftkafka.simulation.disk_cases.wire import REQUEST_TIMEOUT_MS, Wire, error_of, partitions_in
from raftkafka.simulation.world import Violation

PREFERRED, UNCLEAN = 0, 1
"""The election types of ElectLeaders."""
TOPIC_RESOURCE, BROKER_RESOURCE = 2, 4
DESCRIBE_PRODUCERS = DescribeProducersRequest(topics=[TopicRequest(name=TOPIC, partition_indexes=[0])])
COMPACTION = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0.01, "delete.retention.ms": 500}


class Admin:
    """An admin client. A method that waits raises `Violation` if the cluster does not do its part."""

    def __init__(self, wire: Wire, case: Case) -> None:
        self.replicas = case.replicas
        """The nodes on which the operator wants the replicas."""
        self.is_reassignment_confirmed = True
        """Whether the controller has accepted `replicas`. It cannot while the quorum has no majority."""
        self.topic_ids: dict[str, bytes] = {}
        self._wire = wire
        self._case = case

    def create(self, topic: str, replicas: Sequence[int]) -> None:
        configs = {"min.insync.replicas": self._case.min_isr, "retention.ms": -1, "internal.segment.bytes": self._case.segment_bytes}
        compaction = COMPACTION if topic == TOPIC and self._case.is_compacted else {}
        creatable = CreatableTopic(
            name=topic,
            num_partitions=-1,
            replication_factor=-1,
            assignments=[CreatableReplicaAssignment(partition_index=0, broker_ids=list(replicas))],
            configs=[CreatableTopicConfig(name=name, value=str(value)) for name, value in {**configs, **compaction}.items()],
        )

        def create() -> bool:
            self._wire.send_to_any(ApiKey.CREATE_TOPICS, CreateTopicsRequest(topics=[creatable], timeout_ms=REQUEST_TIMEOUT_MS))
            response = self._wire.metadata(replicas[0])
            self.topic_ids |= {each.name: each.topic_id for each in (response.topics if response else ()) if each.name and each.partitions}
            return topic in self.topic_ids

        wait_until(self._wire.runtime, create)

    def delete(self, topic: str) -> None:
        del self.topic_ids[topic]
        request = DeleteTopicsRequest(topics=[DeleteTopicState(name=topic)], timeout_ms=REQUEST_TIMEOUT_MS)
        wait_until(self._wire.runtime, lambda: self._wire.send_to_any(ApiKey.DELETE_TOPICS, request) and not self._wire.find_leader(topic))

    def delete_records(self, end_offset: int) -> bool:
        """Requests the deletion of the topic's records below an offset. Returns whether all running replicas have confirmed it."""
        topics = [DeleteRecordsTopic(name=TOPIC, partitions=[DeleteRecordsPartition(partition_index=0, offset=end_offset)])]
        request = DeleteRecordsRequest(topics=topics, timeout_ms=REQUEST_TIMEOUT_MS // 2)
        response = self._wire.send_to_leader(TOPIC, ApiKey.DELETE_RECORDS, request)
        return response is not None and not error_of(response.topics[0].partitions[0])

    def configure(self, name: str, value: object, *, topic: str = "") -> None:
        """Sets a config of a topic, or the default of all brokers."""
        configs = [AlterableConfig(name=name, value=str(value))]
        resource = AlterConfigsResource(resource_type=TOPIC_RESOURCE if topic else BROKER_RESOURCE, resource_name=topic, configs=configs)
        self._wire.send_to_any(ApiKey.INCREMENTAL_ALTER_CONFIGS, IncrementalAlterConfigsRequest(resources=[resource]))

    def reassign(self, replicas: tuple[int, ...]) -> None:
        self.replicas = replicas
        partitions = [ReassignablePartition(partition_index=0, replicas=list(replicas))]
        request = AlterPartitionReassignmentsRequest(topics=[ReassignableTopic(name=topic, partitions=partitions) for topic in TOPICS])
        self.is_reassignment_confirmed = wait_until(
            self._wire.runtime, lambda: not error_of(self._wire.send_to_any(ApiKey.ALTER_PARTITION_REASSIGNMENTS, request))
        )

    def move_logs(self, directory: str) -> None:
        topics = [AlterReplicaLogDirTopic(name=TOPIC, partitions=[0])]
        request = AlterReplicaLogDirsRequest(dirs=[AlterReplicaLogDir(path=directory, topics=topics)])
        for node_id in self.replicas:
            self._wire.send(node_id, ApiKey.ALTER_REPLICA_LOG_DIRS, request)

    def assigned_replicas(self) -> list[int]:
        """Returns the topic's replicas, which include the old ones until a reassignment is complete, or nothing if no node responds."""
        partitions = (partitions_in(self._wire.metadata(node_id)).get(TOPIC) for node_id in self._wire.running())
        return next((list(partition.replica_nodes) for partition in partitions if partition is not None), [])

    def problem(self) -> str:
        """Returns why the running nodes are not healthy, or an empty string. They are if the running replicas are intact and the ISR."""
        running = self._wire.running()
        live_replicas = sorted(set(self.replicas).intersection(running))
        leaders: dict[str, int] = {}
        for node_id in running:
            response = self._wire.metadata(node_id)
            if response is None:
                return f"node {node_id} does not respond"
            if (brokers := sorted(broker.node_id for broker in response.brokers)) != running:
                return f"node {node_id} lists the brokers {brokers}"
            for topic in TOPICS:
                partition = partitions_in(response).get(topic)
                if partition is None:
                    return f"node {node_id} does not know the topic {topic}"
                is_led = partition.leader_id in live_replicas and leaders.setdefault(topic, partition.leader_id) == partition.leader_id
                if not is_led or sorted(partition.isr_nodes) != live_replicas or set(partition.offline_replicas).intersection(running):
                    state = f"leader {partition.leader_id}, ISR {partition.isr_nodes} and offline replicas {partition.offline_replicas}"
                    return f"node {node_id} reports that {topic}-0 has {state}"
        return next((f"node {node_id} reports holes" for node_id in live_replicas if self._damaged_logs(node_id)), "")

    def topics_awaiting_consent(self) -> list[str]:
        """Returns the topics with a leader on which all replicas have holes, or a damaged follower has records that the leader lacks."""
        logs = {node_id: self._damaged_logs(node_id) for node_id in self._case.node_ids}

        def awaits_consent(topic: str, partition: MetadataResponsePartition) -> bool:
            states = {node_id: logs[node_id][topic].availability for node_id in partition.replica_nodes if topic in logs[node_id]}
            is_none_intact = len(states) == len(partition.replica_nodes) and states.get(partition.leader_id) == HOLES_ARE_SERVED
            return is_none_intact or AWAITS_CONSENT in states.values()

        partitions = partitions_in(self._wire.metadata(self.replicas[0])) if any(logs.values()) else {}
        return [topic for topic, partition in partitions.items() if awaits_consent(topic, partition)]

    def _damaged_logs(self, node_id: int) -> Mapping[str, NotableLog]:
        """Returns the logs with holes by topic, as `make cluster-status` gets them. Apache Kafka closes the connection instead."""
        response = self._wire.send(node_id, ApiKey.DESCRIBE_FAILURES, DescribeFailuresRequest())
        logs = {log.topic_id: log for log in (response.logs if response else ()) if log.holes}
        return {topic: logs[topic_id] for topic, topic_id in self.topic_ids.items() if topic_id in logs}

    def require_health(self, when: str) -> None:
        if not wait_until(self._wire.runtime, lambda: not self.problem()):
            raise Violation(f"the cluster is not healthy {when}: {self.problem()}", invariant="progress")

    def offline_replicas(self) -> list[int]:
        """Returns the running nodes that have an offline replica."""
        running = self._wire.running()
        partitions = [each for node_id in running for each in partitions_in(self._wire.metadata(node_id)).values()]
        return [node_id for node_id in running if any(node_id in partition.offline_replicas for partition in partitions)]

    def move_leader(self, node_id: int, *, invariant: str = "progress") -> None:
        """Makes a replica the preferred one, and elects it."""

        def leads() -> bool:
            partitions = partitions_in(self._wire.metadata(node_id))
            return [partition.leader_id for partition in partitions.values()] == [node_id] * len(TOPICS)

        def move() -> bool:
            self.reassign((node_id, *(each for each in self.replicas if each != node_id)))
            self.elect(PREFERRED, *TOPICS)
            return wait_until(self._wire.runtime, leads, timeout_ms=500)

        if not leads() and not wait_until(self._wire.runtime, move):
            raise Violation(f"node {node_id} does not become the leader: {self.problem()}", invariant=invariant)

    def elect(self, election_type: int, *topics: str) -> None:
        partitions = [TopicPartitions(topic=topic, partitions=[0]) for topic in topics]
        request = ElectLeadersRequest(election_type=election_type, topic_partitions=partitions, timeout_ms=REQUEST_TIMEOUT_MS)
        self._wire.send_to_any(ApiKey.ELECT_LEADERS, request)

    def producers_in_transactions(self, node_id: int) -> set[int]:
        """Returns the ids of the producers that have an open transaction according to one replica. The request reads no batch."""
        response = self._wire.send(node_id, ApiKey.DESCRIBE_PRODUCERS, DESCRIBE_PRODUCERS)
        producers = response.topics[0].partitions[0].active_producers if response else ()
        return {each.producer_id for each in producers if each.current_txn_start_offset >= 0}

    def open_transactions(self) -> list[ProducerState]:
        """Returns the producers that have an open transaction in the partition, according to its leader."""
        result = self._wire.retry(TOPIC, ApiKey.DESCRIBE_PRODUCERS, DESCRIBE_PRODUCERS, lambda response: response.topics[0].partitions[0])
        return [each for each in (result.active_producers if result else ()) if each.current_txn_start_offset >= 0]

    def abort(self, producer: ProducerState) -> None:
        """Aborts a hanging transaction, as `kafka-transactions abort` does."""
        marker = WritableTxnMarker(
            producer_id=producer.producer_id,
            producer_epoch=producer.producer_epoch,
            transaction_result=False,
            topics=[WritableTxnMarkerTopic(name=TOPIC, partition_indexes=[0])],
            coordinator_epoch=max(producer.coordinator_epoch, 0),
        )
        request = WriteTxnMarkersRequest(markers=[marker])
        self._wire.retry(TOPIC, ApiKey.WRITE_TXN_MARKERS, request, lambda response: response.markers[0].topics[0].partitions[0])
