"""Sockets on macOS: one loopback address, other option names, stricter calls, connections that have been reset, and kqueue's events.

Sources: accept(2), setsockopt(2), listen(2) and tcp(4) of macOS; uipc_syscalls.c and uipc_socket.c of xnu; libuv on EPROTOTYPE.
"""

import errno
import itertools
import os
import select
import selectors
import socket
from collections.abc import Callable, Iterable
from typing import Any, NoReturn

from emulated_macos import trace

_MISSING = (
    "TCP_USER_TIMEOUT TCP_KEEPIDLE TCP_QUICKACK TCP_CORK TCP_DEFER_ACCEPT TCP_CONGESTION "
    "SO_PEERCRED SO_PASSCRED SO_BINDTODEVICE SO_PRIORITY SO_MARK MSG_MORE SOCK_CLOEXEC SOCK_NONBLOCK"
)
_TCP_RXT_CONNDROPTIME = 0x80
_SOMAXCONN = 128
_UIO_MAXIOV = 1024

_accept, _bind, _listen, _setsockopt = socket.socket.accept, socket.socket.bind, socket.socket.listen, socket.socket.setsockopt
_getpeername, _send, _sendmsg, _shutdown = socket.socket.getpeername, socket.socket.send, socket.socket.sendmsg, socket.socket.shutdown
_TCP_USER_TIMEOUT = socket.TCP_USER_TIMEOUT
_loses_address = itertools.cycle([True, False])
"""macOS may or may not report the address of a connection that was reset. The emulation alternates."""
_broken_pipe_errors = itertools.cycle([errno.EPROTOTYPE, errno.EPIPE])
"""A send that races with the end of a TCP connection may fail with EPROTOTYPE."""


def install() -> None:
    socket.TCP_KEEPALIVE = socket.TCP_KEEPIDLE
    socket.SOMAXCONN = _SOMAXCONN
    for name in _MISSING.split():
        vars(socket).pop(name, None)
    socket.__all__ = [name for name in socket.__all__ if hasattr(socket, name)]
    for replacement in (accept, bind, getpeername, listen, send, sendmsg, setsockopt, shutdown):
        setattr(socket.socket, replacement.__name__, replacement)
    selectors.DefaultSelector = KqueueLikeSelector


def bind(self: socket.socket, address: Any) -> None:
    if isinstance(address, tuple) and str(address[0]).startswith("127.") and address[0] != "127.0.0.1":
        trace.record("missing address")
        _fail(errno.EADDRNOTAVAIL)
    _bind(self, address)


def listen(self: socket.socket, backlog: int = _SOMAXCONN) -> None:
    _listen(self, min(backlog, _SOMAXCONN))


def accept(self: socket.socket) -> tuple[socket.socket, Any]:
    accepted, address = _accept(self)
    os.set_blocking(accepted.fileno(), os.get_blocking(self.fileno()))
    if _is_reset(accepted):
        trace.record("reset before accept")
        if next(_loses_address):
            address = None
    return accepted, address


def setsockopt(self: socket.socket, level: int, option: int, *value: Any) -> None:
    if _is_reset(self):
        _fail(errno.EINVAL)
    if (level, option) == (socket.IPPROTO_TCP, _TCP_RXT_CONNDROPTIME):
        option, value = _TCP_USER_TIMEOUT, (value[0] * 1000,)
    _setsockopt(self, level, option, *value)


def getpeername(self: socket.socket) -> Any:
    if _is_reset(self):
        _fail(errno.EINVAL)
    return _getpeername(self)


def shutdown(self: socket.socket, how: int) -> None:
    if how != socket.SHUT_WR and _cannot_receive(self):
        _fail(errno.ENOTCONN)
    _shutdown(self, how)


def send(self: socket.socket, *arguments: Any) -> int:
    return _sending(_send, self, *arguments)


def sendmsg(self: socket.socket, buffers: Iterable[Any], *rest: Any) -> int:
    buffers = list(buffers)
    if not 0 < len(buffers) <= _UIO_MAXIOV:
        trace.record("invalid sendmsg")
        _fail(errno.EMSGSIZE)
    return _sending(_sendmsg, self, buffers, *rest)


class KqueueLikeSelector(selectors.EpollSelector):
    """kqueue has one filter for reading and one for writing, so a descriptor may appear twice in one result."""

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        ready = super().select(timeout)
        return [(key, event) for event in (selectors.EVENT_READ, selectors.EVENT_WRITE) for key, events in ready if events & event]


def _sending(call: Callable[..., int], connection: socket.socket, *arguments: Any) -> int:
    try:
        return call(connection, *arguments)
    except BrokenPipeError:
        _fail(errno.EPIPE if connection.family == socket.AF_UNIX else next(_broken_pipe_errors))


def _fail(code: int) -> NoReturn:
    raise OSError(code, os.strerror(code))


def _cannot_receive(connection: socket.socket) -> bool:
    if connection.fileno() < 0:
        return False
    poll = select.poll()
    poll.register(connection, select.POLLRDHUP)
    return any(events & select.POLLRDHUP for _, events in poll.poll(0))


def _is_reset(connection: socket.socket) -> bool:
    try:
        _getpeername(connection)
    except OSError as error:
        return error.errno == errno.ENOTCONN and _cannot_receive(connection)
    return False
