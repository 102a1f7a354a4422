"""ListPartitionReassignments (46), version 0: lists the reassignments in progress, according to the active controller."""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.forwarding import forward
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.list_partition_reassignments import ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse


def handle(services: Services, request: ListPartitionReassignmentsRequest, context: RequestContext, respond: Respond) -> None:
    """Forwards the request to the active controller."""
    forward(services, request, ListPartitionReassignmentsResponse, error_response, context, respond)


def error_response(request: ListPartitionReassignmentsRequest, error: ApiError, version: int) -> ListPartitionReassignmentsResponse:
    """Builds an error response."""
    return ListPartitionReassignmentsResponse(error_code=error.code, error_message=error.message or None, topics=[])
