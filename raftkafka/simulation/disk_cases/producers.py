"""The producers of a case. They write one batch at a time with acks=all, and outlive the damage with their transactions still open."""

from __future__ import annotations

import random
from typing import Any

from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.add_partitions_to_txn import AddPartitionsToTxnRequest, AddPartitionsToTxnTopic
from raftkafka.protocol.messages.describe_transactions import DescribeTransactionsRequest
from raftkafka.protocol.messages.end_txn import EndTxnRequest
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from raftkafka.simulation.disk_cases.cases import TOPIC, TRANSACTION_STATE
from raftkafka.simulation.disk_cases.ledger import Ledger, Outcome, Transaction
from raftkafka.simulation.disk_cases.runtime import wait_until
from raftkafka.simulation.disk_cases.stored_logs import BatchId, batch_at
from raftkafka.simulation.disk_cases.wire import REQUEST_TIMEOUT_MS, RETRIABLE, Wire, error_of
from raftkafka.storage.record_batch import Record, build_batch, decode_records

TRANSACTION_TIMEOUT_MS = 900_000
"""No transaction times out during a case."""
PRODUCE_VERSIONS = {1: 11, 2: 12}
END_TXN_VERSIONS = {1: 3, 2: 5}
"""The API versions, by version of the transaction protocol."""
KEY_COUNT = 8


class ProducerFailed(Exception):
    """A request of a producer has failed for good."""


class Producer:
    """A producer without idempotence. All producers of a case draw their batches from one `rng`."""

    def __init__(self, wire: Wire, ledger: Ledger, rng: random.Random, *, is_compacted: bool) -> None:
        self._wire = wire
        self._ledger = ledger
        self._rng = rng
        self._is_compacted = is_compacted
        self._deleted_count = 0
        """The keys are numbers, which are deleted in their order and never written again."""

    def write(self, *, deletes_key: bool = False) -> None:
        """Writes one batch. Raises `ProducerFailed`."""
        records = self.next_records()
        if self._is_compacted:
            key = b"%d" % (self._deleted_count + (0 if deletes_key else self._rng.randrange(KEY_COUNT)))
            records = [records[0]._replace(key=key, value=None if deletes_key else records[0].value)]
            self._deleted_count += deletes_key
        self.send(build_batch(records))

    def next_records(self) -> list[Record]:
        """Returns records with new keys, which compaction removes only if they are aborted."""
        values = [self._rng.randbytes(self._rng.randint(10, 60)).hex().encode() for _ in range(self._rng.randint(1, 3))]
        return [Record(offset, self._wire.runtime.now_ms, value[:12], value[12:]) for offset, value in enumerate(values)]

    def send(self, batch: bytes | bytearray, transaction: Transaction | None = None, *, version: int | None = None) -> None:
        """Produces a batch, and enters it into the ledger. Raises `ProducerFailed`."""
        self._ledger.acknowledged(self._produce(batch, transaction, acks=-1, version=version))

    def write_uncommitted(self) -> BatchId:
        """Writes one batch with acks=1, which promises nothing. Raises `ProducerFailed`."""
        return self._produce(build_batch(self.next_records()), None, acks=1)

    def _produce(self, batch: bytes | bytearray, transaction: Transaction | None, *, acks: int, version: int | None = None) -> BatchId:
        parsed = batch_at(bytes(batch), 0)
        assert parsed is not None
        self._ledger.sent(parsed, transaction, decode_records(batch)[0])
        request = ProduceRequest(
            transactional_id=None if transaction is None else transaction.transactional_id,
            acks=acks,
            timeout_ms=REQUEST_TIMEOUT_MS // 2,
            topic_data=[TopicProduceData(name=TOPIC, partition_data=[PartitionProduceData(index=0, records=batch)])],
        )
        result = self._wire.retry(TOPIC, ApiKey.PRODUCE, request, lambda each: each.responses[0].partition_responses[0], version=version)
        return _checked(result, "Produce").base_offset, parsed.crc


