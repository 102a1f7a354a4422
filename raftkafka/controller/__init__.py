"""The quorum controller, which makes every change to the cluster metadata: brokers, topics, partition leaders, ISRs and configs.

The active controller runs on the leader of the Raft quorum. For each request, a `decide_*` function reads the metadata image and returns
a `Decision`: the records to append, and the response to send once they are committed. The package performs no I/O.

Read the modules in this order:

1. `decision`, `controller` and `pending_responses`: how a request becomes a log entry and then a response.
2. `cluster_control` and `sessions`: broker registration, heartbeats and fencing. `correlated_failures` covers a full cluster restart.
3. `election`, `leader_changes` and `isr_control`: partition leader election, the ISR and the ELR.
4. `topic_control`, `placement`, `topic_deletion`, `reassignment` and `elect_leaders`: the admin APIs for topics and partitions.
   The other `*_control` modules each handle one more group of requests.
5. `balancer`: automatic balancing. It uses `load_reports` and `load_view` as input, and plans with `balance_round`, `preferred_leaders`,
   `load_balance` and `replica_offloading`. `leader_moves` and `auto_reassignment` execute the plans.
6. `replica_balance`: plans replica moves after a broker is added, or before one is removed.
"""
