"""The simulated clients: producers, consumers, share group members and admin clients. Each one is a task that runs in virtual time.

Read the modules in this order:
1. `settings` says which clients a run has, and `clients` starts and stops them.
2. `recording` collects the history that the consistency checker reads, and `metadata_cache` is a client's metadata cache.
3. `producer`, `partition_queue` and `batch` produce records; `consumer` and `fetcher` consume them.
4. `group_member` (classic protocol), `consumer_member` (KIP-848) and `share_member` (KIP-932) are group members.
5. `transactional_client` and `ledger` cover transactions; `table` and `changelog` cover compacted topics.

Most other modules are admin clients that each exercise one feature, such as `reassigner`, `deleter` and `scaler`.
"""
