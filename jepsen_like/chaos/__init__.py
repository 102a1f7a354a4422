"""Chaos tests: real clients use a real cluster while its nodes are killed, paused and isolated. The checker then verifies the history.

Read in this order:
- `options` and `steps`: what this run shares with the test of an application.
- `run`: one run, from starting the cluster to writing the report.
- `nemesis` executes and records a fault plan. `raftkafka.cluster.faults` has the faults themselves.
- `clients/`: the load. `reaper` cleans up if the run is killed.
- `systems`: the clusters under test. `proxy` injects network faults between Apache Kafka's nodes.
- `reporting/`: the verdicts and the reports.
- `comparison` runs one plan on Apache Kafka and on raftkafka.
"""
