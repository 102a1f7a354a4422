"""`Respond`, the callback with which a handler sends its response, either at once or later.

Invariants
- Responding never raises, because the caller is often in the middle of another request. If encoding or a deferred part of the handler
  fails, only this request is affected: it gets UNKNOWN_SERVER_ERROR, or its connection is closed if the response cannot carry that code.
- Only the first response is sent. After a failure, a component may still deliver the original response, which is ignored.
- A handler that continues later passes `respond.later(callback)` to other components, not the bare callback.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Any, ParamSpec

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.broker.metrics.request_counts import RequestCounts, rounded
from raftkafka.broker.network.connection import Connection, ResponseSlot
from raftkafka.protocol.framing import RequestHeader, encode_response
from raftkafka.protocol.schema import Array, field_specs

ErrorResponseBuilder = Callable[[Any, ApiError, int], Any]
"""Builds an error response from the request, the error and the API version."""

P = ParamSpec("P")

_ID_FIELDS = ("name", "topic", "topic_id", "partition", "partition_index", "group_id", "transactional_id", "producer_id")
"""The fields that tell a client to which item of its request a result belongs."""


@attrs.define(eq=False, repr=False, kw_only=True)
class Respond:
    """Sends the response to one request. It calls `schedule_flush` when the connection has output, and `close` when the connection
    must be closed.
    """

    slot: ResponseSlot
    error_response: ErrorResponseBuilder
    _request: Any
    _header: RequestHeader
    _throttle_ms: int
    _counts: RequestCounts
    _failures: Failures
    _schedule_flush: Callable[[Connection], None]
    _close: Callable[[Connection, str], None]
    finish: Callable[[Any], None] | None = None
    """A filter that modifies the response before it is sent (`broker.authorization`)."""

    def __call__(self, response: Any) -> None:
        try:
            if self.slot.buffers is None:
                if self.finish is not None:
                    self.finish(response)
                self._send(response)
        except Exception as error:
            self.failed(error)

    def send_error(self, error: ApiError) -> None:
        """Sends an error response."""
        self(self.error_response(self._request, error, self._header.api_version))

    def failed(self, error: Exception) -> None:
        """Reports an unexpected error. Responds with UNKNOWN_SERVER_ERROR if possible, and closes the connection otherwise."""
        header, connection = self._header, self.slot.connection
        failure = self._failures.contain(
            error, api=header.api_key, version=header.api_version, client=header.client_id, peer=connection.peer
        )
        if self.slot.buffers is not None:
            return  # the response was already sent
        with contextlib.suppress(Exception):  # most likely the same error again
            response = self.error_response(self._request, failure, header.api_version)
            if _contains_error(response, failure.code, header.api_version):
                self._send(response)
                return
        self._close(connection, f"a request of API {header.api_key} failed, and its response cannot carry the error")

    def later(self, callback: Callable[P, None]) -> Callable[P, None]:
        """Wraps a handler's continuation. An `ApiError` from it becomes an error response, and any other exception fails
        only this request.
        """

        def guarded(*args: P.args, **kwargs: P.kwargs) -> None:
            try:
                callback(*args, **kwargs)
            except ApiError as error:
                self.send_error(error)
            except Exception as error:
                self.failed(error)

        return guarded

    def _send(self, response: Any) -> None:
        if self._throttle_ms and hasattr(response, "throttle_time_ms"):
            response.throttle_time_ms = max(response.throttle_time_ms, self._throttle_ms)
            self._counts.throttled[self._header.api_key, rounded(self._throttle_ms)] += 1
        encoded = encode_response(self._header, response)
        self._counts.count_errors(self._header.api_key, response)
        self.slot.complete([encoded])
        self._schedule_flush(self.slot.connection)


def default_error_response(response_class: type[Any], request: Any, error: ApiError, version: int) -> Any:
    """Builds a response that has the error at the outermost level with an error code, and the message too if that level has a field for it.

    The levels above it repeat the items of the request, such as its topics and their partitions. In both messages, these items are the
    first list of their level.
    """
    response = response_class()
    _set_error(response, request, error)
    return response


def _set_error(result: Any, requested: Any, error: ApiError) -> None:
    if hasattr(result, "error_code"):
        result.error_code = error.code
        if hasattr(result, "error_message"):
            result.error_message = error.message or None
        return
    items_field, _ = _first_list(requested)
    results_field, result_class = _first_list(result)
    for item in getattr(requested, items_field):
        item_result = _result_for(item, result_class)
        _set_error(item_result, item, error)
        getattr(result, results_field).append(item_result)


def _first_list(message: Any) -> tuple[str, Any]:
    """Returns the name of the first list field of a message, and the type of its elements."""
    return next((name, spec.wire_type.element) for name, spec in field_specs(type(message)).items() if isinstance(spec.wire_type, Array))


def _result_for(item: Any, result_class: type[Any]) -> Any:
    """Returns a result that only identifies an item of a request. The item is a message, or is itself an id."""
    id_fields = [name for name in field_specs(result_class) if name in _ID_FIELDS]
    if isinstance(item, str | int):
        return result_class(**{id_fields[0]: item})
    return result_class(**{name: getattr(item, name) for name in id_fields if hasattr(item, name)})


def _contains_error(message: Any, code: ErrorCode, version: int) -> bool:
    """Returns whether a response carries this code in a field of its version. Otherwise it would look like an empty, successful result."""
    for name, spec in field_specs(type(message)).items():
        if not spec.versions.has(version):
            continue
        value = getattr(message, name)
        if value == code and name.endswith("error_code"):
            return True
        if isinstance(value, list) and any(_contains_error(each, code, version) for each in value if attrs.has(type(each))):
            return True
    return False
