"""Encodes the frames on the controller listener: Raft messages, registrations, heartbeats, ISR changes and forwarded client requests.

A frame is `length:u32 | xxh3_64:u64 | msgpack [version, kind, correlation_id, body]`. The length counts the bytes after it. The first frame
in each direction is `Hello`, which carries the sender's cluster id, node id and incarnation id.

A body lists the fields of its message. The body of a request ends with a map that holds the Raft epoch in which it was sent
(`request_fence`). Release 0.4.0 skips that map like any field that it does not know.

Invariants
- A frame with a wrong checksum, version or structure raises `PeerError`. The frame is discarded and the connection is closed.
- Kinds are only ever added, and fields are only appended with a default, so that two versions interoperate during a rolling upgrade.
"""

from __future__ import annotations

import functools
import operator
from collections.abc import Callable, Mapping
from typing import Any

import attrs
import msgpack
import xxhash

from raftkafka.base.errors import ErrorCode, PeerError
from raftkafka.base.ids import NodeId
from raftkafka.metadata import control_messages as values
from raftkafka.raft.codec import decode_message as decode_raft
from raftkafka.raft.codec import encode_message as encode_raft
from raftkafka.raft.messages import RaftMessage

VERSION = 1
NO_EPOCH = -1
"""The controller epoch of a frame that carries none."""
NODE = "Node:"
"""The principal of a forwarded request that the broker itself originated. No client principal has this type."""


@attrs.frozen(kw_only=True)
class Hello:
    """The first message on a connection, which identifies the sender."""

    cluster_id: str
    node_id: NodeId
    incarnation_id: bytes


@attrs.frozen(kw_only=True)
class RaftFrame:
    """A message of the metadata quorum."""

    message: RaftMessage


@attrs.frozen(kw_only=True)
class Forward:
    """A client request that a broker forwards to the active controller. `body` is encoded in `api_version`."""

    api_key: int
    api_version: int
    client_id: str | None
    client_host: str
    body: bytes
    principal: str = ""
    """The principal that sent the request. It is empty if an older node forwarded the request."""


@attrs.frozen(kw_only=True)
class ForwardReply:
    """The response body in the version of the request. An `error`, such as NOT_CONTROLLER, means that there is no response body."""

    error: ErrorCode = ErrorCode.NONE
    body: bytes = b""


ControlRequest = (
    values.RegisterBroker | values.BrokerHeartbeat | values.AlterPartition | values.AllocateProducerIds | values.AssignReplicas | Forward
)
ControlReply = (
    values.RegisterBrokerReply
    | values.BrokerHeartbeatReply
    | values.AlterPartitionReply
    | values.AllocateProducerIdsReply
    | values.AssignReplicasReply
    | ForwardReply
)
ControlMessage = Hello | RaftFrame | values.MetadataApplied | ControlRequest | ControlReply

_KINDS: dict[int, type[Any]] = {
    1: Hello,
    3: values.RegisterBroker,
    4: values.RegisterBrokerReply,
    5: values.BrokerHeartbeat,
    6: values.BrokerHeartbeatReply,
    7: values.MetadataApplied,
    8: values.AlterPartition,
    9: values.AlterPartitionReply,
    10: values.AllocateProducerIds,
    11: values.AllocateProducerIdsReply,
    12: Forward,
    13: ForwardReply,
    14: values.AssignReplicas,
    15: values.AssignReplicasReply,
}
RAFT_KIND = 2
_EPOCH_KEY = "epoch"
_PLAIN = frozenset({int, bytes, str, bool, type(None)})
_KIND_OF = {cls: kind for kind, cls in _KINDS.items()}
_NESTED: dict[tuple[type[Any], str], type[Any]] = {
    (values.RegisterBroker, "listeners"): values.ListenerEndpoint,
    (values.BrokerHeartbeat, "traffic"): values.PartitionTraffic,
    (values.BrokerHeartbeat, "logs"): values.LogReport,
    (values.AssignReplicas, "replicas"): values.AssignedReplica,
    (values.AlterPartition, "partitions"): values.AlterPartitionItem,
    (values.AlterPartitionItem, "new_isr"): values.IsrMember,
    (values.AlterPartitionReply, "partitions"): values.AlterPartitionResult,
}


