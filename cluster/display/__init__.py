"""The text that the cluster commands print.

Read in this order:
- `status`: `make cluster-status`, which prints the parts below.
- `screen`: the nodes and the quorum. `log_causes` finds out why a node does not respond.
- `topics_screen`: the topics and partitions.
- `lost_records`: the records that a replica cannot read, and those that an unclean election would lose.
"""
