"""Replication throttles. They limit how fast out-of-sync replicas catch up, so that a reassignment leaves bandwidth for clients.

A throttle applies to the replicas listed in a topic's `leader.replication.throttled.replicas` and
`follower.replication.throttled.replicas`. A leader sends at most `leader.replication.throttled.rate` to all throttled followers together. A
follower fetches at most `follower.replication.throttled.rate` from all leaders together. ISR members are never throttled, and their traffic
does not count. (Apache Kafka counts it, so a busy topic can stall a reassignment there.)

Invariants
- In any interval, a throttle passes at most its rate, plus a burst of one second's worth, plus one batch, because batches are never split.
- Without a rate, or without throttled replicas, `limits_leader` and `limits_follower` are false and fetches skip all throttle checks.

Sources: KIP-73; Apache Kafka's ReplicationQuotaManager (which measures over eleven one-second windows).
"""

from __future__ import annotations

from collections.abc import Mapping

import attrs

from raftkafka.base.ids import NodeId
from raftkafka.base.never import NEVER_MS
from raftkafka.metadata.configs import CLUSTER_DEFAULT, ConfigsImage, ResourceType

LEADER_RATE = "leader.replication.throttled.rate"
FOLLOWER_RATE = "follower.replication.throttled.rate"
LEADER_REPLICAS = "leader.replication.throttled.replicas"
FOLLOWER_REPLICAS = "follower.replication.throttled.replicas"
NO_LIMIT = 2**63 - 1
MS_PER_SECOND = 1_000
BURST_MS = 1_000
"""The burst size, as the time for which an unused rate accumulates."""

Throttled = frozenset[int] | None
"""The throttled partitions of a topic. None means all partitions."""


@attrs.define(eq=False, repr=False)
class ByteRate:
    """A token bucket for a byte rate. The balance grows with time, and may go negative by one batch."""

    limit: int = NO_LIMIT
    """The rate in bytes per second, or `NO_LIMIT`. Only `set_limit` may change it."""
    _balance: int = 0  # In thousandths of a byte, so that each millisecond adds a whole number.
    _since_ms: int = 0

    def set_limit(self, limit: int, now_ms: int) -> None:
        """Changes the rate and resets the balance."""
        if limit != self.limit:
            self.limit = limit
            self._balance = 0
            self._since_ms = now_ms

    def available(self, now_ms: int) -> int:
        """Returns how many bytes may be sent now. Zero or less means none."""
        if self.limit == NO_LIMIT:
            return NO_LIMIT
        self._grow(now_ms)
        return -(-self._balance // MS_PER_SECOND) if self._balance > 0 else self._balance // MS_PER_SECOND

    def spend(self, size_bytes: int, now_ms: int) -> None:
        """Deducts transferred bytes from the balance."""
        if self.limit != NO_LIMIT:
            self._grow(now_ms)
            self._balance -= size_bytes * MS_PER_SECOND

    def ready_ms(self, now_ms: int) -> int:
        """Returns the earliest time at which the balance is positive."""
        if self.available(now_ms) > 0:
            return now_ms
        if self.limit <= 0:
            return NEVER_MS
        return now_ms + 1 + -self._balance // self.limit

    def _grow(self, now_ms: int) -> None:
        grown = self._balance + self.limit * (now_ms - self._since_ms)
        self._balance = min(grown, self.limit * BURST_MS)
        self._since_ms = now_ms


@attrs.define(eq=False, repr=False)
class ReplicationThrottle:
    """The replication throttles of one broker. The replica manager keeps `now_ms` up to date."""

    _node_id: NodeId
    _leader_topics: dict[str, Throttled] = attrs.field(factory=dict)
    _follower_topics: dict[str, Throttled] = attrs.field(factory=dict)
    leader: ByteRate = attrs.field(factory=ByteRate)
    follower: ByteRate = attrs.field(factory=ByteRate)
    limits_leader: bool = False
    limits_follower: bool = False
    now_ms: int = 0
    read_bytes: int = 0
    """The bytes read for a throttled follower in the response being built. They are charged only if the response is sent."""

    def configure(self, configs: ConfigsImage, resource_type: int, name: str, now_ms: int) -> None:
        """Applies changed topic or broker configs."""
        if resource_type == ResourceType.TOPIC:
            overrides = configs.get(ResourceType.TOPIC, name)
            self._configure_topic(self._leader_topics, name, overrides.get(LEADER_REPLICAS, ""))
            self._configure_topic(self._follower_topics, name, overrides.get(FOLLOWER_REPLICAS, ""))
        elif resource_type == ResourceType.BROKER:
            layers = (configs.get(ResourceType.BROKER, str(self._node_id)), configs.get(ResourceType.BROKER, CLUSTER_DEFAULT))
            self.leader.set_limit(_rate(layers, LEADER_RATE), now_ms)
            self.follower.set_limit(_rate(layers, FOLLOWER_RATE), now_ms)
        self.limits_leader = bool(self._leader_topics) and self.leader.limit != NO_LIMIT
        self.limits_follower = bool(self._follower_topics) and self.follower.limit != NO_LIMIT

    def _configure_topic(self, topics: dict[str, Throttled], name: str, text: str) -> None:
        throttled = _throttled_on(self._node_id, text)
        if throttled is None or throttled:
            topics[name] = throttled
        else:
            topics.pop(name, None)

    def covers_leader(self, topic: str, partition: int) -> bool:
        """Returns whether the leader throttle applies to this broker's replica of the partition."""
        return _covers(self._leader_topics, topic, partition)

    def covers_follower(self, topic: str, partition: int) -> bool:
        """Returns whether the follower throttle applies to this broker's replica of the partition while it is outside the ISR."""
        return _covers(self._follower_topics, topic, partition)


def _covers(topics: Mapping[str, Throttled], topic: str, partition: int) -> bool:
    if topic not in topics:
        return False
    partitions = topics[topic]
    return partitions is None or partition in partitions


def _rate(layers: tuple[Mapping[str, str], ...], name: str) -> int:
    for layer in layers:
        if name in layer:
            return int(layer[name])
    return NO_LIMIT


def _throttled_on(node_id: NodeId, text: str) -> Throttled:
    """Parses `partition:broker,...` and returns the partitions listed for this broker. Returns None for `*`, which means all."""
    if text.strip() == "*":
        return None
    pairs = [pair.split(":") for pair in text.split(",") if ":" in pair]
    return frozenset(int(partition) for partition, broker in pairs if int(broker) == node_id)
