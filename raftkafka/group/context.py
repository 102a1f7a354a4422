"""The information that a group operation needs in addition to its request: the client, and the topic metadata."""

from __future__ import annotations

from collections.abc import Collection
from typing import Protocol

from raftkafka.base.ids import TopicId
from raftkafka.coordinator.timers import Instant


class RequestContext(Protocol):
    """The sender, the API version and the time of a request."""

    @property
    def client_id(self) -> str | None: ...

    @property
    def client_host(self) -> str:
        """The client's address in Kafka's format, such as `/127.0.0.1`."""

    @property
    def api_version(self) -> int: ...

    @property
    def instant(self) -> Instant: ...


class TopicResolver(Protocol):
    """This node's current view of the topics in the cluster."""

    def name_of(self, topic_id: TopicId) -> str | None: ...

    def id_of(self, name: str) -> TopicId | None: ...

    def partition_count(self, name: str) -> int:
        """Returns the number of partitions, or 0 if the topic does not exist."""

    def names(self) -> Collection[str]:
        """Returns all topic names. It returns the same object until a topic is created or deleted."""

    def version(self) -> object:
        """Returns an object that stays the same until any topic changes."""
