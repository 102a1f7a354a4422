"""Finds out which files of a local cluster's nodes are damaged, and recovers a quorum that has lost metadata.

Read in this order:
- `metadata_damage`: the controllers that are rejoining the quorum, and whether the quorum needs the operator.
- `quorum_recovery`: the command with which the operator accepts a loss of metadata.
- `replica_damage`: the replicas that a node has recreated, repaired or found incomplete.
"""
