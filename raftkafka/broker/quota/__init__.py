"""Client quotas and connection limits.

Read in this order:
1. `rates.py`: measures a rate. `lookup.py` finds the quota that applies to a user and client id.
2. `client_quotas.py`: computes throttle times. `muted_connections.py` stops serving a throttled connection for that time.
3. `mutation_quota.py`: limits the rate at which a client creates and deletes partitions.
4. `connection_limits.py`: limits the number and the rate of connections.
"""
