"""ShareFetch requests in progress, and the index of those that are parked until records arrive.

Invariant: a session's partitions do not change while its fetch is parked, because the member's next request completes that fetch first.
Parked fetches can therefore be indexed by partition.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import TypeVar

import attrs

from raftkafka.base.errors import ApiError
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.coordinator.share_states import ShareKey
from raftkafka.protocol.messages import share_fetch
from raftkafka.share.sessions import FINAL_EPOCH, ShareSession

K = TypeVar("K")

ResponseCapacity = Callable[[], int]
"""Returns how many bytes of records a response may hold now."""
AuthorizeTopic = Callable[[TopicId], None]
"""Raises `ApiError` if the client is not currently authorized to read the topic."""


@attrs.define(eq=False)
class ShareFetch:
    """A ShareFetch request that has no response yet. `is_done_waiting` is true once it has stopped waiting for records."""

    session: ShareSession
    request: share_fetch.ShareFetchRequest
    done: Callable[[share_fetch.ShareFetchResponse], None]
    room: ResponseCapacity
    authorize: AuthorizeTopic
    deadline_ms: int
    results: dict[PartitionKey, share_fetch.PartitionData] = attrs.field(factory=dict)
    pending_acknowledgements: int = 0
    """The number of partitions whose acknowledgements are still being processed."""
    is_done_waiting: bool = False
    has_responded: bool = False

    @property
    def wants_records(self) -> bool:
        """False for a request that only acknowledges records, renews locks, changes the session or closes it."""
        request = self.request
        return request.share_session_epoch != FINAL_EPOCH and request.max_records > 0 and request.max_bytes > 0

    def add_unreported_partitions(self) -> None:
        """Adds an empty result for each partition that is new in the session or had an error in the previous response."""
        if self.wants_records:
            for key in self.session.unreported:
                self.result(key)
            partitions = self.session.partitions
            self.session.unreported = {key: None for key, result in self.results.items() if result.error_code and key in partitions}

    def result(self, key: PartitionKey) -> share_fetch.PartitionData:
        """Returns the result for a partition, and creates it if necessary."""
        if key not in self.results:
            self.results[key] = share_fetch.PartitionData(partition_index=key.partition, records=b"")
        return self.results[key]

    def reject(self, key: PartitionKey, error: ApiError) -> None:
        result = self.result(key)
        result.error_code, result.error_message = error.code, error.message or None


class ParkedFetches:
    """The fetches that are waiting for records, in order of arrival."""

    def __init__(self) -> None:
        self._by_member: dict[tuple[str, str], dict[ShareFetch, None]] = {}
        self._by_partition: dict[ShareKey, dict[ShareFetch, None]] = {}

    def __contains__(self, fetch: ShareFetch) -> bool:
        return fetch in self._by_member.get((fetch.session.group_id, fetch.session.member_id), ())

    def __iter__(self) -> Iterator[ShareFetch]:
        for fetches in self._by_member.values():
            yield from fetches

    def add(self, fetch: ShareFetch) -> None:
        """Parks a fetch on all partitions of its session."""
        session = fetch.session
        self._by_member.setdefault((session.group_id, session.member_id), {})[fetch] = None
        for partition in session.partitions:
            self._by_partition.setdefault(ShareKey(session.group_id, partition), {})[fetch] = None

    def remove(self, fetch: ShareFetch) -> None:
        """Removes the fetch if it is parked."""
        if fetch not in self:
            return
        session = fetch.session
        _remove(self._by_member, (session.group_id, session.member_id), fetch)
        for partition in session.partitions:
            _remove(self._by_partition, ShareKey(session.group_id, partition), fetch)

    def of_member(self, group_id: str, member_id: str) -> list[ShareFetch]:
        """Returns the parked fetches of one member."""
        return list(self._by_member.get((group_id, member_id), ()))

    def of_partition(self, key: ShareKey) -> Mapping[ShareFetch, None]:
        """Returns the fetches that are waiting for records from this share-partition."""
        return self._by_partition.get(key, {})


def _remove(found: dict[K, dict[ShareFetch, None]], key: K, fetch: ShareFetch) -> None:
    fetches = found.get(key, {})
    fetches.pop(fetch, None)
    if not fetches:
        found.pop(key, None)
