"""Transactions as their producers intended them. The invariant checkers compare the transaction log with this record.

Brokers never see it. They know only producer ids, epochs and requests, whereas this record knows which transaction a request belonged to.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import attrs

from raftkafka.simulation.workload.known_cluster import Slot


@attrs.define(eq=False)
class MeantTransaction:
    """One transaction of a producer, from its first request until the producer begins the next transaction."""

    producer_id: int
    producer_epoch: int
    is_commit_asked: bool = False
    is_committed: bool = False
    """Whether the commit decision is final. The checker that reads the transaction log sets this."""

    def __str__(self) -> str:
        return f"transaction of producer {self.producer_id}/{self.producer_epoch}"


class MeantTransactions:
    """The transactions of all producers in a run. The invariant checkers set the callbacks, which may raise `Violation`."""

    def __init__(self) -> None:
        self.commit_answered: Callable[[MeantTransaction], None] | None = None
        """Called when a producer receives a successful response to a commit."""
        self.position_told: Callable[[Slot, int, Sequence[MeantTransaction]], None] | None = None
        """Called when a coordinator returns a group's committed offset, with the transactions that tried to commit that offset."""
        self.read: Callable[[Slot, int], None] | None = None
        """Called with the last offset whenever a `read_committed` consumer receives records."""
        self.unverified_producers: set[int] = set()
        """The producer ids of `orphan_writer`, whose transactions no coordinator owns."""
        self._newest: dict[tuple[int, int], MeantTransaction] = {}

    def begin(self, producer_id: int, producer_epoch: int) -> MeantTransaction:
        """Records that a producer has begun a transaction, and returns it."""
        meant = self._newest[producer_id, producer_epoch] = MeantTransaction(producer_id, producer_epoch)
        return meant

    def newest(self, producer_id: int, producer_epoch: int) -> MeantTransaction | None:
        """Returns the most recent transaction of this producer id and epoch, or None."""
        return self._newest.get((producer_id, producer_epoch))
