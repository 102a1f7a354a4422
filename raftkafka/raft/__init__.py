"""The Raft consensus algorithm: voters replicate a log, and observers follow it without voting. This package knows nothing about Kafka.

The algorithm is a state machine without I/O. Messages, proposals and the current time go in. A list of effects comes out: messages to send,
data to write and committed entries to apply. The "application" is the code that uses the log, which here is the metadata quorum.

Read the modules in this order:

1. `messages`: the protocol, with a table that maps KRaft's terms to the paper's. What we call an epoch, the paper calls a term.
2. `roles` and `state`: the data that a node keeps. `effects`: the output of a node.
3. `node`: the entry point, which dispatches every message and timeout.
4. `election`, `replication` (the leader's side) and `following` (the follower's side): the core algorithm.
5. `snapshots`, `voters`, `membership`, `transfer`, `lease` and `rejoining`: the extensions.
6. `driver`: connects the state machine to its files (`store`, `inspection`, `recovery`, `checkpoint`, `frames`). The application uses
   this interface.
7. `consent`: an operator's recovery of a quorum that has lost entries.

The scripts in tests/raft/scripts show each case message by message.

Sources: D. Ongaro, J. Ousterhout, "In Search of an Understandable Consensus Algorithm" (extended version; "the paper"); D. Ongaro,
"Consensus: Bridging Theory and Practice" ("the thesis"); KIP-595, KIP-630, KIP-996.
"""
