"""Share sessions: the partitions that a member fetches from this broker, remembered between its requests.

Invariants
- A member has one session per broker. Epoch 0 opens it, and each request increments the epoch, which wraps around to 1. A request with a
  wrong epoch is rejected, and the member opens a new session.
- A session ends when the member closes it, or when the connection of its last request closes.

Source: KIP-932; Apache Kafka's ShareSessionCache.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import PartitionKey

INITIAL_EPOCH, FINAL_EPOCH = 0, -1
LAST_EPOCH = 2**31 - 1


@attrs.define(eq=False)
class ShareSession:
    """One member's share session. `partitions` is in round-robin order, with the next partition to serve first."""

    group_id: str
    member_id: str
    connection: object
    epoch: int = INITIAL_EPOCH
    partitions: dict[PartitionKey, None] = attrs.field(factory=dict)
    given: set[PartitionKey] = attrs.field(factory=set)
    """The partitions from which the member has ever acquired records."""
    unreported: dict[PartitionKey, None] = attrs.field(factory=dict)
    """The partitions that the next response lists even if they have no records."""

    def update(self, added: Iterable[PartitionKey], forgotten: Iterable[PartitionKey]) -> None:
        """Adds partitions to the session, and removes others."""
        for key in added:
            if key not in self.partitions:
                self.partitions[key] = self.unreported[key] = None
        for key in forgotten:
            self.partitions.pop(key, None)
            self.unreported.pop(key, None)

    def served(self, key: PartitionKey) -> None:
        """Notes that the member acquired records from the partition, and moves it to the end of the round-robin order."""
        self.given.add(key)
        if key in self.partitions:
            del self.partitions[key]
            self.partitions[key] = None


class ShareSessions:
    """The share sessions on this broker. `limit` returns their maximum number."""

    def __init__(self, limit: Callable[[], int]) -> None:
        self._limit = limit
        self._sessions: dict[tuple[str, str], ShareSession] = {}
        self._sizes: Counter[str] = Counter()
        """The number of sessions of each group."""

    def __len__(self) -> int:
        return len(self._sessions)

    def enter(self, group_id: str, member_id: str, epoch: int, connection: object) -> ShareSession:
        """Opens or continues a session and binds it to this connection. Raises `ApiError` for an unknown session or a wrong epoch."""
        key = (group_id, member_id)
        if epoch == INITIAL_EPOCH:
            if key not in self._sessions and len(self._sessions) >= self._limit():
                raise ApiError(
                    ErrorCode.SHARE_SESSION_LIMIT_REACHED, f"This broker has reached its limit of {self._limit()} share sessions."
                )
            before = self._sessions.get(key)
            session = self._sessions[key] = ShareSession(group_id, member_id, connection, given=before.given if before else set())
            if before is None:
                self._sizes[group_id] += 1
        elif key not in self._sessions:
            raise ApiError(
                ErrorCode.SHARE_SESSION_NOT_FOUND, f"Member {member_id} of {group_id} has no share session. Open one with epoch 0."
            )
        else:
            session = self._sessions[key]
            if epoch not in (session.epoch, FINAL_EPOCH):
                raise ApiError(ErrorCode.INVALID_SHARE_SESSION_EPOCH, f"Expected share session epoch {session.epoch}, but got {epoch}.")
        session.connection = connection
        session.epoch = session.epoch + 1 if session.epoch < LAST_EPOCH else 1
        return session

    def end(self, session: ShareSession) -> None:
        """Removes a session, unless the member has already replaced it with a new one."""
        key = (session.group_id, session.member_id)
        if self._sessions.get(key) is session:
            del self._sessions[key]
            self._sizes[session.group_id] -= 1
            if not self._sizes[session.group_id]:
                del self._sizes[session.group_id]

    @property
    def partition_count(self) -> int:
        """The total number of partitions in all sessions."""
        return sum(len(session.partitions) for session in self._sessions.values())

    def of_connection(self, connection: object) -> list[ShareSession]:
        """Returns the sessions that are bound to this connection."""
        return [session for session in self._sessions.values() if session.connection is connection]

    def has_group(self, group_id: str) -> bool:
        """Returns whether any member of the group has a session on this broker."""
        return group_id in self._sizes
