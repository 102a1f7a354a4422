"""A record as a test reads it."""

from __future__ import annotations

from typing import NamedTuple


class Record(NamedTuple):
    """One record that `Cluster.read` returns.

    It is a named tuple of `partition`, `offset`, `key` and `value`. The key and the value are `bytes` or None. A tombstone has the value
    None.
    """

    partition: int
    offset: int
    key: bytes | None
    value: bytes | None

    @property
    def text(self) -> str | None:
        """The value, decoded as UTF-8."""
        return None if self.value is None else self.value.decode()


def to_json(data: str | bytes | None) -> str | None:
    """Encodes a key or a value for a call between the test and its supervisor. Text becomes UTF-8."""
    if not isinstance(data, str | bytes | None):
        raise TypeError(f"a key or a value must be str, bytes or None, not {type(data).__name__}. Pass each record as one argument.")
    return None if data is None else (data.encode() if isinstance(data, str) else data).hex()


def from_json(text: str | None) -> bytes | None:
    return None if text is None else bytes.fromhex(text)
