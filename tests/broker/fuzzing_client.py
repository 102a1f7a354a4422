"""A stateful fuzzing client, which is reproducible from a seed.

It reuses the ids and epochs from earlier responses, so that its partly random requests reach deep into groups, transactions and share
sessions.
"""

from __future__ import annotations

import random
import re
from typing import Any

import attrs

from raftkafka.protocol import schema
from raftkafka.protocol.framing import write_versioned
from raftkafka.protocol.messages.consumer_protocol import ConsumerProtocolSubscription
from raftkafka.protocol.primitives import MAX_STRING_BYTES
from raftkafka.storage.record_batch import build_batch
from tests.broker.records import record
from tests.broker.request_strategies import BITS, CONFIGS, STRINGS

TOPICS = ("t", "u")
ODD_STRINGS = [*STRINGS, "y" * MAX_STRING_BYTES, "한" * (MAX_STRING_BYTES // 3), "(", ".*", "a:b:c", "²", "__transaction_state"]
SETTINGS = [*CONFIGS[:7], "share.auto.offset.reset", "share.isolation.level", "share.delivery.count.limit", "consumer.session.timeout.ms"]
SETTING_VALUES = ["1", "2", "50000", str(2**63 - 1), "compact", "zstd", "earliest", "by_duration:P99999999999D", "read_committed"]
SUBSCRIPTION = write_versioned(ConsumerProtocolSubscription(topics=["t"]), 0)

USUAL: dict[str, list[Any]] = {
    "member_id": ["", "m1", "m2"],
    "member_epoch": [0, 0, 0, -1],
    "producer_id|producer_epoch|replica_id|current_leader_epoch": [-1],
    "protocol_type": ["consumer"],
    "server_assignor": ["uniform", "range"],
    "value": SETTING_VALUES,
    "resource_type": [2, 32],
    "acks": [-1, 1],
    "session_timeout_ms": [6_000],
    ".*timeout_ms|max_wait_ms": [10, 1_000],
    "max_.*|batch_size|partition_max_bytes": [1, 100, 100],
    "acknowledge_types": [0, 1, 1, 2, 3, 4],
    "is_renew_ack": [False] * 9 + [True],
}
"""The values that a correct client would send, by field name pattern."""
OFTEN_NULL = "instance|rack|regex|assignor|cluster_id"
OFTEN_EMPTY = ("topic_partitions", "forgotten_topics_data", "assignments", "acknowledgement_batches")
NEVER_ODD = ("acks", "num_partitions", "count", "max_wait_ms", "timeout_ms", "rebalance_timeout_ms")
"""Unusual values in these fields would only make the client wait."""
GIVEN = ("member_id", "member_epoch", "producer_id", "producer_epoch")
SAME_AS = {"generation_id": "member_epoch", "generation_id_or_member_epoch": "member_epoch"}


class FuzzingClient:
    """Generates requests. `name` is used as both the group id and the transactional id."""

    def __init__(self, rng: random.Random, *, name: str, topic_ids: list[bytes]) -> None:
        self._rng = rng
        self._name = name
        self._topic_ids = topic_ids
        self._given: dict[str, Any] = {}
        self._oddness = 0.0

    def request(self, cls: type, version: int) -> Any:
        self._oddness = self._rng.choice([0, 0, 0.05, 0.2])
        return self._struct(cls, version)

    def observe(self, request: Any, response: Any) -> None:
        """Stores the ids and epochs from a response for use in later requests."""
        if getattr(response, "error_code", 0):
            return
        if hasattr(request, "share_session_epoch"):
            self._given.update(member_id=request.member_id, share_session_epoch=request.share_session_epoch + 1)
        for name, value in attrs.asdict(response, recurse=False).items():
            if SAME_AS.get(name, name) in GIVEN and value not in (None, "", -1):
                self._given[SAME_AS.get(name, name)] = value

    def _struct(self, cls: type, version: int) -> Any:
        fields = {}
        for name, spec in schema.field_specs(cls).items():
            if spec.nullable.has(version) and self._rng.random() < (0.7 if re.search(OFTEN_NULL, name) else 0.05):
                fields[name] = None
            elif name == "name" and "Config" in cls.__name__:
                fields[name] = self._rng.choice(SETTINGS)
            elif spec.versions.has(version) and not spec.is_own:
                fields[name] = self._value(spec.wire_type, SAME_AS.get(name, name), version)
        return cls(**fields)

    def _value(self, wire_type: schema.WireType, name: str, version: int) -> Any:
        rng = self._rng
        is_odd = rng.random() < self._oddness and name not in NEVER_ODD
        if isinstance(wire_type, type):
            return self._struct(wire_type, version)
        if isinstance(wire_type, schema.Array):
            count = rng.choice([0, 2, 3] if is_odd else [0, 1] if name in OFTEN_EMPTY else [1, 1, 1, 2])
            return [self._value(wire_type.element, name, version) for _ in range(count)]
        if wire_type is schema.RECORDS:
            return self._batch()
        if is_odd:
            return rng.choice(_odd_values(wire_type))
        if name in self._given and rng.random() < 0.85:
            return self._given[name]
        return rng.choice(self._usual_values(wire_type, name))

    def _usual_values(self, wire_type: schema.Fixed | schema.Variable, name: str) -> list[Any]:
        for pattern, values in USUAL.items():
            if re.fullmatch(pattern, name) and type(values[0]) is type(wire_type.default):
                return values
        if wire_type is schema.STRING:
            return [self._name] if re.search("group|transactional", name) else ["t", "t", "t", "u", self._name]
        if wire_type is schema.BYTES:
            return [SUBSCRIPTION]
        return self._topic_ids if wire_type is schema.UUID else [0, 0, 0, 1, 1, 2]

    def _batch(self) -> bytes:
        records = [record(b"v", key=b"k")]
        if "producer_epoch" not in self._given:
            return build_batch(records)
        producer = {name: self._given[name] for name in ("producer_id", "producer_epoch")}
        return build_batch(records, **producer, base_sequence=self._rng.choice([0, 0, 1]), is_transactional=self._rng.random() < 0.9)


def _odd_values(wire_type: schema.Fixed | schema.Variable) -> list[Any]:
    match wire_type:
        case schema.Variable(kind="string"):
            return ODD_STRINGS
        case schema.Variable():
            return [b"", b"\xff" * 9, SUBSCRIPTION[:-1]]
        case schema.Fixed(code="16s"):
            return [bytes(16), b"\xff" * 16]
        case schema.Fixed(code=code) if code in BITS:
            limit = 1 << BITS[code] - 1
            return [-limit, -3, -2, -1, 3, 100, limit - 2, limit - 1]
        case _:
            return [0, 1]
