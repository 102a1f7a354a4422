"""AlterPartitionReassignments (45), versions 0 to 1: starts or cancels partition reassignments on the active controller.

- The response is sent when all live brokers know that the reassignment has started. ListPartitionReassignments shows its progress.
- A null replica list cancels a reassignment. Version 1 can forbid a change of the replication factor (KIP-860).
"""

from __future__ import annotations

from raftkafka.broker.requests.forwarding import controller_error_response, forward

handle = forward
error_response = controller_error_response
