"""The metadata image: an immutable view of the cluster metadata at one offset of the metadata log.

`apply` replays records and returns a new image, together with a `MetadataDelta` that lists the changes. Brokers, topics, configs and the
other parts of the image each have their own module.

Every node holds the *committed* image. The active controller also keeps a *pending* image with its uncommitted decisions, and discards it
when it loses leadership.

Invariants
- An image and its contents are never modified. A new image shares all unchanged parts with the previous one.
- The same records produce an equal image however they are batched (D15), and a snapshot recreates an equal image.
- Replay does not validate. An inconsistent record is a bug, and fails an assertion or a lookup.

Sources: KIP-500, KIP-631 (records and image), KIP-868 (atomic decisions).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple, assert_never

import attrs
import msgpack

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import DecodeError
from raftkafka.base.formats import require_known_format
from raftkafka.base.ids import NodeId, PartitionKey, TopicId
from raftkafka.metadata.acls import AclsImage
from raftkafka.metadata.brokers import BrokerRegistration, BrokersReplay
from raftkafka.metadata.client_quotas import ClientQuotasImage
from raftkafka.metadata.configs import ConfigResource, ConfigsImage, NamedValuesReplay, ResourceType
from raftkafka.metadata.damage_marks import DAMAGE_RESOURCE_TYPE
from raftkafka.metadata.records import (
    AclRecord,
    BrokerDirectoriesRecord,
    BrokerRegistrationChangeRecord,
    ClientQuotaRecord,
    ConfigRecord,
    FeatureLevelRecord,
    NoOpRecord,
    PartitionChangeRecord,
    PartitionRecord,
    ProducerIdsRecord,
    Record,
    RegisterBrokerRecord,
    RemoveTopicRecord,
    ScramRecord,
    TopicRecord,
    UnregisterBrokerRecord,
    join_records,
    read_batch,
)
from raftkafka.metadata.scram import ScramImage, ScramReplay, decoy_key_records
from raftkafka.metadata.topics import PartitionRegistration, TopicImage, TopicsImage, TopicsReplay

__all__ = [
    "BrokerRegistration",
    "ImageEntry",
    "ImageReplay",
    "MetadataDelta",
    "MetadataImage",
    "PartitionRegistration",
    "TopicImage",
    "TopicsImage",
    "join_snapshot",
    "open_snapshot",
    "read_snapshot",
    "records_of",
]

_SNAPSHOT_VERSION = 0


class ImageEntry(NamedTuple):
    """One committed entry of the metadata log: its offset, its Raft epoch, and its records (none for a leader-change entry)."""

    offset: int
    epoch: int
    records: Sequence[Record]


@attrs.frozen(kw_only=True)
class MetadataDelta:
    """The differences between an image and the next one. Dictionaries with None values are used as ordered sets."""

    changed_partitions: Mapping[PartitionKey, None]
    """The partitions that were created or changed and still exist."""
    removed_topics: Mapping[TopicId, TopicImage]
    """The deleted topics, as they were in the previous image."""
    changed_brokers: Mapping[NodeId, None]
    """The brokers whose registration was added, removed or changed."""
    changed_configs: Mapping[ConfigResource, None]
    quotas_changed: bool = False


@attrs.frozen(kw_only=True)
class MetadataImage:
    """The cluster metadata up to and including the entry at `offset`, whose Raft epoch is `epoch`. An empty image has offset -1."""

    cluster_id: str
    offset: int = -1
    epoch: int = 0
    brokers: Mapping[NodeId, BrokerRegistration] = attrs.field(factory=dict)
    topics: TopicsImage = attrs.field(factory=TopicsImage)
    configs: ConfigsImage = attrs.field(factory=ConfigsImage)
    features: Mapping[str, int] = attrs.field(factory=dict)
    next_producer_id: int = 0
    quotas: ClientQuotasImage = attrs.field(factory=ClientQuotasImage)
    acls: AclsImage = attrs.field(factory=AclsImage)
    scram: ScramImage = attrs.field(factory=ScramImage)

    def partition(self, key: PartitionKey) -> PartitionRegistration | None:
        return self.topics.partition(key)

    def apply(self, records: Sequence[Record], offset: int, epoch: int) -> tuple[MetadataImage, MetadataDelta]:
        """Returns the image after one entry, and the delta."""
        return self.apply_entries([ImageEntry(offset, epoch, records)])

    def apply_entries(self, entries: Sequence[ImageEntry]) -> tuple[MetadataImage, MetadataDelta]:
        """Returns the image after several consecutive entries, and the delta. Each affected part is copied only once."""
        replay = ImageReplay(self)
        for entry in entries:
            for record in entry.records:
                replay.record(record, entry.offset)
        last = entries[-1] if entries else ImageEntry(self.offset, self.epoch, ())
        return replay.finish(offset=last.offset, epoch=last.epoch)


class ImageReplay:
    """Builds a new image from a base image. Call `record` for each record and then `finish`."""

    __slots__ = ("_acls", "_base", "_brokers", "_configs", "_features", "_next_producer_id", "_quotas", "_scram", "_topics")

    def __init__(self, base: MetadataImage) -> None:
        self._base = base
        self._brokers = BrokersReplay(base.brokers)
        self._topics = TopicsReplay(base.topics)
        self._configs = NamedValuesReplay(base.configs.by_resource)
        self._features: dict[str, int] | None = None
        self._next_producer_id = base.next_producer_id
        self._quotas = NamedValuesReplay(base.quotas.by_entity)
        self._acls = base.acls
        self._scram = ScramReplay(base.scram)

    def record(self, record: Record, offset: int) -> None:
        """Applies a record of the entry at `offset`."""
        match record:
            case PartitionChangeRecord():
                self._topics.change_partition(record)
            case PartitionRecord():
                self._topics.add_partition(record)
            case TopicRecord():
                self._topics.add_topic(record)
            case RemoveTopicRecord():
                name = self._topics.remove_topic(record)
                self._configs.remove_resource((int(ResourceType.TOPIC), name))
            case RegisterBrokerRecord():
                self._brokers.register(record, offset)
            case UnregisterBrokerRecord():
                self._brokers.unregister(record)
            case BrokerRegistrationChangeRecord():
                self._brokers.change(record)
            case BrokerDirectoriesRecord():
                self._brokers.change_directories(record)
            case ConfigRecord() if record.resource_type == DAMAGE_RESOURCE_TYPE:
                self._topics.set_mark(record)
            case ConfigRecord():
                self._configs.set((record.resource_type, record.resource_name), record.name, record.value)
            case FeatureLevelRecord():
                self._set_feature(record)
            case ProducerIdsRecord():
                self._next_producer_id = record.next_producer_id
            case ClientQuotaRecord():
                self._quotas.set(record.entity, record.key, record.value)
            case AclRecord():
                self._acls = self._acls.changed_by(record)
            case ScramRecord():
                self._scram.set(record)
            case NoOpRecord():
                pass
            case _:
                assert_never(record)

    def _set_feature(self, record: FeatureLevelRecord) -> None:
        if self._features is None:
            self._features = dict(self._base.features)
        if record.level == 0:
            self._features.pop(record.name, None)
        else:
            self._features[record.name] = record.level

    def finish(self, *, offset: int, epoch: int) -> tuple[MetadataImage, MetadataDelta]:
        """Returns the new image at this offset and Raft epoch, and its delta from the base image."""
        base = self._base
        image = MetadataImage(
            cluster_id=base.cluster_id,
            offset=offset,
            epoch=epoch,
            brokers=self._brokers.finish(),
            topics=self._topics.finish(),
            configs=ConfigsImage(by_resource=self._configs.finish()) if self._configs.touched else base.configs,
            features=base.features if self._features is None else self._features,
            next_producer_id=self._next_producer_id,
            quotas=ClientQuotasImage(by_entity=self._quotas.finish()) if self._quotas.touched else base.quotas,
            acls=self._acls,
            scram=self._scram.finish(),
        )
        delta = MetadataDelta(
            changed_partitions=self._topics.changed_partitions,
            removed_topics={topic_id: base.topics.by_id[topic_id] for topic_id in self._topics.removed},
            changed_brokers=self._brokers.changed,
            changed_configs=dict.fromkeys(self._configs.touched),
            quotas_changed=image.quotas is not base.quotas,
        )
        return image, delta


def join_snapshot(image: MetadataImage, encoded: Sequence[bytes]) -> bytes:
    """Builds a snapshot: a format version, the offset and epoch, the cluster id, and the encoded records that recreate the image."""
    data: bytes = msgpack.packb([_SNAPSHOT_VERSION, image.offset, image.epoch, image.cluster_id, join_records(encoded)])
    return data


class SnapshotContent(NamedTuple):
    """The contents of a snapshot: the image's offset and epoch, the cluster id, and the records that recreate the image."""

    offset: int
    epoch: int
    cluster_id: str
    records: list[Record]


