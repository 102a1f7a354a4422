"""The state that the components of the replica manager share: hosted partitions, the metadata image, dirty partitions and outputs."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.ids import NO_TOPIC_ID, NodeId, PartitionKey, TopicId
from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.config.definition import LONG_MAX
from raftkafka.decisions.table import STANDARD_DECISIONS, Decisions
from raftkafka.metadata.image import BrokerRegistration, MetadataImage
from raftkafka.replication.partition import Partition
from raftkafka.replication.sequence_gaps import SequenceGaps
from raftkafka.replication.throttle import ReplicationThrottle
from raftkafka.replication.traffic import TrafficMeter
from raftkafka.replication.unreachable_brokers import UnreachableBrokers
from raftkafka.replication.values import ReplicaOutput
from raftkafka.storage.partition_log import PartitionLog


class Replicas:
    """The hosted partitions by key. `dirty` holds those whose offsets or role changed since the last `process_pending`."""

    __slots__ = (
        "_unsafe_admit_fenced",
        "_unsafe_ignore_broker_epoch",
        "broker_epoch",
        "by_key",
        "decisions",
        "dirty",
        "disabled_rules",
        "failures",
        "flushed",
        "gaps",
        "has_lost_session",
        "image",
        "needs_checkpoint",
        "node_id",
        "outputs",
        "rack_aware",
        "reject_acks_from",
        "throttle",
        "traffic",
        "unreachable",
        "unsafe_ignore_divergence",
        "unsafe_read_past_lso",
        "unsafe_serve_uncommitted",
        "voters",
        "watched",
    )

    def __init__(
        self,
        node_id: NodeId,
        *,
        follower_silence_ms: int,
        rack_aware: bool = False,
        decisions: Decisions = STANDARD_DECISIONS,
        tracks_sequence_gaps: bool = True,
        disabled_rules: Rules = NO_RULES,
        failures: Failures | None = None,
    ) -> None:
        self.node_id = node_id
        self.decisions = decisions
        self.disabled_rules = disabled_rules
        self.unsafe_ignore_divergence = self.unsafe_skips(Rule.CHECK_DIVERGENCE)
        self.unsafe_read_past_lso = self.unsafe_skips(Rule.HOLD_AT_STABLE_OFFSET)
        self.unsafe_serve_uncommitted = self.unsafe_skips(Rule.SERVE_BELOW_HIGH_WATERMARK)
        self._unsafe_admit_fenced = self.unsafe_skips(Rule.REJECT_FENCED_IN_ISR)
        self._unsafe_ignore_broker_epoch = self.unsafe_skips(Rule.REQUIRE_BROKER_EPOCH)
        self.rack_aware = rack_aware
        self.failures = failures or Failures()
        self.broker_epoch = -1
        self.throttle = ReplicationThrottle(node_id)
        self.image = MetadataImage(cluster_id="")
        self.by_key: dict[PartitionKey, Partition] = {}
        self.unreachable = UnreachableBrokers(silence_ms=follower_silence_ms)
        self.voters: Callable[[], Collection[NodeId]] = tuple
        """Returns the voters of the metadata quorum."""
        self.reject_acks_from: Callable[[Partition, int], None] = lambda partition, offset: None
        """`Acknowledgements.reject_from`. A follower calls it before it removes records from its log."""
        self.gaps = SequenceGaps(is_enabled=tracks_sequence_gaps)
        self.traffic = TrafficMeter()
        self.dirty: dict[Partition, None] = {}
        self.has_lost_session = False
        """Whether the session with the controller has expired. If so, the controller may have moved this broker's leaderships."""
        self.flushed: dict[PartitionKey, None] = {}
        """The partitions with `flush.messages` whose logs were flushed since the last `process_pending`."""
        self.watched: dict[PartitionKey, None] = {}
        self.outputs: list[ReplicaOutput] = []
        self.needs_checkpoint = False
        """Whether a log start offset has advanced, or a high watermark has moved back, since the last `process_pending`.

        After a crash, the former offsets would restore deleted records, or commit new records that are not replicated.
        """

    def unsafe_skips(self, rule: Rule) -> bool:
        """Returns whether a safety rule is disabled. Hot paths keep the result in an `unsafe_` attribute."""
        return rule in self.disabled_rules

    def mark_dirty(self, partition: Partition) -> None:
        """Makes the next `process_pending` complete the requests that wait for this partition, if they are ready."""
        self.dirty[partition] = None

    def log_flushed(self, log: PartitionLog) -> None:
        """Records a completed flush. The requests that waited for it continue in the next `process_pending`."""
        if log.config.flush_messages != LONG_MAX:
            self.flushed[log.key] = None

    @property
    def brokers(self) -> Mapping[NodeId, BrokerRegistration]:
        return self.image.brokers

    def find(self, key: PartitionKey) -> Partition:
        """Returns the hosted partition. Raises `ApiError` with the reason if there is none."""
        partition = self.by_key.get(key)
        if partition is None:
            if self.image.partition(key) is not None:
                raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "this broker has no replica of the partition")
            if key.topic_id != NO_TOPIC_ID and key.topic_id not in self.image.topics.by_id:
                raise ApiError(ErrorCode.UNKNOWN_TOPIC_ID, "no topic has this id")
            raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "there is no such partition")
        return partition

    def leader_hint(self, key: PartitionKey) -> tuple[int, int] | None:
        """Returns the leader and leader epoch from the metadata (KIP-951), or None if there is no leader or it may be stale."""
        registration = self.image.partition(key)
        if registration is None or registration.leader < 0 or (self.has_lost_session and registration.leader == self.node_id):
            return None
        return registration.leader, registration.leader_epoch

    def may_be_replaced(self, partition: Partition) -> bool:
        """Returns whether another broker may have become the leader since this broker's session expired. That is impossible if this
        broker is the only ISR member.
        """
        leader = partition.leader
        return self.has_lost_session and (leader is None or len(leader.maximal_isr) > 1)

    def reject_if_replaceable(self, partition: Partition) -> None:
        """Raises NOT_LEADER_OR_FOLLOWER if `may_be_replaced` is true, so that the client looks for the new leader."""
        if self.may_be_replaced(partition):
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "this broker cannot reach a controller, so another broker may be the leader")

    @property
    def quorum_seems_down(self) -> bool:
        """Whether so many voters seem to be down that the others could not have elected a controller. This is only a hint."""
        down = self.unreachable.down
        if not down:
            return False
        voters = self.voters()
        others_up = [voter for voter in voters if voter != self.node_id and voter not in down]
        return len(voters) > 0 and len(others_up) <= len(voters) // 2

    def is_probably_replaced(self, partition: Partition) -> bool:
        """Returns whether another broker has probably become the leader, so that clients should refresh their metadata.

        This is the case if `may_be_replaced` is true, unless the metadata quorum seems to be down and so cannot have elected a leader.
        The last running broker of a cluster therefore still serves committed records.
        """
        return self.may_be_replaced(partition) and not self.quorum_seems_down

    def topic_id(self, topic: str) -> TopicId:
        """Returns the id of the named topic, or NO_TOPIC_ID if it does not exist."""
        image = self.image.topics.by_name.get(topic)
        return NO_TOPIC_ID if image is None else image.topic_id

    def is_alive(self, node_id: NodeId) -> bool:
        """Returns whether the broker is registered and unfenced in the metadata."""
        broker = self.image.brokers.get(node_id)
        return broker is not None and not broker.fenced

    def is_eligible_for_isr(self, node_id: NodeId, fetched_broker_epoch: int, key: PartitionKey) -> bool:
        """Returns whether the controller would admit a replica to the ISR. `decisions.may_join_isr` checks its log.

        Its broker must be unfenced and not shutting down (KIP-841), and must have fetched with the broker epoch in the metadata (KIP-903).
        Its log directory must be online (KIP-858), and it must not be damaged unless the leader is too.
        """
        broker = self.image.brokers.get(node_id)
        if broker is None or not (broker.is_active or self._unsafe_admit_fenced):
            return False
        registration = self.image.partition(key)
        if registration is not None and registration.directories and not broker.has_online(registration.directory(node_id)):
            return False
        if registration is not None and registration.must_refetch(node_id):
            return False
        return fetched_broker_epoch in (broker.broker_epoch, -1) or self._unsafe_ignore_broker_epoch


LEADER_HINT_ERRORS = frozenset({ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.FENCED_LEADER_EPOCH})
"""The errors whose responses include the current leader (KIP-951)."""
