"""A Kafka-compatible broker cluster with an embedded Raft quorum. Start with ARCHITECTURE.md for a map of the packages."""

__version__ = "0.5.0.dev0"
