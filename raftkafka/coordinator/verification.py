"""The verification request that a partition leader or group coordinator sends before it appends the first batch of a transaction.

Without verification, a batch that arrives after its transaction has ended would open a hanging transaction (rule T6). With transaction
version 1 the producer has already added the partition, so the transaction coordinator only verifies it. With version 2 this request adds
it.

Source: KIP-890.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.coordinator.timers import Instant


@attrs.frozen(kw_only=True)
class VerificationRequest:
    """Verifies that the producer has an open transaction that includes these partitions. With `adds`, it adds them instead."""

    transactional_id: str
    producer_id: int
    producer_epoch: int
    partitions: tuple[TopicPartition, ...]
    adds: bool


ResultsCallback = Callable[[Mapping[TopicPartition, ErrorCode], Instant], None]

SendVerification = Callable[[VerificationRequest, ResultsCallback], None]
"""Sends a verification request. The callback runs once, after this returns, with a code per partition. NETWORK_EXCEPTION is a timeout."""


class VerificationGuard:
    """A token that proves that no commit or abort marker of the producer was appended since verification began. A marker removes it."""

    __slots__ = ("lowest_sequence", "producer_epoch")

    def __init__(self, producer_epoch: int, lowest_sequence: int = 0) -> None:
        self.producer_epoch = producer_epoch
        self.lowest_sequence = lowest_sequence
        """The lowest sequence number among the batches that have needed this verification."""


VerificationGuards = dict[int, VerificationGuard]
"""The verification guards by producer id."""


def invalidate_guard(guards: VerificationGuards, producer_id: int, producer_epoch: int, *, has_own_epoch: bool) -> None:
    """Removes the producer's guard when a marker is appended, which invalidates any verification in flight.

    With transaction version 2, a marker carries the epoch of the next transaction, so a guard with that epoch is kept.
    """
    guard = guards.get(producer_id)
    if guard is not None and not (has_own_epoch and guard.producer_epoch == producer_epoch):
        del guards[producer_id]
