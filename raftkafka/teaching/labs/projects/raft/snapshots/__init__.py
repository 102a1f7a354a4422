"""The optional stage 4 of the Raft project: log compaction and InstallSnapshot.

Read in this order: `states` has the values of the state machine, and `checker` has the rules for snapshots. `driver` and `cases` have the
scripted cases, and `moves` has what the search can do in addition. `../../stalls/raft_snapshots.py` explains a lack of progress.

The messages are in `base/texts/snapshots.toml`.
"""
