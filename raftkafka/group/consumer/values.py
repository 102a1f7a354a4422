"""The immutable values that make up a consumer group and are stored in its records.

An *epoch* is a version number. The group epoch versions the membership and the subscriptions. The target assignment and each member also
have an epoch. Each assigned partition carries the member epoch at which the member received it.

Sources: KIP-848; KIP-1251 (assignment epochs).
"""

from __future__ import annotations

import enum
from collections.abc import Mapping

import attrs

from raftkafka.base.ids import PartitionKey
from raftkafka.group.modern.values import JOIN_EPOCH

STATIC_LEAVE_EPOCH = -2
"""The member epoch that a static member sends to leave temporarily. It keeps this epoch until it returns."""


class MemberState(enum.IntEnum):
    """The progress of a member toward its target assignment."""

    STABLE = 0
    UNREVOKED_PARTITIONS = 1
    """The member has not yet confirmed that it revoked partitions."""
    UNRELEASED_PARTITIONS = 2
    """The member is waiting for other members to revoke partitions."""


@attrs.frozen(kw_only=True)
class ClassicProtocols:
    """The JoinGroup data of a classic member: its session timeout, and its metadata for each protocol in order of preference."""

    session_timeout_ms: int
    protocols: tuple[tuple[str, bytes], ...]


@attrs.frozen(kw_only=True)
class Member:
    """A member's metadata and subscription. `regex` is empty if it has none, and `classic` is None unless it uses the classic protocol."""

    instance_id: str | None = None
    rack_id: str | None = None
    client_id: str = ""
    client_host: str = ""
    topics: tuple[str, ...] = ()
    """The subscribed topic names, sorted and without duplicates."""
    regex: str = ""
    rebalance_timeout_ms: int = -1
    assignor: str | None = None
    classic: ClassicProtocols | None = None


@attrs.frozen(kw_only=True)
class CurrentAssignment:
    """The partitions that a member currently owns. Both maps give the epoch at which the member received each partition."""

    epoch: int = JOIN_EPOCH
    previous_epoch: int = JOIN_EPOCH
    state: MemberState = MemberState.STABLE
    assigned: Mapping[PartitionKey, int] = attrs.field(factory=dict)
    revoked: Mapping[PartitionKey, int] = attrs.field(factory=dict)
    """The partitions that the member must revoke. It owns them until it confirms the revocation."""

    def is_at(self, target_epoch: int) -> bool:
        """Returns whether the member owns exactly its target assignment of this epoch."""
        return self.state is MemberState.STABLE and self.epoch == target_epoch


@attrs.frozen(kw_only=True)
class ResolvedRegex:
    """The topics that a regular expression matched at one version of the metadata."""

    topics: tuple[str, ...]
    version: int = 0
    resolved_ms: int = 0
