"""Hypothesis strategies for well-formed but unusual requests.

Every field of every message can get nulls, empty values, duplicates, negative and huge numbers, and known or unknown names.
"""

from __future__ import annotations

from functools import cache
from typing import Any

from hypothesis import strategies as st

from raftkafka.protocol import schema
from raftkafka.storage.record_batch import Record, build_batch

BITS = {"b": 8, "h": 16, "i": 32, "q": 64}
STRINGS = ["t", "g", "", "unknown", "__consumer_offsets", "é" * 100, "1", "-1", "consumer", "range", "a" * 300, "\x00", "127.0.0.1", "root"]
CONFIGS = [
    "retention.ms",
    "cleanup.policy",
    "compression.type",
    "segment.bytes",
    "max.message.bytes",
    "min.insync.replicas",
    "message.timestamp.type",
    "log.retention.ms",
    "leader.replication.throttled.replicas",
    "client-id",
    "user",
    "ip",
    "producer_byte_rate",
    "connection_creation_rate",
    "request_percentage",
]
"""The names of configs and quotas. They are also used as values."""


def requests(cls: type, version: int, *, topic_id: bytes) -> st.SearchStrategy[Any]:
    """Returns a strategy for the messages of one class and version. `topic_id` is the id of an existing topic."""
    fields = {
        name: _values(spec.wire_type, version, spec.nullable.has(version), topic_id)
        for name, spec in schema.field_specs(cls).items()
        if spec.versions.has(version)
    }
    return st.fixed_dictionaries(fields).map(lambda values: cls(**values))


def _batch(value: bytes | None) -> bytes:
    return build_batch([Record(offset=0, timestamp=1_700_000_000_000, key=b"k", value=value, headers=())])


@cache
def _values(wire_type: schema.WireType, version: int, nullable: bool, topic_id: bytes) -> st.SearchStrategy[Any]:
    match wire_type:
        case schema.Fixed(code="?"):
            values: st.SearchStrategy[Any] = st.booleans()
        case schema.Fixed(code="d"):
            values = st.sampled_from([0.0, -1.0, 0.5, 1e300, float("inf"), float("nan"), 1e-300])
        case schema.Fixed(code="16s"):
            values = st.sampled_from([topic_id, bytes(16), b"\xff" * 16])
        case schema.Fixed(code=code):
            bits = BITS.get(code, 16)
            low, high = (0, 2**16 - 1) if code == "H" else (-(1 << bits - 1), (1 << bits - 1) - 1)
            usual = [number for number in (-3, -2, -1, 0, 1, 2, 3, 4, 100, 10_000) if low <= number <= high]
            values = st.sampled_from([0, *usual, low, high])
        case schema.Variable(kind="string"):
            values = st.sampled_from(STRINGS) | st.sampled_from(CONFIGS)
        case schema.Variable(kind="records"):
            values = st.sampled_from([_batch(b"v"), _batch(None), b"", b"\x00" * 61, _batch(b"v") * 2, _batch(b"v")[:-1]])
        case schema.Variable():
            values = st.sampled_from([b"", b"\x00\x01\xff", b"\x00" * 300, b"\x00\x00\x00\x00\x00\x01\x00\x01t"])
        case schema.Array(element=element):
            few = st.lists(_values(element, version, False, topic_id), max_size=2)
            values = few | few.map(lambda elements: elements * 2)
        case _:
            values = requests(wire_type, version, topic_id=topic_id)
    return st.none() | values if nullable else values
