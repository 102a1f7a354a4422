"""Links a test to the messages whose late copies it delivers. `tests/project/test_late_requests.py` checks that none is left out."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from raftkafka.protocol.api_keys import ApiKey

Message = type | ApiKey
"""A Raft or control message, or a Kafka API together with its response."""
Test = TypeVar("Test", bound=Callable[..., None])

COVERED: set[Message] = set()


def covers(*messages: Message) -> Callable[[Test], Test]:
    """Declares that a test checks the statements about these messages."""
    COVERED.update(messages)
    return lambda test: test
