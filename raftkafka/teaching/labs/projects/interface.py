"""The messages and the disk that a student's class sees. The handouts document them.

Invariant: two nodes never share a mutable value, and a later change to a value does not affect a message or a synced disk that holds it.
"""

from __future__ import annotations

import reprlib
from collections.abc import Callable, Mapping
from typing import Any

from raftkafka.base.texts import phrase
from raftkafka.teaching.labs.solution import UsageError

CONTROLLER = "controller"
CLIENT = "c1"
"""The hosts besides the student's nodes, which have the ids 1, 2, ..."""

Host = int | str
Entry = tuple[int, str | None]
"""A term and a command, or a leader epoch and a value."""

_SCALARS = frozenset({int, str, bool, float, bytes, type(None)})
_SHORT = reprlib.Repr()
_SHORT.maxlist = 4


def name_of(host: Host) -> str:
    """Returns the simulator's name for a host."""
    return f"n{host}" if isinstance(host, int) else host


def short(value: object) -> str:
    """Formats a value for a report, and abbreviates a long one."""
    return _SHORT.repr(value)


class Message:
    """A message or a client's request. Its fields are attributes."""

    _sender_state: Any = None
    """What the sender knew, for the checker. The copy that the student's code gets does not have it."""

    def __init__(self, kind: str, sender: Host, fields: Mapping[str, Any], number: int = 0) -> None:
        self.__dict__.update(fields)
        self.type = kind
        self.sender = sender
        self._fields = fields
        self._number = number

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        raise AttributeError(f"{self.type} has no field {name!r}; it has {', '.join(['type', 'sender', *self._fields])}")

    def __hash__(self) -> int:
        return self._number  # The default hash is an address, which would make the order of a set of requests differ between runs.

    def __repr__(self) -> str:
        return f"{self.type}({fields_text(self)})"


def fields_of(message: Message) -> Mapping[str, Any]:
    return message._fields


def sender_state_of(message: Message) -> Any:
    """Returns what the checker attached to a message when a node sent it."""
    return message._sender_state


def attach_sender_state(message: Message, state: object) -> None:
    message._sender_state = state


def number_of(request: Message) -> int:
    """Returns the number of a client's request, which its copies share."""
    return request._number


def fields_text(message: Message) -> str:
    return ", ".join(f"{name}={short(value)}" for name, value in message._fields.items())


def copy_of(message: Message) -> Message:
    return Message(message.type, message.sender, copied(message._fields), message._number)


def copied(value: Any) -> Any:
    """Returns a copy of plain data, which shares only the parts that cannot change. Raises `UsageError` for other objects."""
    if type(value) in _SCALARS or type(value) is Message:
        return value
    if isinstance(value, tuple | frozenset):
        if _SCALARS.issuperset(map(type, value)):
            return value
        items = [each if type(each) in _SCALARS else copied(each) for each in value]
        return value if all(map(lambda one, other: one is other, items, value)) else tuple(items)
    if isinstance(value, list):
        return [copied(each) for each in value]
    if isinstance(value, dict):
        return {key: each if type(each) in _SCALARS else copied(each) for key, each in value.items()}
    if isinstance(value, set):
        return set(value)
    raise UsageError(phrase("projects.not-plain-data", type=type(value).__name__))


def require_entries(entries: object, what: str) -> None:
    """Raises `UsageError` unless the value is a list of log entries."""
    if not isinstance(entries, list | tuple):
        raise UsageError(phrase("projects.not-a-list", what=what, value=short(entries)))
    for entry in entries:
        if not (isinstance(entry, tuple) and len(entry) == 2 and type(entry[0]) is int and isinstance(entry[1], str | None)):
            raise UsageError(phrase("projects.not-an-entry", what=what, value=short(entry)))


class Disk:
    """The attributes of a node that survive a restart. A power failure restores the values that they had at the last `sync()`."""

    log: list[Entry]

    def __init__(self, values: Mapping[str, Any], sync: Callable[[], None]) -> None:
        self.__dict__.update(values)
        self.sync = sync

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(f"the disk has no attribute {name!r}; it has {', '.join(values_of(self))}")

    def __repr__(self) -> str:
        return f"Disk({values_of(self)})"


def values_of(disk: Disk) -> dict[str, Any]:
    values = vars(disk).copy()
    values.pop("sync", None)
    return values
