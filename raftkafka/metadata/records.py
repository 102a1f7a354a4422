"""The record types of the metadata log, which are named as in KRaft, and their encoding.

A record is the msgpack list `[type, version, field, ...]`, with the fields in declaration order. One entry of the Raft log holds one
controller *decision*: a msgpack list of records that take effect atomically (`encode_batch`, `decode_batch`).

Invariants
- Type numbers and field order never change. A new field goes at the end, with a default and a new version.
- A record with a newer version or an unknown type raises `DecodeError`, because a node must not run with incomplete metadata.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from operator import attrgetter
from typing import Any, NamedTuple

import attrs
import msgpack

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import DecodeError
from raftkafka.base.ids import NO_NODE, DirectoryId, NodeId, TopicId

NO_LEADER_CHANGE = NodeId(-2)
"""As `PartitionChangeRecord.leader`, keeps the leader and its epoch. Any other value, even the current leader, bumps the leader epoch."""

NO_STATE_CHANGE = -1
"""As `PartitionChangeRecord.leader_recovery_state`, keeps the current state."""

NodeIds = tuple[NodeId, ...]

QuotaEntity = tuple[tuple[str, str | None], ...]
"""The (type, name) pairs that identify the clients to which a quota applies. See `metadata.client_quotas`."""


@attrs.frozen(kw_only=True)
class RegisterBrokerRecord:
    """A broker's registration. `broker_epoch` -1 means "the offset of this record"; endpoints are (name, host, port, protocol)."""

    node_id: NodeId
    broker_epoch: int = -1
    incarnation_id: bytes
    endpoints: tuple[tuple[str, str, int, str], ...]
    rack: str | None = None
    fenced: bool = True
    in_controlled_shutdown: bool = False
    directories: tuple[DirectoryId, ...] = ()


@attrs.frozen(kw_only=True)
class UnregisterBrokerRecord:
    node_id: NodeId
    broker_epoch: int


@attrs.frozen(kw_only=True)
class BrokerRegistrationChangeRecord:
    """Fences or unfences a broker, unless `fenced` is None. Once `in_controlled_shutdown` is set, only a new registration clears it."""

    node_id: NodeId
    broker_epoch: int
    fenced: bool | None = None
    in_controlled_shutdown: bool = False


@attrs.frozen(kw_only=True)
class BrokerDirectoriesRecord:
    """A broker's online log directories, and the cordoned ones among them, which accept no new replicas (KIP-858, KIP-1066)."""

    node_id: NodeId
    broker_epoch: int
    directories: tuple[DirectoryId, ...]
    cordoned: tuple[DirectoryId, ...] = ()


@attrs.frozen(kw_only=True)
class TopicRecord:
    name: str
    topic_id: TopicId


@attrs.frozen(kw_only=True)
class RemoveTopicRecord:
    """Removes a topic with its partitions and its configs."""

    topic_id: TopicId


@attrs.frozen(kw_only=True)
class PartitionRecord:
    """A new partition, or its whole state in a snapshot. Empty `directories` means that each broker chooses its own."""

    topic_id: TopicId
    partition: int
    replicas: NodeIds
    isr: NodeIds
    leader: NodeId = NO_NODE
    leader_epoch: int = 0
    partition_epoch: int = 0
    leader_recovery_state: int = 0
    removing_replicas: NodeIds = ()
    adding_replicas: NodeIds = ()
    elr: NodeIds = ()
    last_known_elr: NodeIds = ()
    directories: tuple[DirectoryId, ...] = ()


@attrs.frozen(kw_only=True)
class PartitionChangeRecord:
    """Changes a partition and bumps its partition epoch. None, `NO_LEADER_CHANGE` and `NO_STATE_CHANGE` leave a field unchanged."""

    topic_id: TopicId
    partition: int
    isr: NodeIds | None = None
    leader: NodeId = NO_LEADER_CHANGE
    elr: NodeIds | None = None
    last_known_elr: NodeIds | None = None
    leader_recovery_state: int = NO_STATE_CHANGE
    replicas: NodeIds | None = None
    removing_replicas: NodeIds | None = None
    adding_replicas: NodeIds | None = None
    directories: tuple[DirectoryId, ...] | None = None


@attrs.frozen(kw_only=True)
class ConfigRecord:
    """Sets a dynamic config of a resource, or removes it (`value` None). `resource_type` is Kafka's (2 topic, 4 broker ...)."""

    resource_type: int
    resource_name: str
    name: str
    value: str | None


@attrs.frozen(kw_only=True)
class FeatureLevelRecord:
    """Finalizes a feature at a level; level 0 removes it."""

    name: str
    level: int


@attrs.frozen(kw_only=True)
class ProducerIdsRecord:
    """Allocates a block of producer ids to a broker. The next block starts at `next_producer_id`."""

    node_id: NodeId
    broker_epoch: int
    next_producer_id: int


@attrs.frozen(kw_only=True)
class ClientQuotaRecord:
    """Sets a quota of an entity, or removes it (`value` None)."""

    entity: QuotaEntity
    key: str
    value: float | None


