"""Creates, locks, repairs and deletes the files in a cluster's folder. `raftkafka.cluster.layout` says where they are.

Read in this order:
- `node_files`: the files that a node needs before its first start.
- `lock` and `repair`: what a command does before it changes a cluster.
- `deletion`: deletes the files that the cluster created.
- `registry`: finds the folders of all clusters of this user.
"""
