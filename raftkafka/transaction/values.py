"""The state of a transactional id: its producer, and the status of its transaction.

```
        InitProducerId             first partition              EndTxn, timeout, fence             all markers written
  (none) ───────────▶ Empty ───────────────────────▶ Ongoing ────────────────────────▶ Prepare* ──────────────────────▶ Complete*
                        ▲                              ▲                                                                   │
                        └──────── InitProducerId ──────┴──────────────────────── first partition ─────────────────────────┘
```

Sources: KIP-98 (the states), KIP-890 (a new producer epoch for each transaction).
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import NamedTuple

import attrs

from raftkafka.base.ids import TopicPartition

NO_PRODUCER_ID = -1
NO_PRODUCER_EPOCH = -1
LAST_CLIENT_EPOCH = 32_766
"""The highest epoch that a producer is given. The next one is reserved for markers, so that this producer can still be fenced."""
MARKER_EPOCH = 32_767

TRANSACTION_VERSION_2 = 2
"""The first transaction version in which every transaction has its own producer epoch (KIP-890, part 2)."""


class TransactionStatus(enum.IntEnum):
    """The status of a transaction. The values are the ones that are stored in the log."""

    EMPTY = 0
    ONGOING = 1
    PREPARE_COMMIT = 2
    PREPARE_ABORT = 3
    COMPLETE_COMMIT = 4
    COMPLETE_ABORT = 5

    @property
    def display_name(self) -> str:
        """The name that Kafka's tools and APIs use, such as `PrepareCommit`."""
        return self.name.title().replace("_", "")

    @property
    def is_prepared(self) -> bool:
        """Whether the outcome is decided but some markers may not be written yet."""
        return self in (TransactionStatus.PREPARE_COMMIT, TransactionStatus.PREPARE_ABORT)

    @property
    def is_complete(self) -> bool:
        """Whether all markers are written."""
        return self in (TransactionStatus.COMPLETE_COMMIT, TransactionStatus.COMPLETE_ABORT)

    @property
    def commits(self) -> bool:
        """Whether the outcome is a commit."""
        return self in (TransactionStatus.PREPARE_COMMIT, TransactionStatus.COMPLETE_COMMIT)


STATUS_BY_NAME: Mapping[str, TransactionStatus] = {status.display_name: status for status in TransactionStatus}


class Producer(NamedTuple):
    """A producer id and epoch, as a producer sends them with every request."""

    producer_id: int
    epoch: int


@attrs.frozen(kw_only=True)
class Transaction:
    """The full state of one transactional id, as each record stores it. Times are Unix milliseconds, or -1 if unset."""

    producer_id: int
    producer_epoch: int
    previous_producer_id: int = NO_PRODUCER_ID
    next_producer_id: int = NO_PRODUCER_ID
    """The producer id that replaces the current one when its epochs are exhausted."""
    timeout_ms: int
    status: TransactionStatus = TransactionStatus.EMPTY
    partitions: Mapping[TopicPartition, None] = attrs.field(factory=dict)
    """The partitions in the transaction, including those of `__consumer_offsets`. The dictionary serves as an ordered set."""
    start_ms: int = -1
    update_ms: int
    client_version: int = 0
    """The transaction version of the client that began or ended the transaction."""

    @property
    def producer(self) -> Producer:
        return Producer(self.producer_id, self.producer_epoch)

    @property
    def client_producer(self) -> Producer:
        """The producer id and epoch that the client must use from now on."""
        return Producer(self.next_producer_id, 0) if self.next_producer_id != NO_PRODUCER_ID else self.producer
