"""AddRaftVoter (80), versions 0 and 1: promotes an observer of the metadata quorum to a voter (KIP-853).

- The active controller waits up to the request's timeout for the node to catch up. It responds when the new voter set is committed, or, if
  `ack_when_committed` is false, when the voter set is in the leader's log.
- DUPLICATE_VOTER is returned if a voter with that node id exists, even with another directory id. Remove that voter first.
- A directory id of zeros matches any directory of the node.
"""

from __future__ import annotations

from raftkafka.broker.requests.forwarding import forward

handle = forward
