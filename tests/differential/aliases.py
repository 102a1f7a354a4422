"""Replaces the ids that a broker generates by aliases, which are the same for both brokers.

The nth producer id, member id or topic id that a broker returns gets the nth alias of its kind. A test sees only aliases, and each
broker gets its own ids back. An id that a test has made up is sent and compared as it is.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from raftkafka.protocol.schema import field_specs

_KIND_OF_FIELD = {
    "producer_id": "producer",
    "v3_and_below_producer_id": "producer",
    "producer_id_filters": "producer",
    "member_id": "member",
    "leader": "member",
    "topic_id": "topic",
}
_NO_ID = (None, -1, "", bytes(16))
_ALIAS: dict[str, Callable[[int], Any]] = {
    "producer": lambda number: 7_000_000_000 + number,
    "member": lambda number: f"member#{number}",
    "topic": lambda number: f"topic#{number:010}".encode(),
}


class Aliases:
    """The ids of one broker."""

    def __init__(self) -> None:
        self._alias_of: dict[Any, Any] = {}
        self._id_of: dict[Any, Any] = {}
        self._counts = dict.fromkeys(_ALIAS, 0)

    def real(self, alias: Any) -> Any:
        """Returns the broker's id for an alias."""
        return self._id_of.get(alias, alias)

    def to_broker(self, request: Any) -> Any:
        """Returns a copy of a request with the broker's ids. A field that holds a function gets that function's result for `real`.

        The history of a sequence shows the function's `__doc__`.
        """

        def convert(name: str, value: Any) -> Any:
            if callable(value):
                return value(self.real)
            if name in _KIND_OF_FIELD and value not in self._id_of:
                self._alias_of.setdefault(value, value)
            return self.real(value) if name in _KIND_OF_FIELD else value

        return _converted(request, convert)

    def from_broker(self, response: Any) -> Any:
        """Returns a copy of a response with aliases."""
        return _converted(response, self._alias)

    def _alias(self, name: str, value: Any) -> Any:
        if isinstance(value, memoryview):
            value = bytes(value)
        kind = _KIND_OF_FIELD.get(name)
        if kind is None or value in _NO_ID:
            return value
        if value not in self._alias_of:
            self._counts[kind] += 1
            alias = _ALIAS[kind](self._counts[kind])
            self._alias_of[value], self._id_of[alias] = alias, value
        return self._alias_of[value]


def is_struct(value: object) -> bool:
    return type(value).__module__.startswith("raftkafka.protocol.messages")


def _converted(value: Any, convert: Callable[[str, Any], Any], name: str = "") -> Any:
    if isinstance(value, list):
        return [_converted(element, convert, name) for element in value]
    if is_struct(value):
        return type(value)(**{field: _converted(getattr(value, field), convert, field) for field in field_specs(type(value))})
    return convert(name, value)
