"""A simulated cluster in which a test moves leaders, takes transaction markers out of the network, and delivers them later."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Mapping
from typing import Any

import attrs

from raftkafka.base.ids import TopicPartition
from raftkafka.base.rules import Rule
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.metadata.topics import PartitionRegistration
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import read_message, read_request_header
from raftkafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from raftkafka.protocol.messages.create_topics import CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions
from raftkafka.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup
from raftkafka.protocol.messages.write_txn_markers import WriteTxnMarkersRequest
from raftkafka.simulation.client import Address
from raftkafka.simulation.cluster_queries import controller_of, newest_image, running_nodes
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.network import Side
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.run import Run
from raftkafka.simulation.workload.coordinator_link import CoordinatorLink
from raftkafka.simulation.workload.transactions.committed_reader import CommittedReader
from raftkafka.simulation.workload.transactions.transactional_client import TransactionalClient
from raftkafka.simulation.world import CLIENT_PORT
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC
from raftkafka.transaction.values import TransactionStatus
from tests.broker.test_hot_paths import QUIET

ORDERS = TopicPartition("orders", 0)
OFFSETS = TopicPartition(OFFSETS_TOPIC, 0)
STATE = TopicPartition(TRANSACTIONS_TOPIC, 0)
GROUP, TRANSACTIONAL_ID = "billing", "payments"
TIMEOUT_MS = 30_000
PROPERTIES = {
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "auto.leader.rebalance.enable": "false",
}


class MarkerCluster:
    """Three nodes and a producer that keeps its epoch. Its transactions write to `target`, which is `ORDERS` or `OFFSETS`.

    At first, `home` leads the target, `coordinator` coordinates the transactions, and `away` is the active controller.
    """

    def __init__(self, target: TopicPartition, *, disabled: tuple[Rule, ...] = (), properties: Mapping[str, str] | None = None) -> None:
        profile = Profile(properties={**PROPERTIES, **(properties or {})}, workload=attrs.evolve(Profile().workload, **QUIET))
        run = Run(1, profile=profile, plan=FaultPlan(), broken_rules=disabled, sink=None, detailed=False)
        run._start()
        self.world = run.world
        self.target = target
        self.copies: list[WriteTxnMarkersRequest] = []
        """The requests that `take_next_copy` has taken."""
        self.away = controller_of(self.world) or ""
        self.coordinator, self.home = (name for name in self.world.machines if name != self.away)
        self._admin = self.world.add_client()
        self._admin.versions[ApiKey.WRITE_TXN_MARKERS] = 2
        client = self.world.add_client()
        self._group = CoordinatorLink(client, GROUP)
        self._producer = TransactionalClient(
            client, TRANSACTIONAL_ID, [ORDERS.topic], run.clients.recording.transactions, has_own_epoch=False, timeout_ms=120_000
        )
        self.create_orders()
        while not self.finish(self._group.try_to_find()):
            self.world.run_for(50)
        self.finish(self._producer.init())
        self.elect(STATE, self.coordinator)
        self.elect(target, self.home)

    # --- running

    def finish(self, task: Coroutine[Any, Any, Any]) -> Any:
        """Runs the simulation until a client's task has ended, and returns its result."""
        results = []

        async def run() -> None:
            results.append(await task)

        self.world.heap.spawn(run())
        self.wait_until(lambda: bool(results))
        return results[0]

    def wait_until(self, condition: Callable[[], bool]) -> None:
        assert self.world.run_until(condition, timeout_ms=TIMEOUT_MS)

    def call(self, node: str, api_key: int, request: object) -> Any:
        return self.finish(self._admin.call(Address(node, CLIENT_PORT), api_key, request, timeout_ms=TIMEOUT_MS))

    # --- partitions

    def registration(self, partition: TopicPartition) -> PartitionRegistration:
        image = newest_image(self.world)
        assert image is not None
        return image.topics.by_name[partition.topic].partitions[partition.partition]

    def leader(self, partition: TopicPartition) -> str:
        return f"n{self.registration(partition).leader}"

    def components(self, node: str) -> Any:
        return dict(running_nodes(self.world))[node].components

    def create_orders(self) -> None:
        replicas = [int(name[1:]) for name in (self.home, self.away, self.coordinator)]
        assignment = CreatableReplicaAssignment(partition_index=0, broker_ids=replicas)
        topic = CreatableTopic(name=ORDERS.topic, num_partitions=-1, replication_factor=-1, assignments=[assignment])
        assert self.call(self.away, ApiKey.CREATE_TOPICS, CreateTopicsRequest(topics=[topic], timeout_ms=5_000)).topics[0].error_code == 0

    def elect(self, partition: TopicPartition, node: str, *, followers: tuple[str, ...] | None = None) -> None:
        """Makes a node the leader as soon as it is in sync. All other nodes follow, unless `followers` names some."""
        others = [name for name in self.world.machines if name != node] if followers is None else followers
        replicas = [int(name[1:]) for name in (node, *others)]
        self.wait_until(lambda: replicas[0] in self.registration(partition).isr)
        topic = ReassignableTopic(name=partition.topic, partitions=[ReassignablePartition(partition_index=0, replicas=replicas)])
        self.call(self.away, ApiKey.ALTER_PARTITION_REASSIGNMENTS, AlterPartitionReassignmentsRequest(timeout_ms=200, topics=[topic]))
        wanted = [TopicPartitions(topic=partition.topic, partitions=[0])]
        self.call(self.away, ApiKey.ELECT_LEADERS, ElectLeadersRequest(topic_partitions=wanted, timeout_ms=200))
        self.wait_until(lambda: self.leader(partition) == node)

    # --- transactions

    def write(self, value: int) -> None:
        """Writes a record, or commits an offset, in the current transaction."""
        if self.target == ORDERS:
            self.finish(self._producer.send(ORDERS, [value]))
        else:
            self.finish(self._producer.commit_offsets(self._group, {ORDERS: value}))

    def end(self, *, commits: bool) -> None:
        self.finish(self._producer.end(commits=commits))
        assert not self._producer.needs_new_epoch, "the next transaction must have the same producer epoch"

    def transaction_status(self) -> TransactionStatus | None:
        """Returns the status that the current coordinator has for the transaction, or None if it is not active."""
        node = dict(running_nodes(self.world)).get(self.leader(STATE))
        shard = None if node is None else node.components.transactions.active_shard(0, self.registration(STATE).leader_epoch)
        return None if shard is None else shard.find(TRANSACTIONAL_ID).status

    def wait_for_completion(self) -> None:
        self.wait_until(lambda: self.transaction_status() in (TransactionStatus.COMPLETE_COMMIT, TransactionStatus.COMPLETE_ABORT))

    def committed_values(self) -> list[int]:
        """Returns the records that a `read_committed` consumer gets, or the group's committed offset."""
        self.wait_for_completion()
        leader = self.leader(self.target)
        if self.target == OFFSETS:
            response = self.call(
                leader, ApiKey.OFFSET_FETCH, OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=GROUP, topics=None)])
            )
            return [each.committed_offset for topic in response.groups[0].topics for each in topic.partitions]
        (replica,) = (each for each in self.components(leader).replicas.hosted.values() if each.topic == ORDERS.topic)
        reader = CommittedReader(self._admin, [ORDERS.topic])
        return [value for _, value in self.finish(reader.read_all(ORDERS, replica.log.log_end_offset))]

    # --- markers

    def take_next_copy(self, *, also_arrives: bool = False) -> None:
        """Adds the next WriteTxnMarkers request between nodes to `copies`. The receiver does not get it, unless `also_arrives`."""
        count = len(self.copies)

        def take(side: Side, data: bytes) -> bool:
            is_peer_link = side.route is not None and side.route.port == CLIENT_PORT and side.machine in self.world.machines
            if len(self.copies) > count or not is_peer_link or int.from_bytes(data[4:6]) != ApiKey.WRITE_TXN_MARKERS:
                return False
            frame = memoryview(data)[4:]
            header, offset = read_request_header(frame)
            self.copies.append(read_message(WriteTxnMarkersRequest, header.api_version, frame, offset)[0])
            return not also_arrives

        self.world.network.drop_next(take)

    def deliver_copies(self) -> list[int]:
        """Delivers the copies to the target's current leader, and returns their error codes.

        They arrive on a connection of their own, so that no check of the sender's link can reject them.
        """
        responses = [self.call(self.leader(self.target), ApiKey.WRITE_TXN_MARKERS, request) for request in self.copies]
        return [response.markers[0].topics[0].partitions[0].error_code for response in responses]
