"""The requests that brokers send to the active controller, and its replies.

This module only defines their fields. The broker package sends them as msgpack frames over the controller listener.

Sources: KRaft's BrokerRegistration, BrokerHeartbeat, AlterPartition and AllocateProducerIds APIs (KIP-631, KIP-497, KIP-903, KIP-966).
"""

from __future__ import annotations

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import DirectoryId, NodeId, TopicId


@attrs.frozen(kw_only=True)
class ListenerEndpoint:
    """One advertised listener of a broker."""

    name: str
    host: str
    port: int
    security_protocol: str = "PLAINTEXT"


@attrs.frozen(kw_only=True)
class RegisterBroker:
    """A broker process requests a broker epoch. `previous_broker_epoch` is -1 if the broker may have lost records (KIP-966)."""

    node_id: NodeId
    cluster_id: str
    incarnation_id: bytes
    listeners: tuple[ListenerEndpoint, ...]
    rack: str | None = None
    directories: tuple[DirectoryId, ...] = ()
    previous_broker_epoch: int = -1
    may_be_copy: bool = False
    """Whether the broker's files count as an outdated copy, unless `previous_broker_epoch` is the last epoch that the broker got."""
    earlier_incarnation_ids: tuple[bytes, ...] | None = None
    """The processes that may have registered last with the broker's files. A broker of an older release omits them."""
    incomplete_partitions: tuple[tuple[TopicId, int], ...] = ()
    """If the process retracts a clean shutdown, the only partitions that may lack records. If there are none, all of them may.

    A controller of an older release ignores this field, so it removes the broker from every ELR.
    """


@attrs.frozen(kw_only=True)
class RegisterBrokerReply:
    error: ErrorCode = ErrorCode.NONE
    broker_epoch: int = -1
    message: str = ""
    session_timeout_ms: int = 0
    """How long the controller waits at least for the first heartbeat. A controller of an older release omits it."""
    has_outdated_files: bool = False
    """Whether the broker's files count as a copy. Only the controller knows that of a former disk that an operator has put back."""


@attrs.frozen(kw_only=True)
class PartitionTraffic:
    """A partition's traffic in the last `led_ms` before a heartbeat, as counted by its leader.

    The counts cover writes by producers and coordinators and data sent to consumers, but not follower fetches. If `led_ms` is 0, the broker
    is no longer the leader and the counts are meaningless.
    """

    topic_id: TopicId
    partition: int
    leader_epoch: int
    led_ms: int
    bytes_in: int
    bytes_out: int
    requests: int
    size: int
    """The current size of the log in bytes."""
    all_isr_fetched: bool = True
    """Whether every ISR member has fetched in this leader epoch. A broker of an older release omits it."""


@attrs.frozen(kw_only=True)
class LogReport:
    """Describes a replica's log to the controller. The fields after `leader_epoch` are valid only if it is not -1."""

    topic_id: TopicId
    partition: int
    is_incomplete: bool = False
    """Whether the log may lack records that it had before the broker restarted."""
    leader_epoch: int = -1
    """The partition's leader epoch that the replica has applied, or -1 if the broker cannot read the log."""
    is_corrupt: bool = False
    """Whether the log is offline. Only release 0.5.0 sets it. The offsets of such a log do not say what it can read."""
    start_offset: int = 0
    end_offset: int = 0
    last_epoch: int = -1
    """The leader epoch of the last record."""
    expected_end_offset: int = 0
    """If the log has lost its last records, the offset at which it had ended."""
    unreadable_count: int = 0
    """The number of offsets between the start and the end that the log cannot read."""
    must_hand_over: bool = False
    """Only release 0.6.0 sets it, and it has no effect."""
    is_damaged: bool = False
    """Whether the log has a hole whose loss no operator has accepted, or a read has found corrupt data in it."""
    awaits_consent: bool = False
    """Whether the replica cannot fetch its records again, because the leader lacks some that it can read."""
    expected_last_epoch: int = 0
    """If the log has lost its last records, the leader epoch in which it had ended. It is 0 if that is unknown."""
    recent_epochs: tuple[tuple[int, int], ...] = ()
    """The (epoch, offset) of the last record below the high watermark, and of the first record of each later epoch.

    The first epoch is -1 if the log has no record there. After a kill, the high watermark is some seconds old.
    """
    is_being_examined: bool = False
    """Whether the broker still scans the log, which may have more holes than it knows."""
    has_uncommitted_hole: bool = False
    """Whether an unaccepted hole ends above the high watermark."""

    @property
    def final_epoch(self) -> int:
        """The leader epoch in which the log had ended, including any lost records. A backup in its place may end in a newer epoch."""
        return self.expected_last_epoch if self.expected_end_offset else self.last_epoch


