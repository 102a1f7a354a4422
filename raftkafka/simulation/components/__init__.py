"""Searches of single components. Each runs the real component without a cluster, and compares it with a model after every operation.

A seed takes milliseconds and may span days of virtual time, so these searches reach long sequences of operations and expiry.

Read in this order:
- `walk.py` runs the random operations of one seed, and reports the last ones after a failure.
- `log_search.py` searches a partition log. `log_model.py` is its model, and `log_checks.py` compares the two.
- `controller_search.py` searches the controller, and `controller_checks.py` checks each of its decisions.
  `security_requests.py` adds ACLs, quotas and users.
- `transaction_search.py` and `group_search.py` search two coordinators, which run in the host of `coordinator_host.py`.
- `share_search.py` searches a share partition, and `fetch_session_search.py` the cache of fetch sessions.
- `replication/` searches three replica managers with a stub controller.
- `raft/` simulates the metadata quorum alone.

`simulation.search.searches` gives each search its share of `raftkafka sim-search`.
"""