def encode_control(message: ControlMessage, *, correlation_id: int = 0, controller_epoch: int = NO_EPOCH) -> bytes:
    """Encodes a message as a frame, including the length prefix."""
    if isinstance(message, RaftFrame):
        kind, body = RAFT_KIND, encode_raft(message.message)
    else:
        kind, body = _KIND_OF[type(message)], _to_list(message)
        if controller_epoch != NO_EPOCH:
            body.append({_EPOCH_KEY: controller_epoch})
    payload: bytes = msgpack.packb([VERSION, kind, correlation_id, body])
    digest = xxhash.xxh3_64_intdigest(payload)
    return (len(payload) + 8).to_bytes(4, "big") + digest.to_bytes(8, "big") + payload


def decode_control(frame: memoryview) -> tuple[ControlMessage, int]:
    """Decodes a frame without its length prefix into a message and a correlation id. Raises `PeerError` if the frame is invalid."""
    message, correlation_id, _ = decode_control_with_epoch(frame)
    return message, correlation_id


def decode_control_with_epoch(frame: memoryview) -> tuple[ControlMessage, int, int]:
    """Decodes a frame like `decode_control`, and also returns its controller epoch."""
    if len(frame) < 9:
        raise PeerError(f"a control frame of {len(frame)} bytes is too short")
    payload = frame[8:]
    if xxhash.xxh3_64_intdigest(payload) != int.from_bytes(frame[:8], "big"):
        raise PeerError("a control frame fails its checksum")
    try:
        parts = msgpack.unpackb(payload, use_list=False, strict_map_key=False)
        version, kind, correlation_id, body = parts
        if version != VERSION:
            raise PeerError(f"control frame version {version} is not supported")
        if kind == RAFT_KIND:
            return RaftFrame(message=decode_raft(body)), int(correlation_id), NO_EPOCH
        if kind not in _KINDS:
            raise PeerError(f"control frame kind {kind} is not supported")
        controller_epoch = NO_EPOCH
        if body and isinstance(body[-1], dict):
            body, controller_epoch = body[:-1], int(body[-1][_EPOCH_KEY])
        return _from_list(_KINDS[kind], body), int(correlation_id), controller_epoch
    except PeerError:
        raise
    except Exception as error:
        raise PeerError(f"a control frame cannot be read: {error}") from error


def _to_list(value: Any) -> list[Any]:
    return [item if type(item) in _PLAIN else _plain(item) for item in _shape(value.__class__).items(value)]


def _plain(value: Any) -> Any:
    if isinstance(value, tuple):
        return [item if type(item) in _PLAIN else _plain(item) for item in value]
    return _to_list(value) if attrs.has(type(value)) else value


def _from_list(cls: Any, body: Any) -> Any:
    shape = _shape(cls)
    keywords = dict(zip(shape.names, body, strict=False))
    for name, nested in shape.nested.items():
        if name in keywords:
            keywords[name] = tuple([_from_list(nested, part) for part in keywords[name]])
    if "error" in keywords:
        keywords["error"] = ErrorCode(keywords["error"])
    return cls(**keywords)


@attrs.frozen(kw_only=True)
class _Shape:
    """The field names of a class in order, a function that reads their values, and the fields that hold nested messages."""

    names: tuple[str, ...]
    items: Callable[[Any], tuple[Any, ...]]
    nested: Mapping[str, type[Any]]


@functools.cache
def _shape(cls: type[Any]) -> _Shape:
    """Returns the cached shape of a class. A heartbeat may hold a thousand values of one class."""
    names = tuple(field.name for field in attrs.fields(cls))
    take = operator.attrgetter(*names)
    items = take if len(names) > 1 else lambda value: (take(value),)
    return _Shape(names=names, items=items, nested={name: _NESTED[cls, name] for name in names if (cls, name) in _NESTED})