class Acl(NamedTuple):
    """One ACL. The numeric fields use Kafka's codes (`metadata.acls`)."""

    resource_type: int
    resource_name: str
    pattern: int
    principal: str
    host: str
    operation: int
    permission: int


def _acl(parts: tuple[int, str, int, str, str, int, int]) -> Acl:
    """Converts the decoded tuple of fields into an `Acl`."""
    return Acl(*parts)


@attrs.frozen(kw_only=True)
class AclRecord:
    """Adds an ACL, or removes it if `present` is false."""

    acl: Acl = attrs.field(converter=_acl)
    present: bool = True


@attrs.frozen(kw_only=True)
class ScramRecord:
    """Sets a user's SCRAM credential, or removes it if `secrets` is None. `secrets` is (salt, stored key, server key, iterations)."""

    mechanism: int
    name: str
    secrets: tuple[bytes, bytes, bytes, int] | None = attrs.field(repr=False)


@attrs.frozen(kw_only=True)
class NoOpRecord:
    """Changes nothing."""


Record = (
    RegisterBrokerRecord
    | UnregisterBrokerRecord
    | BrokerRegistrationChangeRecord
    | TopicRecord
    | RemoveTopicRecord
    | PartitionRecord
    | PartitionChangeRecord
    | ConfigRecord
    | FeatureLevelRecord
    | ProducerIdsRecord
    | NoOpRecord
    | BrokerDirectoriesRecord
    | ClientQuotaRecord
    | AclRecord
    | ScramRecord
)

_VERSION = 0
_TYPES: dict[int, type[Any]] = {
    1: RegisterBrokerRecord,
    2: UnregisterBrokerRecord,
    3: BrokerRegistrationChangeRecord,
    4: TopicRecord,
    5: RemoveTopicRecord,
    6: PartitionRecord,
    7: PartitionChangeRecord,
    8: ConfigRecord,
    9: FeatureLevelRecord,
    10: ProducerIdsRecord,
    11: NoOpRecord,
    13: BrokerDirectoriesRecord,
    12: ClientQuotaRecord,
    14: AclRecord,
    15: ScramRecord,
}
_NUMBERS = {cls: number for number, cls in _TYPES.items()}
_FIELDS = {cls: tuple(attribute.name for attribute in attrs.fields(cls)) for cls in _NUMBERS}
_VALUES: dict[type[Any], Callable[[Any], tuple[Any, ...]]] = {cls: attrgetter(*names) for cls, names in _FIELDS.items() if len(names) > 1}


def encode(record: Record) -> bytes:
    """Returns the encoding of one record."""
    data: bytes = msgpack.packb(_to_list(record))
    return data


def encode_batch(records: Sequence[Record]) -> bytes:
    """Encodes the records of one decision as one Raft entry."""
    return join_records([encode(record) for record in records])


def join_records(encoded: Sequence[bytes]) -> bytes:
    """Joins records that are already encoded into one entry."""
    head: bytes = msgpack.Packer().pack_array_header(len(encoded))
    return head + b"".join(encoded)


def decode_batch(data: Buffer) -> list[Record]:
    """Returns the records of one Raft entry, in order."""
    return list(read_batch(data))


def read_batch(data: Buffer) -> Iterator[Record]:
    """Like `decode_batch`, but yields the records one at a time, because a decision can have many thousands."""
    unpacker = msgpack.Unpacker(use_list=False, max_buffer_size=max(len(data), 1))
    unpacker.feed(data)
    try:
        for _ in range(unpacker.read_array_header()):
            yield _from_list(unpacker.unpack())
    except (ValueError, msgpack.exceptions.UnpackException) as error:
        raise DecodeError(f"a metadata entry is not a list of records: {error}") from None
    if unpacker.tell() != len(data):
        raise DecodeError(f"{len(data) - unpacker.tell()} unexpected bytes after the last metadata record of an entry")


def _to_list(record: Record) -> list[Any]:
    cls = type(record)
    values = _VALUES.get(cls)
    if values is not None:  # The fast path, for records with more than one field.
        return [_NUMBERS[cls], _VERSION, *values(record)]
    return [_NUMBERS[cls], _VERSION, *(getattr(record, name) for name in _FIELDS[cls])]


def _from_list(item: Any) -> Record:
    if not isinstance(item, tuple) or len(item) < 2:
        raise DecodeError("a metadata record is not a list that begins with its type and version")
    number, version = item[0], item[1]
    cls = _TYPES.get(number) if isinstance(number, int) else None
    if cls is None or version != _VERSION:
        raise DecodeError(f"a metadata record was written by a newer version of raftkafka (type {number!r}, version {version!r})")
    names = _FIELDS[cls]
    if len(item) - 2 != len(names):
        raise DecodeError(f"{cls.__name__} has {len(item) - 2} fields instead of {len(names)}")
    record: Record = cls(**dict(zip(names, item[2:], strict=True)))
    return record