def read_snapshot(data: Buffer) -> SnapshotContent:
    """Returns the contents of a snapshot without replaying them. Raises `DecodeError` or `NewerFormat`."""
    empty, records = open_snapshot(data)
    return SnapshotContent(empty.offset, empty.epoch, empty.cluster_id, list(records))


def open_snapshot(data: Buffer) -> tuple[MetadataImage, Iterator[Record]]:
    """Returns an empty image at the snapshot's offset, and an iterator over the records to replay into it.

    Raises `DecodeError` if the data is not a snapshot, and `NewerFormat` if a newer release wrote it.
    """
    try:
        version, offset, epoch, cluster_id, records = msgpack.unpackb(data, use_list=False)
        require_known_format("the metadata snapshot", version, newest=_SNAPSHOT_VERSION)
    except (ValueError, TypeError, msgpack.exceptions.UnpackException) as error:
        raise DecodeError(f"not a metadata snapshot: {error}") from None
    return MetadataImage(cluster_id=cluster_id, offset=offset, epoch=epoch), read_batch(records)


def records_of(image: MetadataImage) -> Iterator[Record]:
    """Yields the records that recreate the image."""
    for name in sorted(image.features):
        yield FeatureLevelRecord(name=name, level=image.features[name])
    for broker in image.brokers.values():
        yield RegisterBrokerRecord(
            node_id=broker.node_id,
            broker_epoch=broker.broker_epoch,
            incarnation_id=broker.incarnation_id,
            endpoints=tuple((e.name, e.host, e.port, e.security_protocol) for e in broker.endpoints),
            rack=broker.rack,
            fenced=broker.fenced,
            in_controlled_shutdown=broker.in_controlled_shutdown,
            directories=broker.directories,
        )
        if broker.cordoned:
            yield BrokerDirectoriesRecord(
                node_id=broker.node_id, broker_epoch=broker.broker_epoch, directories=broker.directories, cordoned=broker.cordoned
            )
    for topic in image.topics.by_id.values():
        yield TopicRecord(name=topic.name, topic_id=topic.topic_id)
        for index, partition in topic.partitions.items():
            key = PartitionKey(topic.topic_id, index)
            yield partition.to_record(key)
            yield from partition.mark_records(key)
    for (resource_type, resource_name), configs in image.configs.by_resource.items():
        for name, value in configs.items():
            yield ConfigRecord(resource_type=resource_type, resource_name=resource_name, name=name, value=value)
    for entity, quotas in image.quotas.by_entity.items():
        for name, quota in quotas.items():
            yield ClientQuotaRecord(entity=entity, key=name, value=quota)
    for acl in image.acls.rules:
        yield AclRecord(acl=acl)
    for user, secrets in image.scram.users.items():
        yield ScramRecord(mechanism=user.mechanism, name=user.name, secrets=(*secrets,))
    if image.scram.decoy_key:
        yield from decoy_key_records(image.scram.decoy_key)
    if image.next_producer_id:
        yield ProducerIdsRecord(node_id=NodeId(-1), broker_epoch=-1, next_producer_id=image.next_producer_id)
