"""Automatic balancing. Start with `balancer`.

Its inputs are `load_reports` and `load_view`, and `backoff` makes it wait. It plans with `round`, `preferred_leaders`, `load_balance` and
`replica_offloading`, and `leader_moves` and `auto_reassignment` execute the plans. `replica_balance` plans moves after a broker is added,
or before one is removed.
"""
