"""CreatePartitions (37), versions 0 to 3: adds partitions to topics on the active controller."""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.requests.forwarding import forward
from raftkafka.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopicResult

handle = forward


def error_response(request: CreatePartitionsRequest, error: ApiError, version: int) -> CreatePartitionsResponse:
    """Builds an error response."""
    return CreatePartitionsResponse(
        results=[
            CreatePartitionsTopicResult(name=topic.name, error_code=error.code, error_message=error.message or None)
            for topic in request.topics
        ]
    )
