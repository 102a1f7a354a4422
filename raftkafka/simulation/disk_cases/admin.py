"""The requests of an operator: creating the topics, reading the cluster's health, electing leaders and aborting hanging transactions."""

from __future__ import annotations

from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from raftkafka.protocol.messages.create_topics import CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest
from raftkafka.protocol.messages.describe_producers import DescribeProducersRequest, ProducerState, TopicRequest
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions
from raftkafka.protocol.messages.write_txn_markers import WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest
from raftkafka.simulation.disk_cases.cases import TOPIC, TOPICS, Case
from raftkafka.simulation.disk_cases.runtime import wait_until
from raftkafka.simulation.disk_cases.wire import REQUEST_TIMEOUT_MS, Wire, partitions_in
from raftkafka.simulation.world import Violation

PREFERRED, UNCLEAN = 0, 1
"""The election types of ElectLeaders."""


class Admin:
    """An admin client. A method that waits raises `Violation` if the cluster does not do its part."""

    def __init__(self, wire: Wire, case: Case) -> None:
        self._wire = wire
        self._case = case

    def create_topics(self) -> dict[str, bytes]:
        """Creates the case's topics, and returns their ids."""
        case = self._case
        configs = {"min.insync.replicas": case.min_isr, "retention.ms": -1, "internal.segment.bytes": case.segment_bytes}
        topics = [
            CreatableTopic(
                name=topic,
                num_partitions=-1,
                replication_factor=-1,
                assignments=[CreatableReplicaAssignment(partition_index=0, broker_ids=list(case.replicas))],
                configs=[CreatableTopicConfig(name=name, value=str(value)) for name, value in configs.items()],
            )
            for topic in TOPICS
        ]
        request = CreateTopicsRequest(topics=topics, timeout_ms=REQUEST_TIMEOUT_MS)

        def topic_ids() -> dict[str, bytes]:
            response = self._wire.metadata(case.replicas[0])
            return {topic.name: topic.topic_id for topic in (response.topics if response else ()) if topic.name and topic.partitions}

        def create() -> bool:
            self._wire.send_to_any(ApiKey.CREATE_TOPICS, request)
            return len(topic_ids()) == len(TOPICS)

        wait_until(self._wire.runtime, create)
        self.require_health("at the first start")
        return topic_ids()

    def problem(self) -> str:
        """Returns why the running nodes are not healthy, or an empty string. They are if the running replicas are the ISR."""
        running = self._wire.running()
        live_replicas = sorted(set(self._case.replicas).intersection(running))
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
        return ""

    def require_health(self, when: str, *, invariant: str = "progress") -> None:
        if not wait_until(self._wire.runtime, lambda: not self.problem()):
            raise Violation(f"the cluster is not healthy {when}: {self.problem()}", invariant=invariant)

    def offline_replicas(self) -> list[int]:
        """Returns the running nodes that have an offline replica."""
        running = self._wire.running()
        partitions = [each for node_id in running for each in partitions_in(self._wire.metadata(node_id)).values()]
        return [node_id for node_id in running if any(node_id in partition.offline_replicas for partition in partitions)]

    def move_leader(self, node_id: int, *, invariant: str = "progress") -> None:
        """Makes a replica the preferred one, and elects it."""
        replicas = [node_id, *(each for each in self._case.replicas if each != node_id)]
        topics = [
            ReassignableTopic(name=topic, partitions=[ReassignablePartition(partition_index=0, replicas=replicas)]) for topic in TOPICS
        ]

        def leads() -> bool:
            partitions = partitions_in(self._wire.metadata(node_id))
            return [partition.leader_id for partition in partitions.values()] == [node_id] * len(TOPICS)

        def move() -> bool:
            self._wire.send_to_any(ApiKey.ALTER_PARTITION_REASSIGNMENTS, AlterPartitionReassignmentsRequest(topics=topics))
            self.elect(PREFERRED, *TOPICS)
            return wait_until(self._wire.runtime, leads, timeout_ms=500)

        if not leads() and not wait_until(self._wire.runtime, move):
            raise Violation(f"node {node_id} does not become the leader: {self.problem()}", invariant=invariant)
        self.require_health(f"after node {node_id} became the leader", invariant=invariant)
        for topic in TOPICS:
            self._wire.find_leader(topic)

    def elect(self, election_type: int, *topics: str) -> None:
        partitions = [TopicPartitions(topic=topic, partitions=[0]) for topic in topics]
        request = ElectLeadersRequest(election_type=election_type, topic_partitions=partitions, timeout_ms=REQUEST_TIMEOUT_MS)
        self._wire.send_to_any(ApiKey.ELECT_LEADERS, request)

    def open_transactions(self) -> list[ProducerState]:
        """Returns the producers that have an open transaction in the partition, according to its leader."""
        request = DescribeProducersRequest(topics=[TopicRequest(name=TOPIC, partition_indexes=[0])])
        result = self._wire.retry(TOPIC, ApiKey.DESCRIBE_PRODUCERS, request, lambda response: response.topics[0].partitions[0])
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
