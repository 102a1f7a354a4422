"""Partition replication: leaders, followers, the in-sync replica set (ISR) and the high watermark.

Each partition has one leader and any number of followers. Producers write to the leader. Followers pull from the leader with the same Fetch
request that consumers use, and the fetch offset tells the leader how much of the log a follower has. A record is committed when every
replica in the ISR has it. The high watermark is the end of the committed records: consumers read up to it, and a producer with acks=all
gets its response when the high watermark passes its records. The controller elects a new leader from the ISR, so a committed record
survives the failure of its leader.

The package performs no network I/O and reads no clock. The node calls `ReplicaManager` with requests and the current time, and sends the
outputs that it returns. Offsets named `end_offset`, and the high watermark, are exclusive.

Read the core first, in this order:
1. `partition.py`: the state of one replica. As the leader, it advances the high watermark and proposes ISR changes.
2. `produce.py`: the leader appends a producer's batch.
3. `fetch_reader.py`: the leader serves a fetch, records the follower's progress and detects a diverging log.
4. `follower.py`: the follower appends the response, or truncates its log.
5. `acknowledgements.py`: the producer gets its response.
6. `transitions.py`: new metadata turns a replica into a leader or a follower.

The other modules, by subject:
- Wiring: `replica_manager` (the entry point), `replicas` (shared state), `values`, `ports`, `deadlines`.
- Fetch sessions and long polling: `fetch_service` and `fetch_context` on the leader, `fetcher` on the follower.
- ISR changes and failure detection: `isr_proposals`, `silent_followers`, `unreachable_brokers`.
- Damaged logs: `damaged_reads` on the leader, `refetch` on the follower.
- Idempotence and transactions: `sequence_gaps`, `transactional_produce`, `markers`.
- Other requests: `offset_queries`, `delete_records`, `preferred_replica`.
- Throttling and load reports: `throttle`, `follower_throttle`, `traffic`.
"""
