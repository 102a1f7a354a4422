"""Helpers for the console's HTTP handlers: JSON responses, request parsing, and the conversion of exceptions to error messages."""

from __future__ import annotations

import functools
import json
from collections.abc import Awaitable, Callable
from typing import Any

from starlette.requests import Request
from starlette.responses import Response

from raftkafka.client.connection import RequestFailed
from raftkafka.cluster.layout import ClusterError
from raftkafka.tools.errors import ToolError, UsageError
from raftkafka.tools.run import error_message_of

BODY_LIMIT_BYTES = 2 << 20

Handler = Callable[[Request], Awaitable[Response]]


class BadRequest(Exception):
    """The request is invalid or names something that does not exist. The page shows the message to the user."""


def as_json(state: object, status: int = 200) -> Response:
    """Returns a JSON response that must not be cached."""
    text = json.dumps(state, separators=(",", ":"), ensure_ascii=False)
    return Response(text.encode("utf-8", "replace"), status, {"cache-control": "no-store"}, "application/json")


def json_handler(work: Callable[[Request], Awaitable[object]]) -> Handler:
    """Wraps a function as an HTTP handler. Its result is sent as JSON unless it is already a response. A known exception becomes an error
    response.
    """

    @functools.wraps(work)
    async def handle(request: Request) -> Response:
        try:
            response = await work(request)
            return response if isinstance(response, Response) else as_json(response)
        except BadRequest as error:
            return as_json({"error": str(error)}, 400)
        except (ToolError, UsageError, ClusterError) as error:
            return as_json({"error": str(error).rpartition("Exception: ")[2]}, 409)
        except RequestFailed as error:
            return as_json({"error": str(error)}, 503)
        except Exception as error:
            sentence = error_message_of(error)
            if sentence is None:
                raise
            return as_json({"error": sentence}, 502)

    return handle


async def read_json_body(request: Request) -> dict[str, Any]:
    """Returns the JSON object in the body of a POST. Raises `BadRequest` if the body is too large or is not a JSON object."""
    received = bytearray()
    async for chunk in request.stream():
        received += chunk
        if len(received) > BODY_LIMIT_BYTES:
            raise BadRequest(f"The request body is larger than the limit of {BODY_LIMIT_BYTES >> 20} MB.")
    try:
        body = json.loads(received or b"{}")
    except ValueError:
        raise BadRequest("The request body is not valid JSON.") from None
    if not isinstance(body, dict):
        raise BadRequest("The request body must be a JSON object.")
    return body


def string_field(body: dict[str, Any], key: str, default: str | None = None) -> str:
    """Returns a string field of a request body. Raises `BadRequest` if the field is missing and has no default, or is not a string."""
    value = body.get(key, default)
    if not isinstance(value, str):
        raise BadRequest(f"`{key}` is required and must be a string.")
    return value


def integer_field(body: dict[str, Any], key: str, default: int | None = None, *, bits: int = 32) -> int:
    """Returns an integer field of a request body, which may be given as a string. Raises `BadRequest` if it is not an integer
    that fits into a protocol field of this size.
    """
    value = body.get(key, default)
    if isinstance(value, str) and value.removeprefix("-").isdecimal() and len(value) <= 20:
        value = int(value)
    if not isinstance(value, int) or isinstance(value, bool):
        raise BadRequest(f"`{key}` must be an integer.")
    if not -(1 << bits - 1) <= value < 1 << bits - 1:
        raise BadRequest(f"`{key}` is out of range: {value}.")
    return value


def integers_field(body: dict[str, Any], key: str) -> list[int]:
    """Returns a field of a request body that is a list of 32-bit integers. Raises `BadRequest` for anything else."""
    values = body.get(key)
    if not isinstance(values, list):
        raise BadRequest(f"`{key}` must be a list of integers.")
    return [integer_field({key: value}, key) for value in values]


def object_field(body: dict[str, Any], key: str) -> dict[str, Any]:
    """Returns a field of a request body that is a JSON object, or an empty one if it is missing. Raises `BadRequest` for anything else."""
    value = body.get(key, {})
    if not isinstance(value, dict):
        raise BadRequest(f"`{key}` must be a JSON object.")
    return value
