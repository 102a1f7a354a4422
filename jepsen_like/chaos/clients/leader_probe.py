"""A client that writes to every node that claims to be a leader, and records which node acknowledged each write in which leader epoch.

An ordinary client follows the metadata to one leader, so it would not notice a second one. This client ignores the metadata.

A Produce response has no leader epoch. The probe therefore asks the node for its epoch (ListOffsets) before and after each write, on the
same connection, and records the epoch only if the two agree.
"""

from __future__ import annotations

import contextlib
import time
from pathlib import Path
from typing import Any

import trio

from jepsen_like.chaos.clients.keys import key_of
from jepsen_like.chaos.clients.worker import WorkerContext
from jepsen_like.history import OpType
from raftkafka.base.errors import ErrorCode, PeerError
from raftkafka.client.connection import BrokerConnection, RequestFailed, connect
from raftkafka.cluster.layout import HOST
from raftkafka.cluster.security.securing import security_of
from raftkafka.protocol.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from raftkafka.storage.record_batch import Record, build_batch

_INTERVAL_S = 0.25
_PRODUCE_TIMEOUT_MS = 2_000
_RESPONSE_TIMEOUT_S = 4.0
_LAST_VERSION_WITH_TOPIC_NAMES = 12
_LATEST = -1


def probe_leaders(context: WorkerContext) -> None:
    """Probes all nodes until the run ends."""

    async def probe_all() -> None:
        async with trio.open_nursery() as nursery:
            for node_id, port in context.task.target.ports.items():
                nursery.start_soon(_probe_node, context, node_id, port)

    trio.run(probe_all)


async def _probe_node(context: WorkerContext, node_id: int, port: int) -> None:
    security = security_of(Path(context.task.target.directory))
    while not context.stop.is_set():
        with contextlib.suppress(RequestFailed, PeerError):
            async with connect(HOST, port, client_id="chaos-probe", timeout_s=_RESPONSE_TIMEOUT_S, security=security) as connection:
                while not context.stop.is_set():
                    if epochs := await _leader_epochs(context, connection):
                        await _write(context, connection, node_id, epochs)
                    await trio.sleep(_INTERVAL_S)
        await trio.sleep(_INTERVAL_S)


async def _leader_epochs(context: WorkerContext, connection: BrokerConnection) -> dict[int, int]:
    """Returns the leader epoch of each partition that the node leads."""
    partitions = [ListOffsetsPartition(partition_index=index, timestamp=_LATEST) for index in range(context.settings.partitions)]
    response = await connection.request(
        ListOffsetsRequest(replica_id=-1, topics=[ListOffsetsTopic(name=context.topic, partitions=partitions)])
    )
    results = [each for topic in response.topics for each in topic.partitions]
    return {each.partition_index: each.leader_epoch for each in results if not each.error_code and each.leader_epoch >= 0}


async def _write(context: WorkerContext, connection: BrokerConnection, node_id: int, epochs: dict[int, int]) -> None:
    """Sends one record with acks=all to each of these partitions, and records the operation."""
    process = next(context.numbers.processes)
    values = {index: next(context.numbers.values) for index in epochs}
    context.recording.invoke(process, "probe", [["send", key_of(index), value] for index, value in values.items()])
    offsets: dict[int, int] = {}
    errors: set[str] = set()
    leaders: list[Any] = []
    try:
        response = await connection.request(_produce_request(context.topic, values), version=_LAST_VERSION_WITH_TOPIC_NAMES)
        results = [each for topic in response.responses for each in topic.partition_responses]
        offsets = {each.index: each.base_offset for each in results if not each.error_code}
        errors = {ErrorCode(each.error_code).name for each in results if each.error_code}
        later = await _leader_epochs(context, connection)
        leaders = [["leader", key_of(index), node_id, epochs[index]] for index in offsets if later.get(index) == epochs[index]]
    finally:
        sends = [["send", key_of(index), [offsets.get(index), value]] for index, value in values.items()]
        is_ok = len(offsets) == len(values)
        error = None if is_ok else ", ".join(sorted(errors)) or "NO_RESPONSE"
        context.recording.complete(OpType.OK if is_ok else OpType.INFO, process, "probe", [*sends, *leaders], error)


def _produce_request(topic: str, values: dict[int, int]) -> ProduceRequest:
    now_ms = int(time.time() * 1000)
    batches = [
        PartitionProduceData(index=index, records=build_batch([Record(0, now_ms, None, b"%d" % value)])) for index, value in values.items()
    ]
    return ProduceRequest(acks=-1, timeout_ms=_PRODUCE_TIMEOUT_MS, topic_data=[TopicProduceData(name=topic, partition_data=batches)])
