"""What `like.kafka=true` changes in a node's config, so that clients meet the failures that they would meet on Apache Kafka.

The components read `BrokerConfig.like_kafka` to switch off the remaining behaviour that makes failures milder. docs/chaos/like-kafka.md
lists all of it.
"""

from __future__ import annotations

from raftkafka.base.rules import Rule, Rules
from raftkafka.metadata.config_defs import BROKER_DEFS

LIKE_KAFKA_KEY = "like.kafka"

_KEYS = (
    "broker.heartbeat.interval.ms",
    "broker.session.timeout.ms",
    "controller.quorum.election.timeout.ms",
    "controller.quorum.fetch.timeout.ms",
    "leader.imbalance.check.interval.seconds",
    "leader.rebalance.strategy",
    "offsets.topic.segment.bytes",
    "replica.fetch.backoff.ms",
)
KAFKA_DEFAULTS = {key: str(BROKER_DEFS[key].kafka_default) for key in _KEYS}
"""These replace raftkafka's defaults. A key that is set explicitly keeps its value."""

RULES_THAT_KAFKA_LACKS: Rules = frozenset({Rule.SERVE_WITHIN_SESSION, Rule.RESOLVE_ACKS_AS_FOLLOWER})
"""An isolated Kafka broker keeps serving, and a replaced Kafka leader rejects its pending produce requests."""
