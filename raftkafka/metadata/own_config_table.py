"""The broker configs that raftkafka has and Apache Kafka 4.3.1 does not, in the format of `config_table`.

They control leader balancing, the HTTP listener, optional TLS on the controller listener, and whether failures look as they do on Kafka.

Invariant: DescribeConfigs shows them only if they are set or requested, so that its output otherwise matches Apache Kafka's.

Sources: docs/operate/balancing.md. Apache Kafka had `leader.imbalance.per.broker.percentage` until 4.0 (default 10, with no effect in
KRaft).
"""

from __future__ import annotations

from raftkafka.metadata.config_table import BrokerRow

# fmt: off
OWN_ROWS: tuple[BrokerRow, ...] = (
    ("client.capture.dir", None, "STRING", "read-only", ""),
    ("controller.listener.tls.optional", "false", "BOOLEAN", "read-only", ""),
    ("http.listener", "", "STRING", "read-only", ""),
    ("http.listener.password", None, "PASSWORD", "read-only", ""),
    ("leader.imbalance.per.broker.percentage", "0", "INT", "read-only", "[0,...,100]"),
    ("leader.rebalance.load.cooldown.ms", "10000", "LONG", "read-only", "[0,...]"),
    ("leader.rebalance.load.interval.ms", "1000", "LONG", "read-only", "[100,...]"),
    ("leader.rebalance.load.min.bytes.per.second", "262144", "LONG", "read-only", "[0,...]"),
    ("leader.rebalance.load.moves.max", "32", "INT", "read-only", "[1,...]"),
    ("leader.rebalance.load.tolerance.percentage", "10", "INT", "read-only", "[1,...,100]"),
    ("leader.rebalance.replica.moves.enable", "true", "BOOLEAN", "read-only", ""),
    ("leader.rebalance.replica.throttle.bytes.per.second", "20971520", "LONG", "read-only", "[1,...]"),
    ("leader.rebalance.strategy", "load", "STRING", "read-only", "[preferred, load]"),
    ("like.kafka", "false", "BOOLEAN", "read-only", ""),
)
# fmt: on
