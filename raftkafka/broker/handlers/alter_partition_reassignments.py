"""AlterPartitionReassignments (45), versions 0 to 1: starts or cancels partition reassignments on the active controller.

- The response is sent when all live brokers know that the reassignment has started. ListPartitionReassignments shows its progress.
- A null replica list cancels a reassignment. Version 1 can forbid a change of the replication factor (KIP-860).
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.requests.forwarding import forward
from raftkafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
)

handle = forward


def error_response(request: AlterPartitionReassignmentsRequest, error: ApiError, version: int) -> AlterPartitionReassignmentsResponse:
    """Builds an error response."""
    return AlterPartitionReassignmentsResponse(error_code=error.code, error_message=error.message or None, responses=[])
