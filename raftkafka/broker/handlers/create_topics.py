"""CreateTopics (19), versions 2 to 7: creates topics on the active controller.

- The response is sent when all live brokers have applied the new topics, so a client can use them at once.
- `validate_only` runs all checks and creates nothing.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.requests.forwarding import forward
from raftkafka.protocol.messages.create_topics import CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse

handle = forward


def error_response(request: CreateTopicsRequest, error: ApiError, version: int) -> CreateTopicsResponse:
    """Builds an error response."""
    return CreateTopicsResponse(
        topics=[
            CreatableTopicResult(name=topic.name, error_code=error.code, error_message=error.message or None) for topic in request.topics
        ]
    )
