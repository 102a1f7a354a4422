"""Maps the errors of a failed or timed-out append to the errors that a coordinator's clients expect.

A client would misread an error about the internal topic as one about its own topic. The mapped errors make it look up the coordinator again
or retry later. Source: Apache Kafka's `CoordinatorOperationExceptionHelper`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.coordinator.runtime import Committed

R = TypeVar("R")

_TRANSLATED = {
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.NOT_ENOUGH_REPLICAS: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.REQUEST_TIMED_OUT: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.NOT_LEADER_OR_FOLLOWER: ErrorCode.NOT_COORDINATOR,
    ErrorCode.KAFKA_STORAGE_ERROR: ErrorCode.NOT_COORDINATOR,
    ErrorCode.MESSAGE_TOO_LARGE: ErrorCode.UNKNOWN_SERVER_ERROR,
    ErrorCode.RECORD_LIST_TOO_LARGE: ErrorCode.UNKNOWN_SERVER_ERROR,
    ErrorCode.INVALID_FETCH_SIZE: ErrorCode.UNKNOWN_SERVER_ERROR,
}


def client_error(error: ApiError) -> ErrorCode:
    """Returns the error code that a client receives for an error from the coordinator or its log."""
    return _TRANSLATED.get(error.code, error.code)


def error_response(response_type: Callable[..., R], error: ApiError, **fields: Any) -> R:
    """Returns the response for a rejected request. It includes the error message if this type of response has a field for it."""
    if hasattr(response_type, "error_message"):
        fields["error_message"] = error.message or None
    return response_type(error_code=client_error(error), **fields)


def respond_on_commit(response: R, done: Callable[[R], None]) -> Committed:
    """Returns a commit callback that sends the response, or an error response of the same type if the commit fails."""
    return lambda error, _: done(response if error is None else error_response(type(response), error))
