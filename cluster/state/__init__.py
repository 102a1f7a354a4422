"""One snapshot of a cluster's state, for `cluster status`, `wait_until_healthy`, and the console's pages, event log and metrics.

Read in this order:
- `reports`: the input, which is what the nodes and the cluster's folder say.
- `snapshot`: the pure function `derive_snapshot`, which decides which reports to believe. `nodes` and `partitions` hold its rules.
- `advice`: the commands that make the cluster of a snapshot healthy again.
- `survey`: collects the reports once. The console's watcher collects them continuously.
"""
