"""What a consumer group consists of, as its records say it.

An *epoch* counts versions: of a group (who is in it, and wants what), of its target, of a member. A partition in a member's hands has the
epoch of the member at which it got it.

Sources: KIP-848; KIP-1251 (the epoch of each partition).
"""

from __future__ import annotations

import enum
from collections.abc import Mapping

import attrs

from raftkafka.base.ids import PartitionKey

Partitions = frozenset[PartitionKey]
NO_PARTITIONS: Partitions = frozenset()

LEAVE_EPOCH = -1
"""What a member says that leaves for good."""
AWAY_EPOCH = -2
"""What a static member says that will be back, and the epoch that it has meanwhile."""
JOIN_EPOCH = 0
INITIAL_GROUP_EPOCH = 1
"""The epoch of a new group and of its empty target assignment, as in Apache Kafka. The first member raises it to 2."""


class MemberState(enum.IntEnum):
    """How far a member is on its way to the target."""

    STABLE = 0
    UNREVOKED_PARTITIONS = 1
    """It has yet to say that it has given back what it must."""
    UNRELEASED_PARTITIONS = 2
    """It waits for what others have yet to give back."""


@attrs.frozen(kw_only=True)
class ClassicProtocols:
    """What a member said in JoinGroup that speaks the classic protocol: its metadata by protocol, in its order of preference."""

    session_timeout_ms: int
    protocols: tuple[tuple[str, bytes], ...]


@attrs.frozen(kw_only=True)
class Member:
    """Who a member is and what it wants. `regex` is empty when it has none; `classic` is None for one of the new protocol."""

    instance_id: str | None = None
    rack_id: str | None = None
    client_id: str = ""
    client_host: str = ""
    topics: tuple[str, ...] = ()
    """In the order of their names, once each."""
    regex: str = ""
    rebalance_timeout_ms: int = -1
    assignor: str | None = None
    classic: ClassicProtocols | None = None


@attrs.frozen(kw_only=True)
class Holding:
    """What a member has. Both maps give the epoch at which it got the partition."""

    epoch: int = JOIN_EPOCH
    previous_epoch: int = JOIN_EPOCH
    state: MemberState = MemberState.STABLE
    assigned: Mapping[PartitionKey, int] = attrs.field(factory=dict)
    revoked: Mapping[PartitionKey, int] = attrs.field(factory=dict)
    """What it was told to give back: its own until it says that it has."""

    def is_at(self, target_epoch: int) -> bool:
        """Whether it has all that the target of this epoch gives it, and nothing else."""
        return self.state is MemberState.STABLE and self.epoch == target_epoch


@attrs.frozen(kw_only=True)
class ResolvedRegex:
    """The topics that a regular expression stands for, as of a version of the metadata."""

    topics: tuple[str, ...]
    version: int = 0
    resolved_ms: int = 0
