"""Explains why a run has made no progress.

A driver knows only what it has waited for, and its guess at the cause may be wrong. A *diagnosis* therefore follows the messages that
should have led to the goal, and names the first one that is missing or has had no effect. It names a node only for what that node has
verifiably sent, received or stored. If it finds no such link, it says so. In both cases, the report lists the messages that keep repeating.

Read the modules in this order:

1. `traffic`: the recent messages and timers of a run.
2. `diagnosis`: a stall, and the base class that explains one. It also explains a storm of messages.
3. `raft_elections`, `raft` and `kafka`: the diagnoses of the two projects. `raft_snapshots` extends that of Raft.

To explain a new kind of stall, add its key to the `explained` method of the project's diagnosis. A key that a diagnosis does not know keeps
its own text, which must then state only what the caller has checked.
"""
