"""The central decisions of log replication, each as a small pure function. A node calls them through its `Decisions`.

Read the modules in this order:

1. `raft`: granting a vote, the AppendEntries consistency check, and advancing the commit index.
2. `partitions`: the high watermark, the ISR, partition leader election, truncation by leader epoch, and deduplication.
3. `table`: `Decisions`, which holds the functions that one node uses. The labs put a student's functions there.

Invariant: a function here reads only its arguments and changes nothing.
"""
