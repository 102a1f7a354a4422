"""The input and output types of the replica manager.

`high_watermark` and every `end_offset` are exclusive. Deadlines are in milliseconds on the node's monotonic clock.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import attrs

from raftkafka.base.disk import Buffer
from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.base.observed import ObservedEvent
from raftkafka.metadata.control_messages import AlterPartition
from raftkafka.protocol.fetch_codec import FetchPartitionResult, FetchRequestData
from raftkafka.protocol.produce_codec import ProducePartitionResult


@attrs.define(slots=True)
class ProduceEntry:
    """The records for one partition. The append patches `records` in place. `topic` is only copied to the result."""

    key: PartitionKey
    topic: str | None
    records: Buffer


@attrs.define(kw_only=True)
class FetchReply:
    """A fetch response: either a top-level error or partition results. In a session, unchanged partitions are omitted."""

    error_code: int = 0
    session_id: int = 0
    results: Sequence[FetchPartitionResult] = ()


@attrs.frozen(kw_only=True)
class ProducerTransaction:
    """The transaction that a produce request belongs to, and the protocol features of its client."""

    transactional_id: str
    has_own_epoch: bool
    """Whether each transaction has its own producer epoch. If so, the leader adds the partition to the transaction (KIP-890)."""
    knows_abortable: bool
    """Whether the client supports TRANSACTION_ABORTABLE."""


ProduceDone = Callable[[list[ProducePartitionResult]], None]
FetchDone = Callable[[FetchReply], None]


@attrs.frozen(kw_only=True)
class ListedOffset:
    """A ListOffsets result. All fields are -1 if no offset matches."""

    timestamp: int = -1
    offset: int = -1
    leader_epoch: int = -1


@attrs.frozen(kw_only=True)
class ProducerDescription:
    """The state of one producer in a partition, for DescribeProducers."""

    producer_id: int
    producer_epoch: int
    last_sequence: int
    last_timestamp_ms: int
    coordinator_epoch: int
    current_txn_first_offset: int | None


@attrs.frozen
class SendAlterPartition:
    """Output: send the request to the active controller, then call `alter_partition_reply` with the response, or with None
    if none arrives.
    """

    request: AlterPartition


@attrs.frozen
class OpenLeaderLink:
    """Output: connect to this broker for fetching, then call `leader_link_opened` or `fetch_failed`."""

    leader_id: NodeId


@attrs.frozen
class CloseLeaderLink:
    """Output: close the connection to the leader, because it is unused or the leader does not respond. No callback is needed."""

    leader_id: NodeId


@attrs.define
class SendFetch:
    """Output: send a Fetch v18 request on the open link. Call `fetch_response` for each response in order, or `fetch_failed` once."""

    leader_id: NodeId
    request: FetchRequestData


@attrs.frozen
class HighWatermarkAdvanced:
    """Output: the high watermark of a partition registered with `watch_high_watermark` has advanced."""

    key: PartitionKey
    high_watermark: int


@attrs.frozen
class LeadershipGained:
    """Output: this broker leads the partition in `leader_epoch`. It is emitted again if the epoch is bumped without a leader change."""

    key: PartitionKey
    topic: str
    leader_epoch: int


@attrs.frozen
class LeadershipLost:
    """Output: this broker no longer leads the partition, or no longer hosts it."""

    key: PartitionKey
    topic: str


ReplicaOutput = (
    SendAlterPartition
    | OpenLeaderLink
    | CloseLeaderLink
    | SendFetch
    | HighWatermarkAdvanced
    | LeadershipGained
    | LeadershipLost
    | ObservedEvent
)
