"""Chaos tests: real clients use a real cluster while its nodes are killed, paused and isolated. The checker then verifies the history.

Read in this order:
- `run`: one run, from starting the cluster to writing the report.
- `nemesis` executes and records a fault plan. `faults` connects it to `raftkafka.cluster.faults`, which has the faults themselves.
- `workload` and `session`: the basic clients. `transactional_worker`, `share_worker` and `steady` add other kinds.
- `systems`: the clusters under test. `proxy` injects network faults between Apache Kafka's nodes.
- `report`: the HTML and text reports.
"""
