"""A transactional producer for both versions of the transaction protocol. It sends batches, commits offsets, and ends transactions.

With version 1, the producer adds partitions to the transaction itself, and keeps its epoch. With version 2 (KIP-890), the partition leaders
add them, and each transaction has a new epoch.

Invariants
- A batch is retried unchanged until it is acknowledged. If the producer gives up on a batch, the transaction must be aborted.
- A careful version 1 producer obtains a new epoch after an EndTxn request got no response, because the delayed request could end the next
  transaction. A careless producer continues with the same epoch, as librdkafka does.

Sources: KIP-98, KIP-360, KIP-447, KIP-890; the Java client's TransactionManager.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from raftkafka.base.errors import ErrorCode
from raftkafka.base.texts import phrase
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from raftkafka.protocol.messages.add_partitions_to_txn import AddPartitionsToTxnRequest, AddPartitionsToTxnTopic
from raftkafka.protocol.messages.end_txn import EndTxnRequest
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from raftkafka.protocol.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)
from raftkafka.simulation.client import REQUEST_TIMEOUT_MS, RequestLost, SimClient
from raftkafka.simulation.clock import EPOCH_MS
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.workload.coordinator_link import TRANSACTION, WRONG_COORDINATOR, CoordinatorLink
from raftkafka.simulation.workload.metadata_cache import MetadataCache, TopicAndPartition
from raftkafka.simulation.workload.recording import error_name
from raftkafka.simulation.workload.transactions.intended import IntendedTransaction, IntendedTransactions
from raftkafka.storage.record_batch import Record, build_batch

PRODUCE_TIMEOUT_MS = 2_000
CARELESS_END_TIMEOUT_MS = 50
"""The request timeout after which a careless producer retries EndTxn."""
RETRIABLE_ERRORS = frozenset(
    {
        ErrorCode.CONCURRENT_TRANSACTIONS,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.KAFKA_STORAGE_ERROR,
        ErrorCode.LEADER_NOT_AVAILABLE,
        ErrorCode.NETWORK_EXCEPTION,
        *WRONG_COORDINATOR,
    }
)
"""Retriable error codes. As in the Java client, any other error in response to EndTxn is fatal for the producer."""
FENCED = frozenset({ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH, ErrorCode.INVALID_PRODUCER_ID_MAPPING})


KeyAndValue = Callable[[int], tuple[bytes | None, bytes | None]]
"""Returns the key and the value of the record that stands for a number."""


def without_key(number: int) -> tuple[None, bytes]:
    return None, b"%d" % number


class TransactionFailed(Exception):
    """The transaction cannot be committed. If `is_fenced` is true, the producer cannot continue with its current epoch either."""

    def __init__(self, text: str, *, is_fenced: bool) -> None:
        super().__init__(text)
        self.is_fenced = is_fenced


class EndUnknown(Exception):
    """The producer cannot find out whether the transaction was committed."""


class TransactionalClient:
    """One producer process with a transactional id."""

    def __init__(
        self,
        client: SimClient,
        transactional_id: str,
        topics: Sequence[str],
        intended: IntendedTransactions,
        *,
        has_own_epoch: bool,
        is_careless: bool = False,
        timeout_ms: int,
        patience_ms: int = 12_000,
    ) -> None:
        """`patience_ms` is the time for which a request is retried before the producer gives up on the transaction."""
        self.client = client
        self.has_own_epoch = has_own_epoch
        self.adds_partitions = not has_own_epoch
        """Whether it sends AddPartitionsToTxn before its first batch to a partition."""
        self.metadata = MetadataCache(client, topics)
        self.producer_id, self.producer_epoch = -1, -1
        self.transaction = IntendedTransaction(-1, -1)
        """The most recently begun transaction."""
        self._intended = intended
        self._is_careless = is_careless
        self._id = transactional_id
        self._coordinator = CoordinatorLink(client, transactional_id, key_type=TRANSACTION)
        self._timeout_ms = timeout_ms
        self._patience_us = patience_ms * US_PER_MS
        self._request_ms = min(REQUEST_TIMEOUT_MS, patience_ms)
        self._end_ms = CARELESS_END_TIMEOUT_MS if is_careless else REQUEST_TIMEOUT_MS
        self._sequences: dict[TopicAndPartition, int] = {}
        self._added: dict[TopicAndPartition | str, None] = {}
        self.needs_new_epoch = False
        """Whether `init` must obtain a new epoch before the next transaction."""
        self._has_begun = False
        """Whether anything was sent since the last transaction ended."""
        client.versions.update(
            {ApiKey.PRODUCE: 12, ApiKey.END_TXN: 5, ApiKey.TXN_OFFSET_COMMIT: 5}
            if has_own_epoch
            else {ApiKey.PRODUCE: 9, ApiKey.END_TXN: 3, ApiKey.TXN_OFFSET_COMMIT: 3}
        )

    async def init(self) -> None:
        """Sends InitProducerId until it succeeds, which fences any earlier producer with this transactional id."""
        request = InitProducerIdRequest(transactional_id=self._id, transaction_timeout_ms=self._timeout_ms)
        while True:
            with contextlib.suppress(RequestLost):
                response = await self._coordinator.call(ApiKey.INIT_PRODUCER_ID, request)
                if response.error_code == ErrorCode.NONE:
                    break
                if response.error_code in WRONG_COORDINATOR:
                    self._coordinator.forget()
            await self.client.retry_pause()
        self._become(response.producer_id, response.producer_epoch)

    def _become(self, producer_id: int, producer_epoch: int) -> None:
        self.producer_id, self.producer_epoch = producer_id, producer_epoch
        self._sequences.clear()
        self._added.clear()
        self.needs_new_epoch = self._has_begun = False

    def _begin(self) -> None:
        if not self._has_begun:
            self._has_begun = True
            self.transaction = self._intended.begin(self.producer_id, self.producer_epoch)

    async def send(self, topic_partition: TopicAndPartition, values: Sequence[int], key_and_value: KeyAndValue = without_key) -> None:
        """Sends a batch in the transaction. Raises `TransactionFailed` if the batch is rejected or not acknowledged in time."""
        self._begin()
        if self.adds_partitions and topic_partition not in self._added:
            topics = [AddPartitionsToTxnTopic(name=topic_partition[0], partitions=[topic_partition[1]])]
            request = AddPartitionsToTxnRequest(
                v3_and_below_transactional_id=self._id,
                v3_and_below_producer_id=self.producer_id,
                v3_and_below_producer_epoch=self.producer_epoch,
                v3_and_below_topics=topics,
            )
            await self._request(self._coordinator, ApiKey.ADD_PARTITIONS_TO_TXN, request, _code_of_partitions)
            self._added[topic_partition] = None
        sequence = self._sequences.get(topic_partition, 0)
        payload = build_batch(
            [Record(0, EPOCH_MS + self.client.heap.now_us // US_PER_MS, *key_and_value(value)) for value in values],
            producer_id=self.producer_id,
            producer_epoch=self.producer_epoch,
            base_sequence=sequence,
            is_transactional=True,
        )
        self.needs_new_epoch = True  # if the batch fails, its sequence numbers must not be reused in this epoch
        await self._produce(topic_partition, payload)
        self.needs_new_epoch = False
        self._sequences[topic_partition] = sequence + len(values)

    async def _produce(self, topic_partition: TopicAndPartition, payload: bytes) -> None:
        until_us = self.client.heap.now_us + self._patience_us
        while self.client.heap.now_us < until_us:
            leader = await self.metadata.find_leader(topic_partition)
            if leader is None:
                await self.client.retry_pause()
                continue
            data = TopicProduceData(
                name=topic_partition[0],
                topic_id=self.metadata.topic_id(topic_partition[0]),
                partition_data=[PartitionProduceData(index=topic_partition[1], records=payload)],
            )
            request = ProduceRequest(transactional_id=self._id, acks=-1, timeout_ms=PRODUCE_TIMEOUT_MS, topic_data=[data])
            response = await self.metadata.call_leader(topic_partition, leader, ApiKey.PRODUCE, request, timeout_ms=self._request_ms)
            if response is None:
                await self.client.retry_pause()
                continue
            code = response.responses[0].partition_responses[0].error_code
            if code == ErrorCode.NONE:
                return
            if code not in RETRIABLE_ERRORS:
                raise TransactionFailed(error_name(code), is_fenced=False)
            self.metadata.invalidate(topic_partition)
            await self.client.retry_pause()
        raise TransactionFailed(phrase("events.batch-timed-out"), is_fenced=False)

    async def commit_offsets(self, group: CoordinatorLink, offsets: Mapping[TopicAndPartition, int]) -> None:
        """Commits a group's offsets as part of the transaction."""
        self._begin()
        if not self.has_own_epoch and group.group not in self._added:
            adding = AddOffsetsToTxnRequest(
                transactional_id=self._id, producer_id=self.producer_id, producer_epoch=self.producer_epoch, group_id=group.group
            )
            await self._request(self._coordinator, ApiKey.ADD_OFFSETS_TO_TXN, adding, lambda response: int(response.error_code))
            self._added[group.group] = None
        topics: dict[str, TxnOffsetCommitRequestTopic] = {}
        for (topic, partition), offset in offsets.items():
            of_topic = topics.setdefault(topic, TxnOffsetCommitRequestTopic(name=topic))
            of_topic.partitions.append(TxnOffsetCommitRequestPartition(partition_index=partition, committed_offset=offset))
        request = TxnOffsetCommitRequest(
            transactional_id=self._id,
            group_id=group.group,
            producer_id=self.producer_id,
            producer_epoch=self.producer_epoch,
            topics=list(topics.values()),
        )
        await self._request(group, ApiKey.TXN_OFFSET_COMMIT, request, _code_of_offsets)

    async def end(self, *, commits: bool) -> None:
        """Commits or aborts the transaction. Raises `TransactionFailed` if it definitely was not committed, and `EndUnknown` if the outcome
        is unknown.
        """
        if not self._has_begun or not (self.has_own_epoch or self._added):
            return
        self._has_begun = False
        self.transaction.is_commit_requested = commits
        request = EndTxnRequest(
            transactional_id=self._id, producer_id=self.producer_id, producer_epoch=self.producer_epoch, committed=commits
        )
        until_us = self.client.heap.now_us + self._patience_us
        is_unsure = has_lost_coordinator = False
        while self.client.heap.now_us < until_us:
            try:
                response = await self._coordinator.call(ApiKey.END_TXN, request, timeout_ms=self._end_ms)
            except RequestLost as lost:
                is_unsure |= lost.sent
                await self.client.retry_pause()
                continue
            code = response.error_code
            if code == ErrorCode.NONE:
                if commits:
                    self._intended.on_commit_response(self.transaction)
                if self.has_own_epoch:
                    self._become(response.producer_id, response.producer_epoch)
                self._added.clear()
                self.needs_new_epoch |= is_unsure and not self.has_own_epoch and not self._is_careless
                return
            if code not in RETRIABLE_ERRORS:
                if (is_unsure or has_lost_coordinator) and commits:
                    raise EndUnknown(error_name(code))
                raise TransactionFailed(error_name(code), is_fenced=True)
            is_unsure |= code == ErrorCode.COORDINATOR_NOT_AVAILABLE  # the decision may have been appended but not replicated yet
            if code in WRONG_COORDINATOR:
                has_lost_coordinator = True  # It may have appended the decision before it resigned.
                self._coordinator.forget()
            await self.client.retry_pause()
        raise EndUnknown(phrase("events.no-response"))

    async def _request(self, link: CoordinatorLink, api_key: int, request: object, code_of: Callable[[Any], int]) -> None:
        """Sends a request to a coordinator until it succeeds. Raises `TransactionFailed` after a non-retriable error or a timeout."""
        until_us = self.client.heap.now_us + self._patience_us
        while self.client.heap.now_us < until_us:
            with contextlib.suppress(RequestLost):
                code = code_of(await link.call(api_key, request))
                if code == ErrorCode.NONE:
                    return
                if code in WRONG_COORDINATOR:
                    link.forget()
                elif code not in RETRIABLE_ERRORS:
                    raise TransactionFailed(error_name(code), is_fenced=code in FENCED)
            await self.client.retry_pause()
        raise TransactionFailed(phrase("events.coordinator-timed-out"), is_fenced=False)


def _code_of_partitions(response: Any) -> int:
    codes = [partition.partition_error_code for topic in response.results_by_topic_v3_and_below for partition in topic.results_by_partition]
    return next(filter(None, codes), 0)


def _code_of_offsets(response: Any) -> int:
    return next(filter(None, (partition.error_code for topic in response.topics for partition in topic.partitions)), 0)
