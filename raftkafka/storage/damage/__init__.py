"""Finds the damage of a partition log, and keeps its state.

A damaged log stays online with all its intact batches, and remembers the offsets that it cannot read as *holes*. Nothing here repairs a
log. The controller takes the replica out of the ISR (`controller/damage_control.py`), and the replica fetches its records again
(`replication/refetch.py`).

Read in this order:
1. `holes.py`: what a hole is.
2. `state.py`: what a log knows about its damage.
3. `scan.py`: finds the holes of one segment.
4. `examination.py`: scans an open log in which a read has found corrupt data.
5. `opening.py`: opens a damaged log at startup, and `replay.py` rebuilds the state that is derived from its batches.
6. `markers.py`: what a reader gets when it passes a hole. `lost_commits.py` finds the commit markers among that.
7. `snapshots.py`: keeps a transaction that has ended in a hole from opening again. `snapshot_correction.py` corrects outdated snapshots.
8. `lost_end.py`: continues a log that has lost its last records.
"""
