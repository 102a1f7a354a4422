"""CreatePartitions (37), versions 0 to 3: adds partitions to topics on the active controller."""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.forwarding import forward
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopicResult


def handle(services: Services, request: CreatePartitionsRequest, context: RequestContext, respond: Respond) -> None:
    """Forwards the request to the active controller."""
    forward(services, request, CreatePartitionsResponse, error_response, context, respond)


def error_response(request: CreatePartitionsRequest, error: ApiError, version: int) -> CreatePartitionsResponse:
    """Builds an error response."""
    return CreatePartitionsResponse(
        results=[
            CreatePartitionsTopicResult(name=topic.name, error_code=error.code, error_message=error.message or None)
            for topic in request.topics
        ]
    )
