"""Sockets on macOS: one loopback address, other option names, and connections that are reset before they are accepted.

Sources: accept(2), setsockopt(2), listen(2) and tcp(4) of macOS.
"""

import errno
import itertools
import os
import socket
import weakref
from typing import Any

from emulated_macos import trace

_MISSING = (
    "TCP_USER_TIMEOUT TCP_KEEPIDLE TCP_QUICKACK TCP_CORK TCP_DEFER_ACCEPT TCP_CONGESTION "
    "SO_PEERCRED SO_PASSCRED SO_BINDTODEVICE SO_PRIORITY SO_MARK MSG_MORE SOCK_CLOEXEC SOCK_NONBLOCK"
)
_TCP_RXT_CONNDROPTIME = 0x80
_SOMAXCONN = 128

_accept, _bind, _listen, _setsockopt = socket.socket.accept, socket.socket.bind, socket.socket.listen, socket.socket.setsockopt
_TCP_USER_TIMEOUT = socket.TCP_USER_TIMEOUT
_accepted: "weakref.WeakSet[socket.socket]" = weakref.WeakSet()
_loses_address = itertools.cycle([True, False])
"""macOS may or may not report the address of a connection that was reset. The emulation alternates."""


def install() -> None:
    socket.TCP_KEEPALIVE = socket.TCP_KEEPIDLE
    socket.SOMAXCONN = _SOMAXCONN
    for name in _MISSING.split():
        vars(socket).pop(name, None)
    socket.__all__ = [name for name in socket.__all__ if hasattr(socket, name)]
    socket.socket.accept, socket.socket.bind, socket.socket.listen, socket.socket.setsockopt = accept, bind, listen, setsockopt


def bind(self: socket.socket, address: Any) -> None:
    if isinstance(address, tuple) and str(address[0]).startswith("127.") and address[0] != "127.0.0.1":
        trace.record("missing address")
        raise OSError(errno.EADDRNOTAVAIL, os.strerror(errno.EADDRNOTAVAIL))
    _bind(self, address)


def listen(self: socket.socket, backlog: int = _SOMAXCONN) -> None:
    _listen(self, min(backlog, _SOMAXCONN))


def accept(self: socket.socket) -> tuple[socket.socket, Any]:
    accepted, address = _accept(self)
    _accepted.add(accepted)
    if _is_reset(accepted):
        trace.record("reset before accept")
        if next(_loses_address):
            address = None
    return accepted, address


def setsockopt(self: socket.socket, level: int, option: int, *value: Any) -> None:
    if self in _accepted and _is_reset(self):
        raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))
    if (level, option) == (socket.IPPROTO_TCP, _TCP_RXT_CONNDROPTIME):
        option, value = _TCP_USER_TIMEOUT, (value[0] * 1000,)
    _setsockopt(self, level, option, *value)


def _is_reset(connection: socket.socket) -> bool:
    try:
        connection.getpeername()
    except OSError as error:
        return error.errno == errno.ENOTCONN
    return False
