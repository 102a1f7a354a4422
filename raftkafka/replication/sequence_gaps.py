"""Gaps that this broker has made in the sequence numbers of idempotent producers, by rejecting a batch with a retriable error.

A producer has up to five batches in flight. Suppose the broker rejects one because it is not the leader yet, and is the leader when the
next one arrives. OUT_OF_ORDER_SEQUENCE_NUMBER would make librdkafka bump its epoch and resend every unacknowledged batch of all its
partitions under new sequence numbers, so the batches that were already appended would be stored twice. If the log does not know the
producer yet, the later batch would even be appended first. So the later batch gets the error of its predecessor, and both are retried.

Invariants
- A batch gets that error only if the log lacks its predecessor, so a batch that is in sequence or a duplicate is never affected.
- Each rejection covers one attempt of the next batch. A producer that has given up on the rejected batch still learns of the gap.
"""

from __future__ import annotations

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.replication.values import ProduceEntry
from raftkafka.storage.producers import ProducerStates
from raftkafka.storage.record_batch import HEADER_SIZE, MAX_SEQUENCE, BatchHeader, read_header

RETRIABLE_ERRORS = frozenset(
    {
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.KAFKA_STORAGE_ERROR,
        ErrorCode.CONCURRENT_TRANSACTIONS,
    }
)

MAX_GAPS = 10_000
"""The most gaps to remember. Beyond this, the oldest is dropped."""


class SequenceGaps:
    """The error for the successor of each rejected batch, by (topic, partition index, producer id, producer epoch, sequence).

    The topic is its id, or its name if the broker did not know the topic when it rejected the batch.
    """

    def __init__(self, *, is_enabled: bool = True) -> None:
        self._is_enabled = is_enabled
        self.errors: dict[tuple[bytes | str, int, int, int, int], ErrorCode] = {}

    def rejected(self, topic: bytes | str, partition: int, records: Buffer, code: ErrorCode) -> None:
        """Records that a batch which may be missing from the log was rejected with this error. `records` may be the header alone."""
        if code in RETRIABLE_ERRORS and self._is_enabled:
            self.add(topic, partition, records, code)

    def add(self, topic: bytes | str, partition: int, records: Buffer, code: ErrorCode) -> None:
        """Records a gap whatever its error is, and even with `like.kafka`. Error injection makes gaps that no real fault would make."""
        if len(records) < HEADER_SIZE:
            return
        header = read_header(records)
        if header.producer_id < 0:
            return
        successor = (topic, partition, header.producer_id, header.producer_epoch, (header.last_sequence + 1) & MAX_SEQUENCE)
        self.errors[successor] = code if code in RETRIABLE_ERRORS else ErrorCode.NOT_LEADER_OR_FOLLOWER
        if len(self.errors) > MAX_GAPS:
            del self.errors[next(iter(self.errors))]

    def error_for(self, entry: ProduceEntry, producers: ProducerStates) -> ApiError | None:
        """Returns the retriable error of the preceding batch, if the broker rejected that batch and the log still lacks it.

        The caller rejects this batch with that error, and so calls `rejected` for it.
        """
        if len(entry.records) < HEADER_SIZE:
            return None
        header = read_header(entry.records)
        batch = (entry.key.partition, header.producer_id, header.producer_epoch, header.base_sequence)
        code = self.errors.pop((entry.key.topic_id, *batch), None) or self.errors.pop((entry.topic or "", *batch), None)
        if code is None or not _lacks_predecessor(producers, header):
            return None
        if not self._is_enabled:  # This gap was injected, and `rejected` would not extend it to the next batch.
            self.add(entry.key.topic_id, entry.key.partition, entry.records, code)
        return ApiError(code, f"the batch before sequence {header.base_sequence} was rejected; retry both in order")


def _lacks_predecessor(producers: ProducerStates, header: BatchHeader) -> bool:
    entry = producers.get(header.producer_id)
    if entry is None or entry.producer_epoch < header.producer_epoch:
        return True
    if entry.producer_epoch > header.producer_epoch:
        return False  # The producer is fenced and must get that error.
    skipped = (header.base_sequence - entry.last_sequence - 1) & MAX_SEQUENCE
    return 0 < skipped <= MAX_SEQUENCE // 2
