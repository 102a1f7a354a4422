"""Classifies client errors: the operation definitely did not happen (fail), or its outcome is unknown (info).

Source: the workload of Jepsen's Kafka tests. Authorization errors, invalid producer epoch, invalid topic, not controller, out of order
sequence, fenced producer and unknown topic are definite. Timeouts, lost connections, "not leader" and "unknown server error" are not. An
error of an idempotent producer also ends its process, because its later sequence numbers are no longer valid.
"""

from __future__ import annotations

from confluent_kafka import KafkaError

from jepsen_like.history import OpType

DEFINITE = frozenset(
    {
        KafkaError.TOPIC_AUTHORIZATION_FAILED,
        KafkaError.GROUP_AUTHORIZATION_FAILED,
        KafkaError.CLUSTER_AUTHORIZATION_FAILED,
        KafkaError.INVALID_PRODUCER_EPOCH,
        KafkaError.TOPIC_EXCEPTION,
        KafkaError.NOT_CONTROLLER,
        KafkaError.OUT_OF_ORDER_SEQUENCE_NUMBER,
        KafkaError.PRODUCER_FENCED,
        KafkaError.UNKNOWN_TOPIC_OR_PART,
        KafkaError.MSG_SIZE_TOO_LARGE,
        KafkaError._FENCED,
        KafkaError._QUEUE_FULL,
        KafkaError._UNKNOWN_TOPIC,
        KafkaError._UNKNOWN_PARTITION,
        KafkaError._PURGE_QUEUE,
    }
)
"""The error codes after which the record is definitely not in the log."""


def class_of(code: int) -> OpType:
    """`FAIL` for a definite error, `INFO` for any other."""
    return OpType.FAIL if code in DEFINITE else OpType.INFO


def class_of_all(codes: list[int | None]) -> OpType:
    """Classifies an operation of several records, where None means success. It fails only if every record definitely failed."""
    if all(code is None for code in codes):
        return OpType.OK
    if all(code is not None and class_of(code) is OpType.FAIL for code in codes):
        return OpType.FAIL
    return OpType.INFO
