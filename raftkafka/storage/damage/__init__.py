"""The handling of damaged partition logs.

The rule: evidence of damage may lower the trust in a replica, but never deletes, truncates or hides a readable record. A damaged log stays
online with all its intact batches, and remembers the offsets that it cannot read as *holes*. The broker fetches those offsets from the
other replicas (`broker/replicas/repairs.py`).

Read in this order:
1. `holes.py`: what a hole is, and what a reader gets in its place.
2. `scan.py`: finds the holes of one segment.
3. `examination.py`: scans a log, and rebuilds the state that is derived from its batches.
4. `lost_markers.py`: how the transactions ended whose markers were in a hole.
5. `opening.py`: opens a damaged log at startup.
6. `patch.py`: fills a hole with the batches of another replica.
7. `overlap.py`: finds the batches of a hole in an earlier segment.
"""
