"""The quorum controller, which makes every change to the cluster metadata: brokers, topics, partition leaders, ISRs and configs.

The active controller runs on the leader of the Raft quorum. For each request, a `decide_*` function reads the metadata image and returns
a `Decision`: the records to append, and the response to send once they are committed. The package performs no I/O.

Read the modules in this order:

1. `decision`, `controller` and `pending_responses`: how a request becomes a log entry and then a response.
2. `cluster_control` and `sessions`: broker registration, heartbeats and fencing. `correlated_failures` covers a full cluster restart.
3. `election`, `leader_changes` and `isr_control`: partition leader election, the ISR and the ELR. `unclean_recovery` elects the
   best log according to `log_comparison`, and `damage_control` marks damaged replicas.
4. `topics/` and `admin/`: the admin APIs.
5. `balancing/`: automatic balancing of leaders and replicas.
"""
