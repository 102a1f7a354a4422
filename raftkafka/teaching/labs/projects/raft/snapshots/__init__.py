"""The optional stage 4 of the Raft project: log compaction and InstallSnapshot.

Read in this order: `states` has the values of the state machine, and `checker` has the rules for snapshots. `stalls` explains a lack of
progress that involves a snapshot. `cases` has the scripted cases, and `moves` has what the search can do in addition.

The messages are in `base/texts/snapshots.toml`.
"""
