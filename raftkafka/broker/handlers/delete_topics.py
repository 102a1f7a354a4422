"""DeleteTopics (20), versions 1 to 6: deletes topics on the active controller, by name or (in version 6) by id."""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.requests.forwarding import forward
from raftkafka.protocol.messages.delete_topics import DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse

handle = forward


def error_response(request: DeleteTopicsRequest, error: ApiError, version: int) -> DeleteTopicsResponse:
    """Builds an error response."""
    results = [DeletableTopicResult(name=name, error_code=error.code) for name in request.topic_names]
    if version >= 6:
        results = [DeletableTopicResult(name=topic.name, topic_id=topic.topic_id, error_code=error.code) for topic in request.topics]
    return DeleteTopicsResponse(responses=results)
