"""The voter set and its history in the log.

A node starts with the static voter set from its configuration. A `VOTERS` entry holds a complete new set, which takes effect as soon as the
entry is in the log, even before it is committed. If the entry is truncated, the previous set applies again (paper 6; thesis 4.1). A
snapshot includes the set that was in effect at its end offset.

A voter is identified by its node id and its directory id. A node that restarts with an empty disk has forgotten its votes, so it is not the
same voter (KIP-853). A voter without a directory id matches any directory. The static set has no directory ids, so it cannot detect a
replaced disk.

Formatting can write the cluster's first voter set, with directory ids, to `store.INITIAL_VOTERS_FILE`. That set replaces the static set
until the log defines another. The first leader copies it into the log for nodes that join later without the file.

Invariant: consecutive sets differ by at most one voter. Any majority of one set then overlaps any majority of the next, so two leaders
cannot be elected in the same epoch (thesis 4.1, figure 4.2).
"""

from __future__ import annotations

from collections.abc import Mapping

import attrs
import msgpack

from raftkafka.base.errors import DecodeError
from raftkafka.base.ids import NodeId

Endpoint = tuple[str, str, int]
"""A listener name, a host and a port."""


@attrs.frozen(kw_only=True)
class Voter:
    """A voter's directory id and endpoints. A `directory_id` of None matches any directory. Without endpoints, the
    configured ones apply.
    """

    directory_id: bytes | None = None
    endpoints: tuple[Endpoint, ...] = ()

    def matches_directory(self, directory_id: bytes | None) -> bool:
        """Returns whether `directory_id` matches this voter's. An unknown directory id (None) on either side matches."""
        return None in (self.directory_id, directory_id) or self.directory_id == directory_id


VoterSet = Mapping[NodeId, Voter]


def encode_voters(voters: VoterSet) -> bytes:
    """Returns the data of a `VOTERS` entry: msgpack `[[id, directory id, [[listener, host, port], ...]], ...]`, sorted by id."""
    encoded: bytes = msgpack.packb([[node_id, voters[node_id].directory_id, list(voters[node_id].endpoints)] for node_id in sorted(voters)])
    return encoded


def decode_voters(data: bytes) -> VoterSet:
    """Decodes the data of a `VOTERS` entry. Raises `DecodeError`."""
    try:
        return {
            NodeId(node_id): Voter(directory_id=directory_id, endpoints=tuple((name, host, port) for name, host, port in endpoints))
            for node_id, directory_id, endpoints in msgpack.unpackb(data)
        }
    except (ValueError, TypeError, msgpack.exceptions.ExtraData) as error:
        raise DecodeError(f"not a set of voters: {error}") from None


class VoterHistory:
    """The voter set at the log start offset, and every later change in the log."""

    def __init__(self, base: VoterSet, *, is_dynamic: bool = False) -> None:
        """`base` is the static voter set or, with `is_dynamic`, the set that the node was formatted with."""
        self._base = base
        self._base_is_dynamic = is_dynamic
        self._changes: list[tuple[int, VoterSet]] = []
        self.current = base
        """The voter set in effect, which is the last one in the log."""

    @property
    def before_last_change(self) -> VoterSet:
        """The voter set that was in effect before the last `VOTERS` entry in the log."""
        return self._changes[-2][1] if len(self._changes) > 1 else self._base

    @property
    def last_change(self) -> int:
        """The offset of the last `VOTERS` entry in the log, or -1 if there is none."""
        return self._changes[-1][0] if self._changes else -1

    def at(self, end_offset: int) -> VoterSet:
        """Returns the voter set that results from the entries below `end_offset`."""
        return next((voters for offset, voters in reversed(self._changes) if offset < end_offset), self._base)

    @property
    def is_dynamic(self) -> bool:
        """Whether the current voter set comes from formatting or from the log, as opposed to the static configuration."""
        return self._base_is_dynamic or bool(self._changes)

    def dynamic_at(self, end_offset: int) -> VoterSet | None:
        """Like `at`, but returns None if the static voter set applies at that offset."""
        is_dynamic = self._base_is_dynamic or any(offset < end_offset for offset, _ in self._changes)
        return self.at(end_offset) if is_dynamic else None

    def append(self, offset: int, voters: VoterSet) -> None:
        """Records the voter set of a newly appended entry."""
        self._changes.append((offset, voters))
        self.current = voters

    def truncate(self, end_offset: int) -> None:
        """Reverts the changes at and after `end_offset`."""
        while self._changes and self._changes[-1][0] >= end_offset:
            self._changes.pop()
        self.current = self.at(end_offset)

    def trim(self, start_offset: int) -> None:
        """Merges the changes below `start_offset`, which a snapshot now covers, into the base set."""
        self._base, self._base_is_dynamic = self.at(start_offset), self.dynamic_at(start_offset) is not None
        self._changes = [(offset, voters) for offset, voters in self._changes if offset >= start_offset]
