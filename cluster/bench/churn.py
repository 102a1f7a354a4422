"""Measures whether a broker's memory levels off while topics, groups and producers come and go.

Each cycle uses new connections, a new client id and new names, and deletes what it has created. It sends the requests itself, because
starting a client library would take far longer than the cycle.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from typing import Any

import attrs
import trio

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.client import fetching
from raftkafka.client.cluster import TRANSACTION_COORDINATOR, ClusterClient, open_cluster
from raftkafka.client.connection import RequestFailed
from raftkafka.cluster.bench import measures
from raftkafka.cluster.bench.plan import Plan
from raftkafka.cluster.bench.table import Table
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.nodes import Nodes
from raftkafka.protocol.messages import share_fetch
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from raftkafka.protocol.messages.delete_groups import DeleteGroupsRequest
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from raftkafka.protocol.messages.end_txn import EndTxnRequest
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from raftkafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from raftkafka.protocol.messages.leave_group import LeaveGroupRequest
from raftkafka.protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from raftkafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from raftkafka.protocol.messages.sync_group import SyncGroupRequest
from raftkafka.storage.record_batch import Record, build_batch

SETTINGS = {
    "transactional.id.expiration.ms": 10_000,
    "transaction.remove.expired.transaction.cleanup.interval.ms": 5_000,
    "log.segment.delete.delay.ms": 5_000,
}
"""Broker configs for all systems. No request deletes a transactional id, and by default a coordinator keeps it for a week."""
SAMPLED_TENTHS = (0, 1, 3, 5, 7, 10)
"""The memory is measured after these tenths of the cycles."""

_CLIENTS = 4
"""The number of cycles that run at the same time. A cycle mostly waits for fsyncs."""
_TIMEOUT_MS = 30_000
_RETRY_S = 0.02
_NO_TIMESTAMP = -1
_LEAVE_EPOCH = -1
_CLOSE_SESSION_EPOCH = -1
_NOT_READY = frozenset(
    {
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.CONCURRENT_TRANSACTIONS,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NOT_ENOUGH_REPLICAS,
    }
)
"""The errors of a broker that has not caught up with the previous request yet."""


def memory_under_churn(table: Table, plan: Plan, cluster: Nodes) -> None:
    """Runs the plan's cycles, and adds the memory per broker at each of the `SAMPLED_TENTHS`."""
    done = 0
    for tenths in SAMPLED_TENTHS:
        cycles = plan.churn_cycles * tenths // 10
        try:
            trio.run(run_cycles, cluster.bootstrap, range(done, cycles))
        except* RequestFailed as failures:
            raise ClusterError(f"a request of the churn failed: {failures.exceptions[0]}") from None
        done = cycles
        row = f"churn of topics, groups and producers: memory per broker after {cycles:,} cycles"
        table.add(row, "MB", cluster.name, measures.memory_mb(cluster))


async def run_cycles(bootstrap: str, numbers: range) -> None:
    """Runs the cycles with these numbers. Raises a group of `RequestFailed` if a broker rejects a request or does not respond."""

    async def run_client(remaining: Iterator[int]) -> None:
        for number in remaining:
            async with open_cluster(bootstrap, client_id=f"churn-{number}") as client:
                await run_cycle(client, number)

    shared_numbers = iter(numbers)
    async with trio.open_nursery() as nursery:
        for _ in range(_CLIENTS):
            nursery.start_soon(run_client, shared_numbers)


@attrs.frozen(kw_only=True)
class _Cycle:
    """The topic of one cycle. `name` is also its group id and its transactional id."""

    client: ClusterClient
    name: str
    topic_id: bytes
    leader_id: int

    async def send_to_group(self, request: object, *, max_version: int | None = None) -> Any:
        """Sends a request to the group's coordinator, and returns the successful response."""
        return await _succeeded(lambda: self.client.send_to_coordinator(self.name, request, max_version=max_version))

    async def send_to_transaction(self, request: object) -> Any:
        """Sends a request to the transaction's coordinator, and returns the successful response."""
        return await _succeeded(lambda: self.client.send_to_coordinator(self.name, request, key_type=TRANSACTION_COORDINATOR))


async def run_cycle(client: ClusterClient, number: int) -> None:
    """Creates a topic, writes to it with two new producers, reads it with a new group, and deletes the group and the topic."""
    cycle = await _create_topic(client, f"churn-{number}")

    idempotent = await _succeeded(lambda: client.send(InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=_TIMEOUT_MS)))
    await _produce(cycle, idempotent, is_transactional=False)

    transactional = await cycle.send_to_transaction(InitProducerIdRequest(transactional_id=cycle.name, transaction_timeout_ms=_TIMEOUT_MS))
    await _produce(cycle, transactional, is_transactional=True)
    await cycle.send_to_transaction(
        EndTxnRequest(
            transactional_id=cycle.name, producer_id=transactional.producer_id, producer_epoch=transactional.producer_epoch, committed=True
        )
    )

    consumers = (_consume_in_classic_group, _consume_in_consumer_group, _consume_in_share_group)
    await consumers[number % len(consumers)](cycle)

    deletion = DeleteGroupsRequest(groups_names=[cycle.name])
    await _succeeded(lambda: client.send_to_coordinator(cycle.name, deletion), result_of=lambda response: response.results[0])
    topic_deletion = DeleteTopicsRequest(topics=[DeleteTopicState(name=cycle.name)], timeout_ms=_TIMEOUT_MS)
    await _succeeded(lambda: client.send_to_controller(topic_deletion), result_of=lambda response: response.responses[0])


