"""ListPartitionReassignments (46), version 0: lists the reassignments in progress, according to the active controller."""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.requests.forwarding import forward
from raftkafka.protocol.messages.list_partition_reassignments import ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse

handle = forward


def error_response(request: ListPartitionReassignmentsRequest, error: ApiError, version: int) -> ListPartitionReassignmentsResponse:
    """Builds an error response."""
    return ListPartitionReassignmentsResponse(error_code=error.code, error_message=error.message or None, topics=[])
