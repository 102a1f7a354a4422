"""RemoveRaftVoter (81), version 0: removes a voter from the metadata quorum. The controller continues as an observer (KIP-853).

- The response is sent when the new voter set is committed. A leader that removes itself then hands over its leadership.
- An unknown voter gets VOTER_NOT_FOUND. A directory id of zeros matches any directory. Removing the last voter gets INVALID_REQUEST.
"""

from __future__ import annotations

from raftkafka.broker.requests.forwarding import forward

handle = forward
