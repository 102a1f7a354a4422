"""What `like.kafka=true` changes in a node's config, so that clients meet the failures that they would meet on Apache Kafka.

The components read `BrokerConfig.like_kafka` to switch off the remaining behaviour that makes failures milder. docs/chaos/like-kafka.md
lists all of it.
"""

from __future__ import annotations

from collections.abc import Mapping

from raftkafka.base.rules import Rule, Rules

LIKE_KAFKA_KEY = "like.kafka"

KAFKA_DEFAULTS: Mapping[str, str] = {
    "broker.heartbeat.interval.ms": "2000",
    "broker.session.timeout.ms": "9000",
    "controller.quorum.election.timeout.ms": "1000",
    "controller.quorum.fetch.timeout.ms": "2000",
    "leader.imbalance.check.interval.seconds": "300",
    "leader.rebalance.strategy": "preferred",
    "offsets.topic.segment.bytes": "104857600",
    "replica.fetch.backoff.ms": "1000",
}
"""These replace raftkafka's defaults. A key that is set explicitly keeps its value."""

RULES_THAT_KAFKA_LACKS: Rules = frozenset({Rule.SERVE_WITHIN_SESSION, Rule.RESOLVE_ACKS_AS_FOLLOWER})
"""An isolated Kafka broker keeps serving, and a replaced Kafka leader rejects its pending produce requests."""
