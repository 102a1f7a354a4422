"""The records of `__transaction_state`, as Python values and in Kafka's binary format.

A key is the record type 0 (int16) followed by the transactional id. A value is a version (int16) followed by its fields, or None for a
tombstone. Value version 1 adds the fields for transaction version 2. Value version 0 is written while the cluster's `transaction.version`
is 0.
"""

from __future__ import annotations

from collections.abc import Mapping

from raftkafka.base.errors import DecodeError
from raftkafka.base.ids import TopicPartition, partitions_by_topic
from raftkafka.coordinator.records import CoordinatorRecord, decode_key, encode_key, type_of_key
from raftkafka.protocol.framing import read_versioned, write_versioned
from raftkafka.protocol.messages import transaction_records as schemas
from raftkafka.transaction.values import NO_PRODUCER_ID, Transaction, TransactionStatus

_KEY_TYPE = 0


def transaction_record(transactional_id: str, transaction: Transaction | None, *, cluster_version: int) -> CoordinatorRecord:
    """Returns the record that sets the state of a transactional id, or a tombstone if `transaction` is None."""
    key = encode_key(_KEY_TYPE, schemas.TransactionLogKey(transactional_id=transactional_id))
    return CoordinatorRecord(key, None if transaction is None else encode_transaction(transaction, cluster_version=cluster_version))


def encode_transaction(transaction: Transaction, *, cluster_version: int) -> bytes:
    """Encodes a record value. State that needs value version 1 always uses it, even if `transaction.version` has been lowered."""
    value = schemas.TransactionLogValue(
        producer_id=transaction.producer_id,
        previous_producer_id=transaction.previous_producer_id,
        next_producer_id=transaction.next_producer_id,
        producer_epoch=transaction.producer_epoch,
        transaction_timeout_ms=transaction.timeout_ms,
        transaction_status=int(transaction.status),
        transaction_partitions=None if transaction.status is TransactionStatus.EMPTY else _by_topic(transaction.partitions),
        transaction_last_update_timestamp_ms=transaction.update_ms,
        transaction_start_timestamp_ms=transaction.start_ms,
        client_transaction_version=transaction.client_version,
    )
    needs_tags = transaction.client_version > 0 or transaction.next_producer_id != NO_PRODUCER_ID
    return write_versioned(value, 1 if cluster_version > 0 or needs_tags else 0)


def read_key(key: bytes) -> str | None:
    """Returns the transactional id of a record, or None for another record type. Raises `DecodeError`."""
    if type_of_key(key) != _KEY_TYPE:
        return None
    return decode_key(schemas.TransactionLogKey, key).transactional_id


def decode_transaction(value: bytes) -> Transaction:
    """Decodes the value of a record. Raises `DecodeError`."""
    read, _ = read_versioned(schemas.TransactionLogValue, value)
    try:
        status = TransactionStatus(read.transaction_status)
    except ValueError:
        raise DecodeError(f"unknown transaction status {read.transaction_status}") from None
    return Transaction(
        producer_id=read.producer_id,
        producer_epoch=read.producer_epoch,
        previous_producer_id=read.previous_producer_id,
        next_producer_id=read.next_producer_id,
        timeout_ms=read.transaction_timeout_ms,
        status=status,
        partitions={
            TopicPartition(each.topic, partition): None for each in read.transaction_partitions or () for partition in each.partition_ids
        },
        start_ms=read.transaction_start_timestamp_ms,
        update_ms=read.transaction_last_update_timestamp_ms,
        client_version=read.client_transaction_version,
    )


def _by_topic(partitions: Mapping[TopicPartition, None]) -> list[schemas.TransactionPartitions]:
    topics = partitions_by_topic(partitions)
    return [schemas.TransactionPartitions(topic=topic, partition_ids=indexes) for topic, indexes in topics.items()]
