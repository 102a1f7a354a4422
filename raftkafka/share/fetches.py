"""ShareFetch requests until they are answered, and those that wait for records.

Invariant: what a member reads does not change while it waits, since its next request ends the wait: so each is found by its partitions.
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

Room = Callable[[], int]
"""How many bytes of records an answer may hold now."""
RequireRight = Callable[[TopicId], None]
"""Raises `ApiError` when whoever asks may not read the topic now."""


@attrs.define(eq=False)
class ShareFetch:
    """A ShareFetch until it is answered. `is_over`: it waits for no more records."""

    session: ShareSession
    request: share_fetch.ShareFetchRequest
    done: Callable[[share_fetch.ShareFetchResponse], None]
    room: Room
    require_right: RequireRight
    deadline_ms: int
    results: dict[PartitionKey, share_fetch.PartitionData] = attrs.field(factory=dict)
    unheard: int = 0
    """Of how many partitions it is not known yet whether the member was heard."""
    is_over: bool = False
    is_answered: bool = False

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
        """What is answered of a partition."""
        if key not in self.results:
            self.results[key] = share_fetch.PartitionData(partition_index=key.partition, records=b"")
        return self.results[key]

    def refuse(self, key: PartitionKey, error: ApiError) -> None:
        result = self.result(key)
        result.error_code, result.error_message = error.code, error.message or None


class ParkedFetches:
    """Those that wait, in the order in which they came."""

    def __init__(self) -> None:
        self._by_member: dict[tuple[str, str], dict[ShareFetch, None]] = {}
        self._by_partition: dict[ShareKey, dict[ShareFetch, None]] = {}

    def __contains__(self, fetch: ShareFetch) -> bool:
        return fetch in self._by_member.get((fetch.session.group_id, fetch.session.member_id), ())

    def __iter__(self) -> Iterator[ShareFetch]:
        for fetches in self._by_member.values():
            yield from fetches

    def add(self, fetch: ShareFetch) -> None:
        """It waits for records of all partitions of its session."""
        session = fetch.session
        self._by_member.setdefault((session.group_id, session.member_id), {})[fetch] = None
        for partition in session.partitions:
            self._by_partition.setdefault(ShareKey(session.group_id, partition), {})[fetch] = None

    def remove(self, fetch: ShareFetch) -> None:
        """It waits no more, if it did."""
        if fetch not in self:
            return
        session = fetch.session
        _remove(self._by_member, (session.group_id, session.member_id), fetch)
        for partition in session.partitions:
            _remove(self._by_partition, ShareKey(session.group_id, partition), fetch)

    def of_member(self, group_id: str, member_id: str) -> list[ShareFetch]:
        """Those of one member."""
        return list(self._by_member.get((group_id, member_id), ()))

    def of_partition(self, key: ShareKey) -> Mapping[ShareFetch, None]:
        """Those that may get records from there."""
        return self._by_partition.get(key, {})


def _remove(found: dict[K, dict[ShareFetch, None]], key: K, fetch: ShareFetch) -> None:
    fetches = found.get(key, {})
    fetches.pop(fetch, None)
    if not fetches:
        found.pop(key, None)
