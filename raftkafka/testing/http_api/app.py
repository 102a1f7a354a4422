"""The ASGI application of the HTTP API.

Invariants
- Every request needs the token, and is rejected before its body is read. A web page cannot learn the token, so it cannot use the API.
- Each operation runs in a thread of its own, so a request that waits does not delay the others.
"""

from __future__ import annotations

import functools
import hmac
import json
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

import trio
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.routing import Route
from starlette.types import ASGIApp, Receive, Scope, Send

from raftkafka.cluster.layout import ClusterError
from raftkafka.faults.kinds import InvalidFault
from raftkafka.testing.http_api.openapi import document_text
from raftkafka.testing.http_api.operations import JSON, OPERATIONS, Operation
from raftkafka.testing.http_api.schemas import InvalidValue, Schema, validate
from raftkafka.testing.http_api.session import NotFound, Session

MAX_BODY_BYTES = 1 << 20
MAX_THREADS = 256


def application(session: Session, *, token: str) -> ASGIApp:
    """Returns the routes behind the token check."""
    app = Starlette(routes=routes(session), exception_handlers={HTTPException: _http_error})
    expected = f"bearer {token}".encode()

    async def guarded(scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "websocket":
            await send({"type": "websocket.close", "code": 1008})
        elif scope["type"] == "http" and not hmac.compare_digest(_authorization(scope), expected):
            message = "the token is missing or wrong. Send the header `Authorization: Bearer TOKEN` with the printed api_token."
            await _error(401, message, {"www-authenticate": "Bearer"})(scope, receive, send)
        else:
            await app(scope, receive, send)

    return guarded


def routes(session: Session) -> list[Route]:
    """Returns a route for each operation, and one for the OpenAPI file."""
    limiter = trio.CapacityLimiter(MAX_THREADS)

    async def openapi(_request: Request) -> Response:
        return Response(document_text(), media_type=JSON)

    own = [Route(each.path, _handler(session, each, limiter), methods=[each.method], name=each.name) for each in OPERATIONS]
    return [*own, Route("/openapi.json", openapi)]


def _authorization(scope: Scope) -> bytes:
    scheme, _, credentials = dict(scope["headers"]).get(b"authorization", b"").partition(b" ")
    return bytes(scheme.lower() + b" " + credentials.strip())


def _handler(session: Session, operation: Operation, limiter: trio.CapacityLimiter) -> Callable[[Request], Awaitable[Response]]:
    async def handle(request: Request) -> Response:
        try:
            call = functools.partial(operation.call, session, **await _arguments(request, operation))
            result = await trio.to_thread.run_sync(call, abandon_on_cancel=True, limiter=limiter)
        except (InvalidValue, InvalidFault) as error:
            return _error(400, str(error))
        except ClientDisconnect:
            return _error(400, "the request is incomplete.")
        except NotFound as error:
            return _error(404, str(error))
        except ClusterError as error:
            return _error(409, str(error))
        return Response(json.dumps(result or {}) if operation.media_type == JSON else result, media_type=operation.media_type)

    return handle


async def _arguments(request: Request, operation: Operation) -> dict[str, Any]:
    """Returns the validated arguments with their defaults. Raises `InvalidValue`."""
    properties = operation.arguments["properties"]
    if operation.has_body and request.query_params:
        raise InvalidValue(f"the arguments of a {operation.method} request belong in its JSON body, not in the query.")
    texts = {**request.query_params, **request.path_params}
    given = (await _json_body(request) if operation.has_body else {}) | {
        key: _parsed(text, properties.get(key)) for key, text in texts.items()
    }
    validate(given, operation.arguments, name="the request")
    return {name: given.get(name, schema.get("default")) for name, schema in properties.items()}


def _parsed(text: str, schema: Schema | None) -> object:
    """Converts a parameter of the path or the query to a number, if its schema wants one and that is possible."""
    try:
        return {"integer": int, "number": float}[str(schema["type"]) if schema else ""](text)
    except (KeyError, ValueError):
        return text


async def _json_body(request: Request) -> dict[str, Any]:
    received = bytearray()
    async for chunk in request.stream():
        received += chunk
        if len(received) > MAX_BODY_BYTES:
            raise HTTPException(413, f"the body is larger than the limit of {MAX_BODY_BYTES} bytes.")
    try:
        body = json.loads(received.strip() or b"{}")
    except (ValueError, RecursionError):
        raise InvalidValue("the body is not valid JSON.") from None
    if not isinstance(body, dict):
        raise InvalidValue("the body must be a JSON object.")
    return body


async def _http_error(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    no_route = f"there is no route {request.method} {request.url.path[:200]}. GET /openapi.json lists the routes."
    return _error(error.status_code, no_route if error.status_code in (404, 405) else error.detail)


def _error(status: int, message: str, headers: Mapping[str, str] | None = None) -> Response:
    return Response(json.dumps({"error": message}), status, headers, JSON)
