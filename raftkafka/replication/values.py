"""The input and output types of the replica manager.

`high_watermark` and every `end_offset` are exclusive. Deadlines are in milliseconds on the node's monotonic clock.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import attrs

from raftkafka.base.disk import Buffer
from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.base.observed import ObservedEvent
from raftkafka.base.rules import NO_RULES, Rules
from raftkafka.decisions.table import STANDARD_DECISIONS, Decisions
from raftkafka.metadata.control_messages import AlterPartition
from raftkafka.protocol.fetch_codec import FetchPartitionResult, FetchRequestData
from raftkafka.protocol.produce_codec import ProducePartitionResult
from raftkafka.storage.config import LogConfig


@attrs.frozen(kw_only=True)
class ReplicaSettings:
    """The replication configs of a broker. The comments give the Kafka config names."""

    replica_lag_time_max_ms: int = 30_000  # replica.lag.time.max.ms
    follower_silence_ms: int = 3_500
    """How long producers wait for a follower that does not fetch at all. The default is one long poll plus one session timeout."""
    fetch_wait_max_ms: int = 500  # replica.fetch.wait.max.ms
    fetch_min_bytes: int = 1  # replica.fetch.min.bytes
    fetch_max_bytes: int = 1_048_576  # replica.fetch.max.bytes, per partition
    fetch_response_max_bytes: int = 10_485_760  # replica.fetch.response.max.bytes
    fetch_backoff_ms: int = 1_000  # replica.fetch.backoff.ms, the longest backoff; the first is 5 ms
    fetch_timeout_ms: int = 30_000  # replica.socket.timeout.ms
    high_watermark_checkpoint_interval_ms: int = 5_000  # replica.high.watermark.checkpoint.interval.ms
    high_watermark_linger_ms: int = 5
    """How long a new high watermark waits for data to travel with before the leader sends it to a follower by itself (KIP-1166)."""
    client_fetch_max_bytes: int = 57_671_680  # fetch.max.bytes
    fetch_session_slots: int = 1_000  # max.incremental.fetch.session.cache.slots
    rack_aware_selector: bool = False  # replica.selector.class is the RackAwareReplicaSelector (KIP-392)
    decisions: Decisions = STANDARD_DECISIONS
    like_kafka: bool = False  # like.kafka: switches off `silent_followers` and `sequence_gaps`
    disabled_rules: Rules = NO_RULES  # The safety rules that are disabled for teaching; see `base.rules`.


@attrs.frozen(kw_only=True)
class TopicReplicationConfig:
    """The effective topic configs that replication uses."""

    min_insync_replicas: int
    log: LogConfig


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
