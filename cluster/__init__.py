"""Starts, inspects, stops and injects faults into clusters of real broker processes on this host.

This package knows a broker only by its properties file, its pid and its ports, and queries it over the Kafka protocol (`raftkafka.client`).
The processes outlive the command that started them. `.raftkafka/<name>/` holds the state that later commands need to find them.

Read in this order:
- `layout`: a cluster's nodes and their places on disk. `folder` creates, locks, repairs and deletes the files there.
- `network`: reserving ports. `process_control`: starting, finding and signalling processes.
- `nodes`: the one class that starts, kills and stops the nodes of a cluster, and waits until they are ready.
- `start_checks`: whether a node can start. `damage`: the damage that a node has found in its files, and the recovery of a quorum.
- `view`: the brokers, quorum and partitions as one node reports them. `waiting`: polling for a condition. `threads`: a thread
  that can be waited for after Ctrl-C.
- `state`: the one snapshot of the cluster's state that is derived from those views, and the commands that make it healthy.
- `commands`: the `raftkafka cluster` commands. `options` handles their options, `display` formats their output, and `hints` names the
  command to run next.
- `faults`: fault injection. `security`: TLS, SASL and ACLs. `monitoring`: files for Prometheus and Grafana.
- `elastic`: scaling, rolling restarts and disk loss. `leadership`: the requests that move the leaders of partitions.
- `workload` and `ledger`: a producer and a consumer on a topic, and the check that no acknowledged record is lost.
- `systems`: temporary clusters of raftkafka or of Apache Kafka (`apache_kafka`), which `bench`, `balance_demo` and chaos runs use.
"""
