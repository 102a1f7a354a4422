"""A Kafka-compatible broker cluster with an embedded Raft quorum. ARCHITECTURE.md is the map of the packages.

Start with `decisions`, which has the central rules of replication. Then read `replication`, `raft`, `controller` and `broker`.
"""

__version__ = "0.7.0.dev0"
