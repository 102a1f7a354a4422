"""Connects the replica manager (`replication`) to the rest of the node.

Read `replica_bridge.py` first: it routes the replica manager's outputs. `fetch_links.py` carries the followers' Fetch requests.
`damage_watch.py` acts on the damage that a read has found.
"""