async def _create_topic(client: ClusterClient, name: str) -> _Cycle:
    """Creates a topic with one partition and the default replication factor, and finds its leader."""
    topic = CreatableTopic(name=name, num_partitions=1, replication_factor=-1)
    request = CreateTopicsRequest(topics=[topic], timeout_ms=_TIMEOUT_MS)
    await _succeeded(lambda: client.send_to_controller(request), result_of=lambda response: response.topics[0])
    found = await _succeeded(lambda: client.metadata([name]), result_of=lambda response: response.topics[0])
    return _Cycle(client=client, name=name, topic_id=bytes(found.topic_id), leader_id=found.partitions[0].leader_id)


async def _produce(cycle: _Cycle, producer: Any, *, is_transactional: bool) -> None:
    """Writes the first record of the producer in an InitProducerId response. The leader adds the partition to a transaction (KIP-890)."""
    batch = build_batch(
        [Record(offset=0, timestamp=_NO_TIMESTAMP, key=None, value=bytes(100))],
        producer_id=producer.producer_id,
        producer_epoch=producer.producer_epoch,
        base_sequence=0,
        is_transactional=is_transactional,
    )
    data = TopicProduceData(name=cycle.name, topic_id=cycle.topic_id, partition_data=[PartitionProduceData(index=0, records=batch)])
    request = ProduceRequest(transactional_id=cycle.name if is_transactional else None, acks=-1, timeout_ms=_TIMEOUT_MS, topic_data=[data])
    await _succeeded(
        lambda: cycle.client.send(request, cycle.leader_id), result_of=lambda response: response.responses[0].partition_responses[0]
    )


async def _consume_in_classic_group(cycle: _Cycle) -> None:
    join = JoinGroupRequest(
        group_id=cycle.name,
        session_timeout_ms=_TIMEOUT_MS,
        rebalance_timeout_ms=_TIMEOUT_MS,
        protocol_type="churn",
        protocols=[JoinGroupRequestProtocol(name="churn", metadata=b"")],
    )
    # From version 4 on, a member needs a second request to join.
    member = await cycle.send_to_group(join, max_version=3)
    sync = SyncGroupRequest(group_id=cycle.name, generation_id=member.generation_id, member_id=member.member_id)
    await cycle.send_to_group(sync, max_version=4)
    await _fetch_and_commit(cycle, member_id=member.member_id, epoch=member.generation_id)
    await cycle.send_to_group(LeaveGroupRequest(group_id=cycle.name, member_id=member.member_id), max_version=2)


async def _consume_in_consumer_group(cycle: _Cycle) -> None:
    join = ConsumerGroupHeartbeatRequest(
        group_id=cycle.name,
        member_id=cycle.name,
        member_epoch=0,
        rebalance_timeout_ms=_TIMEOUT_MS,
        subscribed_topic_names=[cycle.name],
        topic_partitions=[],
    )
    member = await cycle.send_to_group(join)
    await _fetch_and_commit(cycle, member_id=cycle.name, epoch=member.member_epoch)
    await cycle.send_to_group(ConsumerGroupHeartbeatRequest(group_id=cycle.name, member_id=cycle.name, member_epoch=_LEAVE_EPOCH))


async def _consume_in_share_group(cycle: _Cycle) -> None:
    join = ShareGroupHeartbeatRequest(group_id=cycle.name, member_id=cycle.name, member_epoch=0, subscribed_topic_names=[cycle.name])
    await cycle.send_to_group(join)
    topic = share_fetch.FetchTopic(topic_id=cycle.topic_id, partitions=[share_fetch.FetchPartition(partition_index=0)])
    fetch = share_fetch.ShareFetchRequest(group_id=cycle.name, member_id=cycle.name, max_records=10, batch_size=10, topics=[topic])
    await _succeeded(lambda: cycle.client.send(fetch, cycle.leader_id))
    close = share_fetch.ShareFetchRequest(group_id=cycle.name, member_id=cycle.name, share_session_epoch=_CLOSE_SESSION_EPOCH)
    await _succeeded(lambda: cycle.client.send(close, cycle.leader_id))
    await cycle.send_to_group(ShareGroupHeartbeatRequest(group_id=cycle.name, member_id=cycle.name, member_epoch=_LEAVE_EPOCH))


async def _fetch_and_commit(cycle: _Cycle, *, member_id: str, epoch: int) -> None:
    await fetching.read(cycle.client, cycle.leader_id, cycle.topic_id, {TopicPartition(cycle.name, 0): 0})
    partition = OffsetCommitRequestPartition(partition_index=0, committed_offset=1, committed_metadata="")
    topic = OffsetCommitRequestTopic(name=cycle.name, topic_id=cycle.topic_id, partitions=[partition])
    commit = OffsetCommitRequest(group_id=cycle.name, generation_id_or_member_epoch=epoch, member_id=member_id, topics=[topic])
    await _succeeded(
        lambda: cycle.client.send_to_coordinator(cycle.name, commit), result_of=lambda response: response.topics[0].partitions[0]
    )


async def _succeeded(send: Callable[[], Awaitable[Any]], *, result_of: Callable[[Any], Any] = lambda response: response) -> Any:
    """Sends a request until the broker is ready for it, and returns the part of the response that `result_of` selects.

    Raises `RequestFailed` if that part has an error code.
    """
    deadline = trio.current_time() + _TIMEOUT_MS / 1000
    while True:
        response = await send()
        result = result_of(response)
        if result.error_code == ErrorCode.NONE:
            return result
        if result.error_code not in _NOT_READY or trio.current_time() >= deadline:
            raise RequestFailed(f"{type(response).__name__} has the error {ErrorCode(result.error_code).name}", definite=False)
        await trio.sleep(_RETRY_S)
