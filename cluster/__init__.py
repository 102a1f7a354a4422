"""Starts, inspects, stops and injects faults into clusters of real broker processes on this host.

This package knows a broker only by its properties file, its pid and its ports, and queries it over the Kafka protocol (`raftkafka.client`).
The processes outlive the command that started them. `.raftkafka/<name>/` holds the state that later commands need to find them.

Read in this order:
- `layout` and `node_files`: a cluster's nodes, and their files on disk.
- `ports`, `processes` and `fork_server`: reserving ports, and starting, finding and signalling node processes.
- `nodes`: the one class that starts, kills and stops the nodes of a cluster, and waits until they are ready.
- `lock`, `repair` and `start_checks`: what a command does before it changes a cluster.
- `metadata_damage` and `replica_damage`: the damage that a node has found in its metadata log and in its replicas.
- `quorum_recovery`: the command that restarts a quorum which has lost metadata.
- `snapshot`: the brokers, quorum and partitions as one node reports them. `waiting`: polling for a condition.
- `state`: the one snapshot of the cluster's state that is derived from those reports, and the commands that make it healthy.
- `commands`: the `raftkafka cluster` commands. `status`, `screen` and `topics_screen` format their output.
- `faults`: fault injection. `securing`: TLS, SASL and ACLs.
- `elastic`: scaling, rolling restarts and disk loss.
- `workload` and `ledger`: a producer and a consumer on a topic, and the check that no acknowledged record is lost.
- `systems`: temporary clusters of raftkafka or Apache Kafka, which `bench`, `balance_demo` and chaos runs use.
"""
