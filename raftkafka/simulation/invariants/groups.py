"""Invariants of the group coordinator: C1 to C3 and T11 of docs/internals/invariants.md.

They examine the committed records of `__consumer_offsets` and the coordinator's in-memory state.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from raftkafka.base.ids import PartitionKey
from raftkafka.base.texts import phrase
from raftkafka.group.records import GroupMetadata
from raftkafka.group.state import GroupState
from raftkafka.simulation.invariants.registry import Breach, invariant

Assignment = Sequence[tuple[str, int]]


@invariant("C1", "one-owner")
def one_owner(group_id: str, generation: int, assignments: Mapping[str, Assignment]) -> Breach | None:
    """Within one generation of a group, no partition is assigned to two members.

    Hazard: two consumers process the same records.
    Source: Kafka's classic group protocol.
    """
    owners: dict[tuple[str, int], str] = {}
    for member_id, assignment in assignments.items():
        for topic_partition in assignment:
            other = owners.setdefault(topic_partition, member_id)
            if other != member_id:
                text = phrase(
                    "violations.two-owners-in-generation",
                    group_id=group_id,
                    generation=generation,
                    topic_partition=topic_partition[0],
                    other_topic_partition=topic_partition[1],
                )
                return Breach(text, other, member_id)
    return None


@invariant("C1a", "one-holder")
def one_holder(group_id: str, epoch: int, held: Mapping[str, Sequence[PartitionKey]]) -> Breach | None:
    """In a group with the consumer protocol (KIP-848), a partition gets a new owner only after the previous owner has confirmed that it
    gave the partition up, or is no longer a member.

    Hazard: two consumers process the same records.
    Source: KIP-848; KAFKA-16147.
    """
    holders: dict[PartitionKey, str] = {}
    for member_id, partitions in held.items():
        for partition in partitions:
            other = holders.setdefault(partition, member_id)
            if other != member_id:
                text = phrase("violations.two-owners-in-epoch", group_id=group_id, partition=partition.partition, epoch=epoch)
                return Breach(text, other, member_id)
    return None


@invariant("C2", "stale-commits-refused")
def stale_commits_rejected(generation: int, newest: int, text: str) -> Breach | None:
    """Once a new generation of a group has started, the coordinator rejects an offset commit that a member sends with an earlier
    generation.

    `newest` is the latest generation for which any member had received its assignment when the commit was sent.

    Hazard: a member that was presumed dead rewinds the group's committed offsets.
    Source: Kafka's ILLEGAL_GENERATION.
    """
    if generation >= newest:
        return None
    return Breach(
        phrase("violations.stale-commit-accepted", text=text),
        phrase("violations.generation-begun", newest=newest),
        phrase("violations.generation", generation=generation),
    )


@invariant("T11a", "served-offset-is-committed")
def served_offset_is_committed(key: str, offset: int, committed: Mapping[int, int]) -> Breach | None:
    """OffsetFetch returns only offsets whose commit record is below the high watermark of `__consumer_offsets`.

    Hazard: an offset that a consumer has already seen moves backwards when the coordinator fails.
    Source: KIP-447 (require_stable).
    """
    if offset in committed:
        return None
    newest = next(reversed(committed), None) if committed else None
    return Breach(
        phrase("violations.uncommitted-offset-fetched", key=key, offset=offset),
        phrase("violations.last-committed", newest=newest),
        phrase("violations.returned", offset=offset),
    )


@invariant("T11b", "served-offset-is-current")
def served_offset_is_current(key: str, offset: int, committed: Mapping[int, int], commits_at_request: int) -> Breach | None:
    """OffsetFetch never returns an offset that a newer commit had already replaced when the client sent the request.

    `committed` maps each offset to the number of its latest commit. `commits_at_request` is the commit count when the request was sent.

    Hazard: a coordinator that was isolated and replaced rewinds a consumer to a stale offset.
    Source: the Raft paper, 8 (a leader confirms its leadership before it serves a read).
    """
    current = max((number for number in committed.values() if number <= commits_at_request), default=0)
    if committed.get(offset, current) >= current:
        return None
    newest = next(each for each, number in committed.items() if number == current)
    return Breach(
        phrase("violations.stale-offset-fetched", key=key, offset=offset),
        f"committed {newest}",
        phrase("violations.returned", offset=offset),
    )


@invariant("C2b", "lost-partitions-are-not-committed")
def lost_partitions_are_not_committed(lost: Sequence[str], text: str) -> Breach | None:
    """In a group with the consumer protocol (KIP-848), a member cannot commit an offset for a partition that it no longer owned when it
    sent the request.

    `lost` lists the partitions of an accepted commit that the member did not own, according to the committed log, when it sent the request.

    Hazard: a member that was presumed dead overwrites the progress of the new owner.
    Source: KIP-848 (STALE_MEMBER_EPOCH).
    """
    if not lost:
        return None
    return Breach(phrase("violations.commit-by-former-owner", what=lost[0], text=text), "expected an error", "accepted")


@invariant("C3", "generation-monotonic")
def generation_monotonic(group_id: str, before: GroupMetadata | None, after: GroupMetadata) -> Breach | None:
    """In the committed records of `__consumer_offsets`, a group's generation never decreases while the group exists.

    Hazard: a member of an old generation is mistaken for a current member.
    Source: Kafka's classic group protocol.
    """
    if before is None or after.generation >= before.generation:
        return None
    text = phrase("violations.generation-decreased", group_id=group_id, before=before.generation, after=after.generation)
    return Breach(
        text,
        phrase("violations.members", members=[member.member_id for member in before.members]),
        phrase("violations.members", members=[member.member_id for member in after.members]),
    )


@invariant("T11", "group-state-matches-log")
def group_state_matches_log(partition: int, node_id: int, live: GroupState, replayed: GroupState) -> Breach | None:
    """Once all its writes are committed, a group coordinator's state equals the result of replaying its log.

    Hazard: a failover changes a group's offsets or membership.
    Source: redpanda#31483 (live state and a replay resolve the same key differently).
    """
    for group_id in dict.fromkeys((*live.consumers, *replayed.consumers)):
        if live.consumers.get(group_id) != replayed.consumers.get(group_id):
            text = phrase("violations.consumer-group-differs", node_id=node_id, group_id=group_id, partition=partition)
            return Breach(text, f"log: {replayed.consumers.get(group_id)}"[:600], f"live: {live.consumers.get(group_id)}"[:600])
    for group_id in dict.fromkeys((*live.shares, *replayed.shares)):
        if live.shares.get(group_id) != replayed.shares.get(group_id):
            text = phrase("violations.share-group-differs", node_id=node_id, group_id=group_id, partition=partition)
            return Breach(text, f"log: {replayed.shares.get(group_id)}"[:600], f"live: {live.shares.get(group_id)}"[:600])
    for group_id in dict.fromkeys((*live.groups, *replayed.groups)):
        if live.groups.get(group_id) != replayed.groups.get(group_id) or (group_id in live.groups) != (group_id in replayed.groups):
            text = phrase("violations.group-differs", node_id=node_id, group_id=group_id, partition=partition)
            return Breach(text, f"log: {replayed.groups.get(group_id)}"[:400], f"live: {live.groups.get(group_id)}"[:400])
        in_memory, others = live.offsets(group_id), replayed.offsets(group_id)
        for place in dict.fromkeys((*in_memory, *others)):
            if in_memory.get(place) != others.get(place):
                text = phrase("violations.group-offset-differs", node_id=node_id, group_id=group_id, place=place, partition=partition)
                return Breach(text, f"log: {others.get(place)}", f"live: {in_memory.get(place)}")
    return None
