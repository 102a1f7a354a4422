"""Random transaction requests, of every version and with right and wrong producer ids, epochs and sequence numbers.

Each request is retried while it gets CONCURRENT_TRANSACTIONS, and markers are complete before the next request, so no response depends on
timing. `tests/transaction/test_pending.py` covers the states in between.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable
from typing import Any

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from raftkafka.protocol.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
)
from raftkafka.protocol.messages.describe_producers import DescribeProducersRequest, TopicRequest
from raftkafka.protocol.messages.describe_transactions import DescribeTransactionsRequest
from raftkafka.protocol.messages.end_txn import EndTxnRequest
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from raftkafka.protocol.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from raftkafka.protocol.messages.list_transactions import ListTransactionsRequest
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from raftkafka.protocol.messages.write_txn_markers import WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest
from raftkafka.storage.record_batch import Record, build_batch
from tests.differential.pair import Pair, error_codes, on_errors, sequence

pytestmark = [pytest.mark.java, pytest.mark.long, pytest.mark.cluster]

SEEDS, STEPS, PARTITIONS = 40, 50, 3
UNUSED_PRODUCER_ID = 6_000_000_000
CONCURRENT = on_errors(ErrorCode.CONCURRENT_TRANSACTIONS, ErrorCode.NOT_ENOUGH_REPLICAS)
STATES = ["Empty", "Ongoing", "CompleteCommit", "CompleteAbort", "PrepareCommit", "PrepareEpochFence", "Dead", "ongoing"]


class Client:
    """A producer that follows one transaction protocol version most of the time, and makes mistakes."""

    def __init__(self, pair: Pair) -> None:
        self.pair, self.random = pair, pair.random
        self.id, self.topic = pair.name("id"), pair.name("orders")
        self.has_own_epoch = self.random.random() < 0.5
        self.producer_id, self.epoch = UNUSED_PRODUCER_ID, 0
        self.sequences: Counter[tuple[int, int]] = Counter()
        """The next sequence number, by producer epoch and partition."""
        self.rejected: dict[int, int] = {}
        """For each partition, the lowest sequence number that was rejected. Apache Kafka may remember it, and reject all higher ones."""
        self.seen: set[tuple[str, str]] = set()
        pair.create_topic(self.topic, PARTITIONS)

    def rarely(self) -> bool:
        return self.random.random() < 0.1

    def send(self, request: Any, version: int, *ignore: str) -> Any:
        response = self.pair.send(request, version, retry=CONCURRENT, ignore=ignore)
        self.seen |= {(type(request).__name__.removesuffix("Request"), ErrorCode(code).name) for code in error_codes(response)}
        return response

    def version(self, old: range, new: range) -> int:
        """Returns a version of the client's transaction protocol, or rarely of the other one."""
        return self.random.choice(new if self.has_own_epoch != self.rarely() else old)

    def transactional_id(self) -> str:
        return self.random.choice(["", self.id + "-unknown"]) if self.rarely() else self.id

    def producer(self) -> dict[str, int]:
        producer_id = self.random.choice([-1, -2, UNUSED_PRODUCER_ID]) if self.rarely() else self.producer_id
        epoch = self.epoch + self.random.choice([-2, -1, -1, 1]) if self.random.random() < 0.25 else self.epoch
        return {"producer_id": producer_id, "producer_epoch": epoch}

    def partitions(self) -> list[tuple[str, list[int]]]:
        chosen = [(self.topic, self.random.sample(range(PARTITIONS + self.rarely()), self.random.choice([0, 1, 1, 1, 2, 2, 2, 3])))]
        unknown = (self.random.choice([self.topic + "-unknown", "not valid!"]), self.random.choice([[], [0], [0]]))
        return [*chosen, unknown] if self.rarely() else chosen

    def adopt(self, response: Any) -> None:
        """Continues with the producer id and epoch of a response, once the markers are written."""
        if response.error_code == ErrorCode.NONE and response.producer_id >= 0:
            self.producer_id, self.epoch = response.producer_id, response.producer_epoch
        describe = DescribeTransactionsRequest(transactional_ids=[self.id])
        self.pair.wait(describe, 0, retry=lambda described: described.transaction_states[0].transaction_state.startswith("Prepare"))

    def init(self) -> None:
        timeout_ms = self.random.choice([-1, 0, 900_000, 900_001]) if self.rarely() else 600_000
        version = self.random.randrange(6)
        expected = self.producer() if version >= 3 and self.random.random() < 0.7 else {}
        name = "" if self.rarely() else self.id
        self.adopt(self.send(InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=timeout_ms, **expected), version))

    def add_partitions(self) -> None:
        topics = [AddPartitionsToTxnTopic(name=name, partitions=indexes) for name, indexes in self.partitions()]
        fields = {"transactional_id": self.transactional_id(), "topics": [] if self.rarely() else topics, **self.producer()}
        version = self.version(range(4), range(4, 6))
        if version < 4:
            topics += [AddPartitionsToTxnTopic(name="__consumer_offsets", partitions=[0])] if self.rarely() else []
            self.send(AddPartitionsToTxnRequest(**{f"v3_and_below_{name}": value for name, value in fields.items()}), version)
        else:
            transaction = AddPartitionsToTxnTransaction(verify_only=self.random.random() < 0.5, **fields)
            self.send(AddPartitionsToTxnRequest(transactions=[transaction]), version)

    def add_offsets(self) -> None:
        group = "" if self.rarely() else "group"
        self.send(
            AddOffsetsToTxnRequest(transactional_id=self.transactional_id(), group_id=group, **self.producer()), self.random.randrange(5)
        )

    def produce(self) -> None:
        index, producer = self.random.randrange(PARTITIONS), self.producer()
        epoch = producer["producer_epoch"]
        first = max(0, self.sequences[epoch, index] + (self.random.choice([-1, 3]) if self.random.random() < 0.2 else 0))
        if first > self.rejected.get(index, first) or producer["producer_id"] < 0 or epoch < 0:
            return
        # A batch outside a transaction is not verified, so only the producer's own epoch keeps the partition usable.
        is_transactional = not self.rarely() or producer != {"producer_id": self.producer_id, "producer_epoch": self.epoch}

        record = Record(0, int(time.time() * 1000), None, b"order")

        def records(real: Callable[[int], int]) -> bytes:
            producer_id = real(producer["producer_id"])
            return build_batch(
                [record], producer_id=producer_id, producer_epoch=epoch, base_sequence=first, is_transactional=is_transactional
            )

        records.__doc__ = f"{producer}, sequence {first}, {is_transactional=}"
        topic = TopicProduceData(name=self.topic, partition_data=[PartitionProduceData(index=index, records=records)])
        name = self.random.choice([None, "", self.id + "-unknown"]) if self.rarely() else self.id
        request = ProduceRequest(transactional_id=name, acks=-1, timeout_ms=60_000, topic_data=[topic])
        if error_codes(self.send(request, self.version(range(3, 12), range(12, 13)))) == {ErrorCode.NONE}:
            self.sequences[epoch, index] = max(self.sequences[epoch, index], first + 1)
        else:
            self.rejected[index] = first

    def end(self) -> None:
        request = EndTxnRequest(transactional_id=self.transactional_id(), committed=self.random.random() < 0.5, **self.producer())
        self.adopt(self.send(request, self.version(range(5), range(5, 6))))

    def write_markers(self) -> None:
        """Writes the markers of a made-up producer, because a coordinator cannot finish a transaction that a marker has fenced."""
        marker = WritableTxnMarker(
            producer_id=UNUSED_PRODUCER_ID + 1,
            producer_epoch=self.random.randrange(3),
            transaction_result=self.random.random() < 0.5,
            topics=[WritableTxnMarkerTopic(name=name, partition_indexes=indexes) for name, indexes in self.partitions()],
            coordinator_epoch=self.random.randrange(3),
            transaction_version=self.random.randrange(3),
        )
        self.send(WriteTxnMarkersRequest(markers=[] if self.rarely() else [marker]), self.random.choice([1, 2]))

    def describe(self) -> None:
        self.send(DescribeTransactionsRequest(transactional_ids=[self.transactional_id()]), 0, "transaction_start_time_ms")
        topics = [TopicRequest(name=name, partition_indexes=indexes) for name, indexes in self.partitions()]
        self.send(DescribeProducersRequest(topics=topics), 0, "last_timestamp")
        ends = [ListOffsetsPartition(partition_index=index, timestamp=-1) for index in range(PARTITIONS)]
        self.send(ListOffsetsRequest(replica_id=-1, isolation_level=1, topics=[ListOffsetsTopic(name=self.topic, partitions=ends)]), 7)

    def list_transactions(self) -> None:
        request = ListTransactionsRequest(
            state_filters=self.random.sample(STATES, self.random.choice([0, 0, 1, 4])),
            producer_id_filters=[self.producer_id],
            duration_filter=self.random.choice([-1, -1, 3_600_000]),
            transactional_id_pattern=self.random.choice([None, "", "id-.*", "id", "(id"]),
        )
        self.send(request, self.random.randrange(3))

    def run(self) -> None:
        weights = {
            self.init: 2,
            self.add_partitions: 2 if self.has_own_epoch else 5,
            self.add_offsets: 1,
            self.produce: 8,
            self.end: 6,
            self.write_markers: 1,
            self.describe: 2,
            self.list_transactions: 1,
        }
        if not self.rarely():
            self.init()
        for step in self.random.choices(list(weights), list(weights.values()), k=STEPS):
            step()


