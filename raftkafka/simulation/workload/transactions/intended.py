"""Transactions as their producers intended them. The invariant checkers compare the transaction log with this record.

Brokers never see it. They know only producer ids, epochs and requests, whereas this record knows which transaction a request belonged to.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import attrs

from raftkafka.simulation.workload.metadata_cache import TopicAndPartition


@attrs.define(eq=False)
class IntendedTransaction:
    """One transaction of a producer, from its first request until the producer begins the next transaction."""

    producer_id: int
    producer_epoch: int
    is_commit_requested: bool = False
    is_committed: bool = False
    """Whether the commit decision is final. The checker that reads the transaction log sets this."""

    def __str__(self) -> str:
        return f"transaction of producer {self.producer_id}/{self.producer_epoch}"


class IntendedTransactions:
    """The transactions of all producers in a run. The invariant checkers set the callbacks, which may raise `Violation`."""

    def __init__(self) -> None:
        self.on_commit_response: Callable[[IntendedTransaction], None] = lambda *_: None
        """Called when a producer receives a successful response to a commit."""
        self.on_offset_fetched: Callable[[TopicAndPartition, int, Sequence[IntendedTransaction]], None] = lambda *_: None
        """Called when a coordinator returns a group's committed offset, with the transactions that tried to commit that offset."""
        self.unverified_producers: set[int] = set()
        """The producer ids of `orphan_writer`, whose transactions no coordinator owns."""
        self._newest: dict[tuple[int, int], IntendedTransaction] = {}

    def begin(self, producer_id: int, producer_epoch: int) -> IntendedTransaction:
        """Records that a producer has begun a transaction, and returns it."""
        intended = self._newest[producer_id, producer_epoch] = IntendedTransaction(producer_id, producer_epoch)
        return intended

    def newest(self, producer_id: int, producer_epoch: int) -> IntendedTransaction | None:
        """Returns the most recent transaction of this producer id and epoch, or None."""
        return self._newest.get((producer_id, producer_epoch))