class TransactionalProducer:
    """A transactional producer. After a failure it starts anew, as an application would, which aborts its transaction."""

    def __init__(self, wire: Wire, ledger: Ledger, sender: Producer, *, transactional_id: str, version: int) -> None:
        self._wire = wire
        self._ledger = ledger
        self._sender = sender
        self._transactional_id = transactional_id
        self._version = version
        self._identity: tuple[int, int] | None = None
        """The producer id and the producer epoch."""
        self._sequence = 0
        self._transaction: Transaction | None = None

    def write(self) -> None:
        """Writes one batch, and begins a transaction if none is open. Raises `ProducerFailed`."""
        records = self._sender.next_records()
        try:
            producer_id, epoch = self._identity or self.initialize()
            transaction = self._transaction or self._begin(producer_id=producer_id, epoch=epoch)
            batch = build_batch(records, producer_id=producer_id, producer_epoch=epoch, base_sequence=self._sequence, is_transactional=True)
            self._sender.send(batch, transaction, version=PRODUCE_VERSIONS[self._version])
        except ProducerFailed:
            self._give_up(Outcome.ABORTED)
            raise
        self._sequence += len(records)

    def end(self, *, commits: bool) -> None:
        """Ends the open transaction, if there is one, and waits for its marker. Raises `ProducerFailed`."""
        if self._transaction is None or self._identity is None:
            return
        producer_id, epoch = self._identity
        request = EndTxnRequest(transactional_id=self._transactional_id, producer_id=producer_id, producer_epoch=epoch, committed=commits)
        try:
            response = self._coordinate(ApiKey.END_TXN, request, version=END_TXN_VERSIONS[self._version])
        except ProducerFailed:
            self._give_up(Outcome.UNKNOWN if commits else Outcome.ABORTED)
            raise
        self._transaction.outcome = Outcome.COMMITTED if commits else Outcome.ABORTED
        self._transaction = None
        if self._version == 2:
            self._identity, self._sequence = (response.producer_id, response.producer_epoch), 0
        if not wait_until(self._wire.runtime, self._is_complete):
            raise ProducerFailed(f"the coordinator does not complete the transaction of {self._transactional_id}")

    def initialize(self) -> tuple[int, int]:
        """Gets a new producer epoch, for which the coordinator aborts an open transaction. Raises `ProducerFailed`."""
        request = InitProducerIdRequest(transactional_id=self._transactional_id, transaction_timeout_ms=TRANSACTION_TIMEOUT_MS)
        response = self._coordinate(ApiKey.INIT_PRODUCER_ID, request)
        self._identity, self._sequence = (response.producer_id, response.producer_epoch), 0
        return self._identity

    def _begin(self, *, producer_id: int, epoch: int) -> Transaction:
        if self._version == 1:
            self._add_partition(producer_id=producer_id, epoch=epoch)
        self._transaction = self._ledger.begin(self._transactional_id, producer_id=producer_id, version=self._version)
        return self._transaction

    def _add_partition(self, *, producer_id: int, epoch: int) -> None:
        request = AddPartitionsToTxnRequest(
            v3_and_below_transactional_id=self._transactional_id,
            v3_and_below_producer_id=producer_id,
            v3_and_below_producer_epoch=epoch,
            v3_and_below_topics=[AddPartitionsToTxnTopic(name=TOPIC, partitions=[0])],
        )

        def with_error_code(response: Any) -> Any:
            error_code = response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
            return type(response)(error_code=error_code)

        _checked(self._wire.retry(TRANSACTION_STATE, ApiKey.ADD_PARTITIONS_TO_TXN, request, with_error_code), "AddPartitionsToTxn")

    def _coordinate(self, api_key: int, request: object, *, version: int | None = None) -> Any:
        response = self._wire.retry(TRANSACTION_STATE, api_key, request, lambda response: response, version=version)
        return _checked(response, type(request).__name__.removesuffix("Request"))

    def _is_complete(self) -> bool:
        request = DescribeTransactionsRequest(transactional_ids=[self._transactional_id])
        state = self._wire.retry(TRANSACTION_STATE, ApiKey.DESCRIBE_TRANSACTIONS, request, lambda response: response.transaction_states[0])
        return state is not None and state.error_code not in RETRIABLE and not state.transaction_state.startswith("Prepare")

    def _give_up(self, outcome: Outcome) -> None:
        if self._transaction is not None:
            self._transaction.outcome = outcome
        self._transaction = self._identity = None


def _checked(result: Any, api_name: str) -> Any:
    if error := error_of(result):
        raise ProducerFailed(f"{api_name} gets {error}")
    return result
