"""The ids of nodes, topics, log directories and partitions.

A 16-byte id is always `bytes`, in memory and on the wire. Its text form is Kafka's: 22 characters of unpadded base64url.
"""

from __future__ import annotations

import base64
import binascii
import random
from collections.abc import Iterable, Iterator
from functools import partial
from itertools import repeat
from typing import NamedTuple, NewType

NodeId = NewType("NodeId", int)
TopicId = NewType("TopicId", bytes)
DirectoryId = NewType("DirectoryId", bytes)

ZERO_ID = bytes(16)
NO_TOPIC_ID = TopicId(ZERO_ID)
NO_DIRECTORY_ID = DirectoryId(ZERO_ID)
"""The directory id of a replica whose log directory is not known yet."""
LOST_DIRECTORY_ID = DirectoryId(bytes(15) + b"\x01")
"""The directory id of a replica whose log is in none of the broker's usable directories. It may be in a failed one."""
NO_NODE = NodeId(-1)
INTERNAL_TOPICS = frozenset({"__consumer_offsets", "__transaction_state", "__share_group_state"})
"""The topics that store the coordinators' state. The leader of one of their partitions is a coordinator."""


class TopicPartition(NamedTuple):
    """A partition identified by topic name, as users and older protocol versions identify it."""

    topic: str
    partition: int

    def __str__(self) -> str:
        return f"{self.topic}-{self.partition}"


class PartitionKey(NamedTuple):
    """A partition identified by topic id. A topic that is deleted and recreated with the same name gets different keys."""

    topic_id: TopicId
    partition: int


_make_key = partial(tuple.__new__, PartitionKey)


def partition_keys(topic_id: TopicId, partitions: Iterable[int]) -> Iterator[PartitionKey]:
    """Returns the keys of these partitions of a topic. This is much faster than calling the constructor, and a consumer may
    have thousands.
    """
    return map(_make_key, zip(repeat(topic_id), partitions))


def partitions_by_topic(partitions: Iterable[tuple[str, int]]) -> dict[str, list[int]]:
    """Returns the partition numbers of each topic, as many requests list them. Topics and numbers keep their order."""
    topics: dict[str, list[int]] = {}
    for topic, partition in partitions:
        topics.setdefault(topic, []).append(partition)
    return topics


def random_id(rng: random.Random) -> bytes:
    """Returns a random 16-byte id that is not reserved. Its text never begins with a dash, which would look like a command-line option."""
    while True:
        value = bytearray(rng.randbytes(16))
        value[6] = (value[6] & 0x0F) | 0x40
        value[8] = (value[8] & 0x3F) | 0x80
        candidate = bytes(value)
        if not id_to_text(candidate).startswith("-"):
            return candidate


def id_to_text(value: bytes) -> str:
    """Returns the 22-character base64url text of a 16-byte id."""
    return base64.urlsafe_b64encode(value).rstrip(b"=").decode()


def id_from_text(text: str) -> bytes:
    """Parses the 22-character base64url text of a 16-byte id. Raises `ValueError` for any other text."""
    try:
        value = base64.b64decode(text + "=" * (-len(text) % 4), altchars=b"-_", validate=True)
    except (binascii.Error, ValueError):
        raise ValueError(f"{text!r} is not a 22-character base64url id") from None
    if len(value) != 16:
        raise ValueError(f"{text!r} is not a 22-character base64url id")
    return value
