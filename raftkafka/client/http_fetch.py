"""Fetches one small document from a server outside the cluster, such as an identity provider. The call blocks.

Invariants
- The whole response is limited in size and time, including its headers and redirects.
- Requests use the proxy of `http_proxy`, `https_proxy` and `no_proxy`, except requests to a loopback address.
- A redirect never leads from HTTPS to HTTP, or to another kind of URL.
"""

from __future__ import annotations

import functools
import http.client
import io
import ipaddress
import socket
import ssl
import time
import urllib.request
from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit

import attrs


class FetchError(Exception):
    """The document could not be fetched; the message says why."""


def fetch(request: urllib.request.Request | str, *, max_bytes: int, timeout_s: float, context: ssl.SSLContext | None = None) -> bytes:
    """Returns the body at a `file:`, `http:` or `https:` URL; raises `FetchError`.

    No read starts after `timeout_s`, and no read takes longer than that.
    """
    budget = _Budget(max_bytes=max_bytes, deadline=time.monotonic() + timeout_s)
    opener = urllib.request.OpenerDirector()
    for handler in (
        _Proxies(urllib.request.getproxies_environment()),
        _LimitedHttp(budget, context),
        _Redirects(),
        urllib.request.FileHandler(),
        urllib.request.UnknownHandler(),
        urllib.request.HTTPErrorProcessor(),
        urllib.request.HTTPDefaultErrorHandler(),
    ):
        opener.add_handler(handler)
    try:
        with opener.open(request, timeout=timeout_s) as response:
            body: bytes = response.read(max_bytes + 1)
            missing_bytes = getattr(response, "length", None)
    except (OSError, http.client.HTTPException, ValueError, OverflowError, MemoryError) as error:
        # A redirect that announces an absurd length causes the last two.
        raise FetchError(f"{type(error).__name__}: {error}"[:300]) from error
    if len(body) > max_bytes:
        raise FetchError(f"the document is larger than {max_bytes} bytes")
    if missing_bytes:
        raise FetchError(f"the response ended {missing_bytes} bytes early")
    return body


def is_loopback(host: str) -> bool:
    """Returns whether a host name or address means this machine. A proxy would resolve it to the proxy's own machine."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return f".{host.lower().rstrip('.')}".endswith(".localhost")
    return address.is_loopback or address.is_unspecified


@attrs.define(kw_only=True, eq=False)
class _Budget:
    max_bytes: int
    deadline: float
    received_bytes: int = 0


class _LimitedReader(io.RawIOBase):
    """Enforces the size and time limits. A socket timeout applies to each read, so a server could send one byte at a time forever."""

    def __init__(self, raw: io.RawIOBase, budget: _Budget) -> None:
        self._raw = raw
        self._budget = budget

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int | None:
        budget = self._budget
        if time.monotonic() > budget.deadline:
            raise TimeoutError("the response did not end in time")
        if budget.received_bytes > budget.max_bytes:
            raise OSError(f"the response is larger than {budget.max_bytes} bytes")
        count = self._raw.readinto(buffer)
        budget.received_bytes += count or 0
        return count

    def close(self) -> None:
        self._raw.close()
        super().close()


class _LimitedHttp(urllib.request.AbstractHTTPHandler):
    http_request = https_request = urllib.request.AbstractHTTPHandler.do_request_

    def __init__(self, budget: _Budget, context: ssl.SSLContext | None) -> None:
        super().__init__()
        self._context = context
        self._budget = budget

    def http_open(self, request: urllib.request.Request) -> http.client.HTTPResponse:
        return self._open(http.client.HTTPConnection, request)

    def https_open(self, request: urllib.request.Request) -> http.client.HTTPResponse:
        return self._open(functools.partial(http.client.HTTPSConnection, context=self._context), request)

    def _open(self, kind: Callable[..., Any], request: urllib.request.Request) -> http.client.HTTPResponse:
        def connect(host: str, *arguments: Any, **options: Any) -> Any:
            connection = kind(host, *arguments, **options)
            connection.response_class = self._response
            return connection

        return self.do_open(connect, request)

    def _response(self, sock: socket.socket, *arguments: Any, **options: Any) -> http.client.HTTPResponse:
        response = http.client.HTTPResponse(sock, *arguments, **options)
        response.fp = io.BufferedReader(_LimitedReader(response.fp.detach(), self._budget))  # type: ignore[arg-type,assignment,unused-ignore]
        return response


class _Proxies(urllib.request.ProxyHandler):
    def proxy_open(self, req: urllib.request.Request, proxy: str, type: str) -> Any:
        return None if is_loopback(urlsplit(req.full_url).hostname or "") else super().proxy_open(req, proxy, type)


class _Redirects(urllib.request.HTTPRedirectHandler):
    def redirect_request(self, req: urllib.request.Request, fp: Any, code: int, msg: str, headers: Any, newurl: str) -> Any:
        if urlsplit(newurl).scheme not in ("https", urlsplit(req.full_url).scheme):
            return None
        return super().redirect_request(req, fp, code, msg, headers, newurl)