@attrs.frozen(kw_only=True)
class BrokerHeartbeat:
    """A broker sends this every `broker.heartbeat.interval.ms`, and immediately when the controller needs its new `applied_offset`.

    `applied_offset` is the last metadata offset that the broker has applied.

    `traffic` covers the `interval_ms` since the last heartbeat that got a reply, so a retry repeats the counts over a longer interval. It
    lists only the busiest partitions. `rest` holds the totals of the others: bytes in, bytes out and requests. `interval_ms` is 0 if the
    broker does not count traffic or has just started.
    """

    node_id: NodeId
    broker_epoch: int
    applied_offset: int
    want_fence: bool = False
    want_shutdown: bool = False
    offline_directories: tuple[DirectoryId, ...] = ()
    interval_ms: int = 0
    traffic: tuple[PartitionTraffic, ...] = ()
    rest: tuple[int, ...] = ()
    followed_epoch: int = -1
    """The Raft epoch, if the broker's node is a voter that follows the leader. Otherwise -1."""
    wanted_timeout_ms: int = 0
    """The longer session timeout that the broker needs on a slow host or network, or 0 if the configured one is enough."""
    idle_delay_ms: int = 0
    """How much later than usual the next heartbeat may follow, because the cluster is idle."""
    logs: tuple[LogReport, ...] = ()
    """The logs that are incomplete, damaged or marked as damaged, and those that an election waits for."""
    own_timeout_ms: int = 0
    """The broker's own `broker.session.timeout.ms`, which may differ from the controller's. A broker of an older release omits it."""


@attrs.frozen(kw_only=True)
class BrokerHeartbeatReply:
    """The controller's reply to a heartbeat. A controller of an older release omits these fields:

    - `fencing_offset`: the offset at which the broker was last fenced or unfenced, as far as this controller knows.
    - `session_timeout_ms`: how long the controller waits for the next heartbeat.
    - `quorum_silence_ms`: the time since a majority of the voters last confirmed this controller. It may have been deposed since then.
    - `recorded_timeout_ms`: the broker's session timeout in the committed metadata, which every later controller respects, or 0.
    """

    error: ErrorCode = ErrorCode.NONE
    is_caught_up: bool = False
    is_fenced: bool = True
    should_shutdown: bool = False
    fencing_offset: int = -1
    session_timeout_ms: int = 0
    quorum_silence_ms: int = 0
    recorded_timeout_ms: int = 0


@attrs.frozen(kw_only=True)
class MetadataApplied:
    """A broker reports that it has applied the metadata log up to and including this offset. There is no reply."""

    node_id: NodeId
    broker_epoch: int
    applied_offset: int


@attrs.frozen(kw_only=True)
class IsrMember:
    """A proposed ISR member and the broker epoch from its last fetch (KIP-903). With -1, the controller skips the epoch check."""

    node_id: NodeId
    broker_epoch: int


@attrs.frozen(kw_only=True)
class AlterPartitionItem:
    topic_id: TopicId
    partition: int
    leader_epoch: int
    partition_epoch: int
    new_isr: tuple[IsrMember, ...]
    leader_recovery_state: int = 0


@attrs.frozen(kw_only=True)
class AlterPartition:
    """A leader proposes new ISRs for partitions it leads."""

    node_id: NodeId
    broker_epoch: int
    partitions: tuple[AlterPartitionItem, ...]


@attrs.frozen(kw_only=True)
class AlterPartitionResult:
    topic_id: TopicId
    partition: int
    error: ErrorCode = ErrorCode.NONE
    leader: NodeId = NodeId(-1)
    leader_epoch: int = -1
    isr: tuple[NodeId, ...] = ()
    leader_recovery_state: int = 0
    partition_epoch: int = -1
    elr: tuple[NodeId, ...] = ()


@attrs.frozen(kw_only=True)
class AlterPartitionReply:
    """`error` applies to the whole request (STALE_BROKER_EPOCH, NOT_CONTROLLER). If it is set, `partitions` is empty."""

    error: ErrorCode = ErrorCode.NONE
    partitions: tuple[AlterPartitionResult, ...] = ()


@attrs.frozen(kw_only=True)
class AssignedReplica:
    """The directory that holds a replica's log, or `LOST_DIRECTORY_ID` if no online directory does or the log is offline.

    `made_anew` means that the log of an existing replica was missing, so the broker created an empty one. `is_incomplete` means that the
    log is corrupt or may lack records for any reason. Brokers up to release 0.4.0 send only `made_anew`.
    """

    topic_id: TopicId
    partition: int
    directory: DirectoryId
    made_anew: bool = False
    is_incomplete: bool = False


@attrs.frozen(kw_only=True)
class AssignReplicas:
    """A broker reports the replicas whose directory differs from the metadata, and its cordoned directories.

    This combines AssignReplicasToDirs (KIP-858) with the list that KIP-1066 sends in heartbeats.
    """

    node_id: NodeId
    broker_epoch: int
    cordoned: tuple[DirectoryId, ...] = ()
    replicas: tuple[AssignedReplica, ...] = ()


@attrs.frozen(kw_only=True)
class AssignReplicasReply:
    """The controller skips assignments for deleted partitions without an error. The broker sees the result in the metadata."""

    error: ErrorCode = ErrorCode.NONE


@attrs.frozen(kw_only=True)
class AllocateProducerIds:
    node_id: NodeId
    broker_epoch: int


@attrs.frozen(kw_only=True)
class AllocateProducerIdsReply:
    """A block of `count` producer ids, starting at `first_producer_id`, that belongs to this broker alone."""

    error: ErrorCode = ErrorCode.NONE
    first_producer_id: int = -1
    count: int = 0
