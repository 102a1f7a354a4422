"""The records of `__transaction_state`."""

from __future__ import annotations

import attrs

from raftkafka.base.ids import TopicPartition
from raftkafka.transaction.records import decode_transaction, encode_transaction, read_key, transaction_record
from raftkafka.transaction.values import Transaction, TransactionStatus

OPEN = Transaction(
    producer_id=7,
    producer_epoch=3,
    previous_producer_id=6,
    timeout_ms=60_000,
    status=TransactionStatus.ONGOING,
    partitions={TopicPartition("orders", 1): None, TopicPartition("clicks", 0): None, TopicPartition("orders", 0): None},
    start_ms=10,
    update_ms=20,
    client_version=2,
)


def test_record_round_trip() -> None:
    record = transaction_record("t", OPEN, cluster_version=2)
    assert read_key(record.key) == "t"
    assert record.value is not None
    assert decode_transaction(record.value) == OPEN


def test_value_version_0_is_used_only_without_transaction_version_fields() -> None:
    plain = attrs.evolve(OPEN, client_version=0, previous_producer_id=-1)
    assert encode_transaction(plain, cluster_version=0)[:2] == b"\x00\x00"
    assert decode_transaction(encode_transaction(plain, cluster_version=0)) == plain
    assert encode_transaction(OPEN, cluster_version=0)[:2] == b"\x00\x01"


def test_empty_transaction_has_null_partitions() -> None:
    """Apache Kafka writes null there."""
    value = encode_transaction(Transaction(producer_id=1, producer_epoch=0, timeout_ms=5, update_ms=9), cluster_version=0)
    assert value == bytes.fromhex("0000 0000000000000001 0000 00000005 00 ffffffff 0000000000000009 ffffffffffffffff")
