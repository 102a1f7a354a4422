"""Connects the group, transaction and share coordinators (`group`, `transaction`, `share`) to the rest of the node.

Read `coordinator_log.py` first: each coordinator stores its state in an internal topic through it. Then, by subject:
- Transactions: `transaction_bridge.py`, `marker_writes.py`, `marker_stamps.py` and `producer_ids.py`.
- Share groups: `share_groups.py`, `share_log_reader.py`, `share_state_messages.py`, `share_state_fence.py` and `end_offsets.py`.
"""
