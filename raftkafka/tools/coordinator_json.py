"""Converts the keys and values of `__consumer_offsets`, `__transaction_state` and `__share_group_state` to JSON.

A key starts with its record type (int16), and a value starts with its version (int16).

Not implemented: the records of streams groups (types 17 to 23), which are treated as unknown types.
"""

from __future__ import annotations

import base64
import struct
from collections.abc import Mapping
from typing import Any

from raftkafka.base.errors import DecodeError
from raftkafka.protocol.framing import read_message, read_versioned
from raftkafka.protocol.json_form import to_json
from raftkafka.protocol.messages import consumer_group_records as consumer_group
from raftkafka.protocol.messages import coordinator_records as classic
from raftkafka.protocol.messages import share_group_records as share_group
from raftkafka.protocol.messages import share_state_records as share_state
from raftkafka.protocol.messages import transaction_records as transaction
from raftkafka.protocol.messages.consumer_protocol import ConsumerProtocolAssignment, ConsumerProtocolSubscription

Classes = Mapping[int, tuple[type[Any], type[Any]]]

KEY_CLASSES: Classes = {
    0: (classic.LegacyOffsetCommitKey, classic.LegacyOffsetCommitValue),
    1: (classic.OffsetCommitKey, classic.OffsetCommitValue),
    2: (classic.GroupMetadataKey, classic.GroupMetadataValue),
    3: (consumer_group.ConsumerGroupMetadataKey, consumer_group.ConsumerGroupMetadataValue),
    4: (consumer_group.ConsumerGroupPartitionMetadataKey, consumer_group.ConsumerGroupPartitionMetadataValue),
    5: (consumer_group.ConsumerGroupMemberMetadataKey, consumer_group.ConsumerGroupMemberMetadataValue),
    6: (consumer_group.ConsumerGroupTargetAssignmentMetadataKey, consumer_group.ConsumerGroupTargetAssignmentMetadataValue),
    7: (consumer_group.ConsumerGroupTargetAssignmentMemberKey, consumer_group.ConsumerGroupTargetAssignmentMemberValue),
    8: (consumer_group.ConsumerGroupCurrentMemberAssignmentKey, consumer_group.ConsumerGroupCurrentMemberAssignmentValue),
    10: (share_group.ShareGroupMemberMetadataKey, share_group.ShareGroupMemberMetadataValue),
    11: (share_group.ShareGroupMetadataKey, share_group.ShareGroupMetadataValue),
    12: (share_group.ShareGroupTargetAssignmentMetadataKey, share_group.ShareGroupTargetAssignmentMetadataValue),
    13: (share_group.ShareGroupTargetAssignmentMemberKey, share_group.ShareGroupTargetAssignmentMemberValue),
    14: (share_group.ShareGroupCurrentMemberAssignmentKey, share_group.ShareGroupCurrentMemberAssignmentValue),
    15: (share_group.ShareGroupStatePartitionMetadataKey, share_group.ShareGroupStatePartitionMetadataValue),
    16: (consumer_group.ConsumerGroupRegularExpressionKey, consumer_group.ConsumerGroupRegularExpressionValue),
}
"""The key and value classes of each record type in `__consumer_offsets`."""

TRANSACTION_KEY_CLASSES: Classes = {0: (transaction.TransactionLogKey, transaction.TransactionLogValue)}
"""The key and value classes of each record type in `__transaction_state`."""

SHARE_STATE_KEY_CLASSES: Classes = {
    0: (share_state.ShareSnapshotKey, share_state.ShareSnapshotValue),
    1: (share_state.ShareUpdateKey, share_state.ShareUpdateValue),
}
"""The key and value classes of each record type in `__share_group_state`."""

_TYPE = struct.Struct(">h")


class UnknownRecordType(Exception):
    """The key has an unknown record type."""

    def __init__(self, number: int) -> None:
        super().__init__(f"unknown record type {number}")
        self.number = number


def record_type(key: bytes) -> int:
    """Returns the record type at the start of a key. Raises `DecodeError` if the key is too short."""
    if len(key) < _TYPE.size:
        raise DecodeError(f"a record key of {len(key)} bytes, shorter than its type")
    number: int = _TYPE.unpack_from(key)[0]
    return number


def key_json(key: bytes, classes: Classes) -> dict[str, Any]:
    """Converts a key to `{"type": ..., "data": ...}`. Raises `DecodeError` or `UnknownRecordType`."""
    number = record_type(key)
    message, _ = read_message(_classes(number, classes)[0], 0, key, _TYPE.size)
    return {"type": str(number), "data": to_json(message, 0)}


def value_json(key: bytes, value: bytes, classes: Classes, *, embedded: bool = True) -> dict[str, Any]:
    """Converts a value to `{"version": ..., "data": ...}`. Raises `DecodeError` or `UnknownRecordType`.

    With `embedded` it also decodes the subscriptions and assignments of classic group members.
    """
    message, version = read_versioned(_classes(record_type(key), classes)[1], value)
    data = to_json(message, version)
    if embedded and isinstance(message, classic.GroupMetadataValue) and message.protocol_type == "consumer":
        for member in data["members"]:
            _open_embedded(member, "subscription", ConsumerProtocolSubscription)
            _open_embedded(member, "assignment", ConsumerProtocolAssignment)
    return {"version": str(version), "data": data}


def _classes(number: int, classes: Classes) -> tuple[type[Any], type[Any]]:
    found = classes.get(number)
    if found is None:
        raise UnknownRecordType(number)
    return found


def _open_embedded(member: dict[str, Any], name: str, cls: type[Any]) -> None:
    """Replaces a member's encoded field with its decoded JSON, unless the bytes are invalid."""
    try:
        message, version = read_versioned(cls, base64.b64decode(member[name]))
    except DecodeError:
        return
    member[name] = to_json(message, version)