def test_random_transaction_requests_get_the_same_responses(ports: tuple[int, int]) -> None:
    seen: set[tuple[str, str]] = set()
    for seed in range(SEEDS):
        with sequence(ports, seed) as pair:
            client = Client(pair)
            client.run()
            seen |= client.seen
    fenced = ("NONE", "PRODUCER_FENCED", "INVALID_PRODUCER_EPOCH", "INVALID_REQUEST")
    wanted = {
        "InitProducerId": (*fenced, "INVALID_TRANSACTION_TIMEOUT"),
        "AddPartitionsToTxn": (*fenced, "INVALID_PRODUCER_ID_MAPPING", "OPERATION_NOT_ATTEMPTED", "TRANSACTION_ABORTABLE"),
        "AddOffsetsToTxn": (*fenced, "INVALID_PRODUCER_ID_MAPPING"),
        "EndTxn": (*fenced, "INVALID_PRODUCER_ID_MAPPING", "INVALID_TXN_STATE"),
        "Produce": ("NONE", "INVALID_PRODUCER_EPOCH", "OUT_OF_ORDER_SEQUENCE_NUMBER", "INVALID_TXN_STATE", "TRANSACTION_ABORTABLE"),
        "WriteTxnMarkers": ("NONE", "INVALID_PRODUCER_EPOCH", "TRANSACTION_COORDINATOR_FENCED", "UNKNOWN_TOPIC_OR_PARTITION"),
    }
    assert {(api, code) for api, codes in wanted.items() for code in codes} - seen == set(), "the sequences no longer reach these responses"
