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
from raftkafka.tools.consumer_groups.failure import CommandFailed
from raftkafka.tools.errors import ToolError, UsageError
from raftkafka.tools.run import error_message_of

BODY_LIMIT_BYTES = 2 << 20

Handler = Callable[[Request], Awaitable[Response]]


class Refused(Exception):
    """The request is invalid or names something that does not exist. The page shows the message to the user."""


def as_json(state: object, status: int = 200) -> Response:
    """Returns a JSON response that must not be cached."""
    text = json.dumps(state, separators=(",", ":"), ensure_ascii=False)
    return Response(text.encode("utf-8", "replace"), status, {"cache-control": "no-store"}, "application/json")


def answering(work: Callable[[Request], Awaitable[object]]) -> Handler:
    """Wraps a function as an HTTP handler. Its result is sent as JSON unless it is already a response. A known exception becomes an error
    response.
    """

    @functools.wraps(work)
    async def handle(request: Request) -> Response:
        try:
            answer = await work(request)
            return answer if isinstance(answer, Response) else as_json(answer)
        except Refused as error:
            return as_json({"error": str(error)}, 400)
        except (ToolError, UsageError, CommandFailed, ClusterError) as error:
            return as_json({"error": str(error).rpartition("Exception: ")[2]}, 409)
        except RequestFailed as error:
            return as_json({"error": str(error)}, 503)
        except Exception as error:
            sentence = error_message_of(error)
            if sentence is None:
                raise
            return as_json({"error": sentence}, 502)

    return handle


async def body_of(request: Request) -> dict[str, Any]:
    """Returns the JSON object in the body of a POST. Raises `Refused` if the body is too large or is not a JSON object."""
    received = bytearray()
    async for chunk in request.stream():
        received += chunk
        if len(received) > BODY_LIMIT_BYTES:
            raise Refused(f"That is more than the {BODY_LIMIT_BYTES >> 20} MB that the console takes.")
    try:
        body = json.loads(received or b"{}")
    except ValueError:
        raise Refused("The request is no JSON.") from None
    if not isinstance(body, dict):
        raise Refused("The request is no JSON object.")
    return body


def text_in(body: dict[str, Any], key: str, default: str | None = None) -> str:
    """Returns a string field of a request body. Raises `Refused` if the field is missing and has no default, or is not a string."""
    value = body.get(key, default)
    if not isinstance(value, str):
        raise Refused(f"`{key}` is missing.")
    return value


def number_in(body: dict[str, Any], key: str, default: int | None = None) -> int:
    """Returns an integer field of a request body, which may be given as a string. Raises `Refused` if it is not an integer."""
    value = body.get(key, default)
    if isinstance(value, str) and value.lstrip("-").isdecimal() and len(value) < 20:
        value = int(value)
    if not isinstance(value, int) or isinstance(value, bool):
        raise Refused(f"`{key}` is no whole number.")
    return value
