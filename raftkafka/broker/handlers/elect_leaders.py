"""ElectLeaders (43), versions 0 to 2: runs preferred or (from version 1) unclean leader elections on the active controller.

- The response is sent when all live brokers know the new leaders.
- A null topic list means all partitions. The response then omits the partitions that need no election.
- An error for the whole request is repeated for each partition, because version 0 has no top-level error code.
"""

from __future__ import annotations

from raftkafka.broker.requests.forwarding import controller_error_response, forward

handle = forward
error_response = controller_error_response
