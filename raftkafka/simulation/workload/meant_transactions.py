"""Transactions as their clients mean them, for whoever holds the log of transactions against that.

Nothing of it reaches a node: a broker knows ids, epochs and requests, and this knows what a request was meant for.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import attrs

from raftkafka.simulation.workload.known_cluster import Slot


@attrs.define(eq=False)
class MeantTransaction:
    """From its first batch to the next one's."""

    producer_id: int
    producer_epoch: int
    is_commit_asked: bool = False
    is_committed: bool = False
    """Whether that is decided for good; set by who reads the log."""

    def __str__(self) -> str:
        return f"transaction of producer {self.producer_id}/{self.producer_epoch}"


class MeantTransactions:
    """Of all clients of a run. Who listens sets the functions, which may raise `Violation`."""

    def __init__(self) -> None:
        self.commit_answered: Callable[[MeantTransaction], None] | None = None
        """Called when a client hears that its transaction is committed."""
        self.position_told: Callable[[Slot, int, Sequence[MeantTransaction]], None] | None = None
        """Called when a group says where it is in a partition, with the transactions that have moved it there."""
        self.read: Callable[[Slot, int], None] | None = None
        """Called when a reader of committed records was given some, with the offset of the last."""
        self.unverified_producers: set[int] = set()
        """The producer ids of `orphan_writer`, whose transactions no coordinator owns."""
        self._newest: dict[tuple[int, int], MeantTransaction] = {}

    def begin(self, producer_id: int, producer_epoch: int) -> MeantTransaction:
        """A client begins another transaction."""
        meant = self._newest[producer_id, producer_epoch] = MeantTransaction(producer_id, producer_epoch)
        return meant

    def newest(self, producer_id: int, producer_epoch: int) -> MeantTransaction | None:
        """The last one that was begun with this id and epoch."""
        return self._newest.get((producer_id, producer_epoch))
