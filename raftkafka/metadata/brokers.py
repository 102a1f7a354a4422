"""The brokers in the metadata image: their registrations, endpoints and fencing state.

Invariant: a broker's `broker_epoch` never decreases. A restart gives it a new epoch, but fencing and unfencing do not.

Sources: KIP-631 (broker registration and fencing), KIP-841 (fenced replicas), KIP-966 (unclean restarts).
"""

from __future__ import annotations

from collections.abc import Mapping

import attrs

from raftkafka.base.ids import NO_DIRECTORY_ID, DirectoryId, NodeId
from raftkafka.metadata.control_messages import ListenerEndpoint
from raftkafka.metadata.records import (
    BrokerDirectoriesRecord,
    BrokerRegistrationChangeRecord,
    RegisterBrokerRecord,
    UnregisterBrokerRecord,
)

Endpoint = ListenerEndpoint


@attrs.frozen(kw_only=True)
class BrokerRegistration:
    """One registered broker. Only an unfenced broker that is not shutting down may lead or join an ISR (`is_active`)."""

    node_id: NodeId
    broker_epoch: int
    incarnation_id: bytes
    endpoints: tuple[Endpoint, ...]
    rack: str | None = None
    fenced: bool = True
    in_controlled_shutdown: bool = False
    directories: tuple[DirectoryId, ...] = ()
    """The broker's online log directories."""
    cordoned: tuple[DirectoryId, ...] = ()
    """The online directories that accept no new replicas."""

    @property
    def is_active(self) -> bool:
        """Whether the broker may lead partitions and be in an ISR."""
        return not (self.fenced or self.in_controlled_shutdown)

    @property
    def takes_replicas(self) -> bool:
        """Whether new replicas may be placed on this broker. They may not if all of its directories are cordoned (KIP-1066)."""
        return not self.cordoned or any(directory not in self.cordoned for directory in self.directories)

    def has_online(self, directory: DirectoryId) -> bool:
        """Returns whether this directory is online. A replica without an assigned directory is assumed to be online."""
        return directory == NO_DIRECTORY_ID or not self.directories or directory in self.directories

    def endpoint(self, listener: str) -> Endpoint | None:
        """Returns the advertised endpoint of this listener, or None if the broker has no such listener."""
        for endpoint in self.endpoints:
            if endpoint.name == listener:
                return endpoint
        return None


class BrokersReplay:
    """Replays broker records. The first record copies the base mapping, which stays unchanged."""

    __slots__ = ("_base", "_brokers", "changed")

    def __init__(self, brokers: Mapping[NodeId, BrokerRegistration]) -> None:
        self._base = brokers
        self._brokers: dict[NodeId, BrokerRegistration] | None = None
        self.changed: dict[NodeId, None] = {}

    def _touch(self, node_id: NodeId) -> dict[NodeId, BrokerRegistration]:
        if self._brokers is None:
            self._brokers = dict(self._base)
        self.changed[node_id] = None
        return self._brokers

    def register(self, record: RegisterBrokerRecord, offset: int) -> None:
        """Applies a registration. If the record has no broker epoch, its offset becomes the epoch, as in KRaft."""
        self._touch(record.node_id)[record.node_id] = BrokerRegistration(
            node_id=record.node_id,
            broker_epoch=offset if record.broker_epoch < 0 else record.broker_epoch,
            incarnation_id=record.incarnation_id,
            endpoints=tuple(ListenerEndpoint(name=n, host=h, port=p, security_protocol=s) for n, h, p, s in record.endpoints),
            rack=record.rack,
            fenced=record.fenced,
            in_controlled_shutdown=record.in_controlled_shutdown,
            directories=record.directories,
        )

    def unregister(self, record: UnregisterBrokerRecord) -> None:
        del self._touch(record.node_id)[record.node_id]

    def change(self, record: BrokerRegistrationChangeRecord) -> None:
        brokers = self._touch(record.node_id)
        old = brokers[record.node_id]
        brokers[record.node_id] = attrs.evolve(
            old,
            fenced=old.fenced if record.fenced is None else record.fenced,
            in_controlled_shutdown=old.in_controlled_shutdown or record.in_controlled_shutdown,
        )

    def change_directories(self, record: BrokerDirectoriesRecord) -> None:
        brokers = self._touch(record.node_id)
        brokers[record.node_id] = attrs.evolve(brokers[record.node_id], directories=record.directories, cordoned=record.cordoned)

    def finish(self) -> Mapping[NodeId, BrokerRegistration]:
        if self._brokers is None:
            return self._base
        return {node_id: self._brokers[node_id] for node_id in sorted(self._brokers)}
