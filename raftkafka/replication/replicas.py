"""What the parts of the replica manager share: the hosted partitions, the metadata they were told, what was touched, what goes out."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.ids import NO_TOPIC_ID, NodeId, PartitionKey, TopicId
from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.metadata.image import BrokerRegistration, MetadataImage
from raftkafka.replication.partition import Partition
from raftkafka.replication.sequence_gaps import SequenceGaps
from raftkafka.replication.throttle import ReplicationThrottle
from raftkafka.replication.traffic import TrafficMeter
from raftkafka.replication.unreachable_brokers import UnreachableBrokers
from raftkafka.replication.values import ReplicaOutput
from raftkafka.storage.config import LONG_MAX
from raftkafka.storage.partition_log import PartitionLog


class Replicas:
    """The hosted partitions by key. `touched` are those whose offsets or role changed since the last `settle`."""

    __slots__ = (
        "_requires_active",
        "_requires_broker_epoch",
        "broker_epoch",
        "by_key",
        "checks_divergence",
        "disabled_rules",
        "failures",
        "flushed",
        "gaps",
        "has_lost_session",
        "holds_at_stable_offset",
        "image",
        "log_starts_moved",
        "node_id",
        "outputs",
        "rack_aware",
        "serves_uncommitted",
        "throttle",
        "touched",
        "traffic",
        "unreachable",
        "voters",
        "watched",
    )

    def __init__(
        self,
        node_id: NodeId,
        *,
        follower_silence_ms: int,
        rack_aware: bool = False,
        disabled_rules: Rules = NO_RULES,
        failures: Failures | None = None,
    ) -> None:
        self.node_id = node_id
        self.disabled_rules = disabled_rules
        self.checks_divergence = self.applies(Rule.CHECK_DIVERGENCE)
        self.holds_at_stable_offset = self.applies(Rule.HOLD_AT_STABLE_OFFSET)
        self.serves_uncommitted = not self.applies(Rule.SERVE_BELOW_HIGH_WATERMARK)
        self._requires_active = self.applies(Rule.REFUSE_FENCED_IN_ISR)
        self._requires_broker_epoch = self.applies(Rule.REQUIRE_BROKER_EPOCH)
        self.rack_aware = rack_aware
        self.failures = failures or Failures()
        self.broker_epoch = -1
        self.throttle = ReplicationThrottle(node_id)
        self.image = MetadataImage(cluster_id="")
        self.by_key: dict[PartitionKey, Partition] = {}
        self.unreachable = UnreachableBrokers(silence_ms=follower_silence_ms)
        self.voters: Callable[[], Collection[NodeId]] = tuple
        """The voters of the metadata quorum."""
        self.gaps = SequenceGaps()
        self.traffic = TrafficMeter()
        self.touched: dict[Partition, None] = {}
        self.has_lost_session = False
        """Whether the session with the controller has expired: the controller may have moved this broker's leaderships."""
        self.flushed: dict[PartitionKey, None] = {}
        """Partitions whose topics ask for the disk (`flush.messages`), and whose logs were made stable since the last `settle`."""
        self.watched: dict[PartitionKey, None] = {}
        self.outputs: list[ReplicaOutput] = []
        self.log_starts_moved = False
        """Whether records were deleted on request since this was last noticed: the new log starts are to be on disk soon."""

    def applies(self, rule: Rule) -> bool:
        """Whether the rule is in force; asked when something is made, not for each request."""
        return rule not in self.disabled_rules

    def log_flushed(self, log: PartitionLog) -> None:
        """A log was made stable: what waited for that goes on in the next `settle`."""
        if log.config.flush_messages != LONG_MAX:
            self.flushed[log.key] = None

    @property
    def brokers(self) -> Mapping[NodeId, BrokerRegistration]:
        return self.image.brokers

    def find(self, key: PartitionKey) -> Partition:
        """The hosted partition; refuses with the reason when there is none."""
        partition = self.by_key.get(key)
        if partition is None:
            if self.image.partition(key) is not None:
                raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "this broker has no replica of the partition")
            if key.topic_id != NO_TOPIC_ID and key.topic_id not in self.image.topics.by_id:
                raise ApiError(ErrorCode.UNKNOWN_TOPIC_ID, "no topic has this id")
            raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "there is no such partition")
        return partition

    def leader_hint(self, key: PartitionKey) -> tuple[int, int] | None:
        """The leader and leader epoch that the metadata knows, for KIP-951; None when there is no leader."""
        registration = self.image.partition(key)
        if registration is None or registration.leader < 0 or (self.has_lost_session and registration.leader == self.node_id):
            return None
        return registration.leader, registration.leader_epoch

    def may_be_replaced(self, partition: Partition) -> bool:
        """Whether another broker may lead in place of this one, which has lost its session. Where it is the only one in sync, none can."""
        leader = partition.leader
        return self.has_lost_session and (leader is None or len(leader.maximal_isr) > 1)

    @property
    def quorum_seems_down(self) -> bool:
        """Whether so many voters seem to be down that the others could not have elected a controller. This is only a hint."""
        down = self.unreachable.down
        if not down:
            return False
        voters = self.voters()
        return sum(voter != self.node_id and voter not in down for voter in voters) <= len(voters) // 2 and len(voters) > 0

    def is_probably_replaced(self, partition: Partition) -> bool:
        """Whether clients should look for another leader. The last survivor of a cluster still lets them read what is committed."""
        return self.may_be_replaced(partition) and not self.quorum_seems_down

    def topic_id(self, topic: str) -> TopicId:
        """The id of a topic by name; NO_TOPIC_ID when there is no such topic."""
        image = self.image.topics.by_name.get(topic)
        return NO_TOPIC_ID if image is None else image.topic_id

    def is_alive(self, node_id: NodeId) -> bool:
        """Whether the metadata takes a broker for alive."""
        broker = self.image.brokers.get(node_id)
        return broker is not None and not broker.fenced

    def may_join_isr(self, node_id: NodeId, fetched_broker_epoch: int, key: PartitionKey) -> bool:
        """Whether a broker is unfenced, stays, and fetched as the incarnation that the metadata knows (KIP-841, KIP-903), and the log
        directory of its replica works (KIP-858)."""
        broker = self.image.brokers.get(node_id)
        if broker is None or not (broker.is_active or not self._requires_active):
            return False
        registration = self.image.partition(key)
        if registration is not None and registration.directories and not broker.has_online(registration.directory(node_id)):
            return False
        return fetched_broker_epoch in (broker.broker_epoch, -1) or not self._requires_broker_epoch


LEADER_HINT_ERRORS = frozenset({ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.FENCED_LEADER_EPOCH})
"""The errors with which a client is told the leader (KIP-951)."""
