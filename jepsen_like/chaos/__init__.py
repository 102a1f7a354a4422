"""Chaos tests: real clients use a real cluster while its nodes are killed, paused and isolated. The checker then verifies the history.

Read in this order:
- `run`: one run, from starting the cluster to writing the report.
- `nemesis` executes and records a fault plan. `faults` connects it to `raftkafka.cluster.faults`, which has the faults themselves.
- `load` runs each client in a process of its own (`client_process`, `client_main`). `reaper` cleans up if the run is killed.
- `workload` and `session`: the basic clients. `pipelined_producer`, `transactional_worker`, `share_worker`, `group_members` and
  `leader_probe` add other kinds. `topics` and `read_back` run before and after them.
- `systems`: the clusters under test. `proxy` injects network faults between Apache Kafka's nodes.
- `verdicts` decides about safety and availability, and `report` writes the HTML and text reports.
- `comparison` runs one plan on Apache Kafka and on raftkafka.
"""
