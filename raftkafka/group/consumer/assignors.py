"""The server-side assignors, which compute the target assignment of a consumer group.

- `uniform`: the partition counts of any two members differ by at most one, and each member keeps as many of its partitions as possible.
  Members with different subscriptions are balanced as far as their subscriptions allow.
- `range`: each member gets a contiguous range of each topic, so topics with equal partition counts are co-partitioned. It is not sticky:
  the order of the member ids decides.

The results match Apache Kafka 4.3.1, except that Kafka visits members and topics in Java HashMap order and we visit them in id order. As in
Kafka, racks are ignored.

Each assignor is a task for the cooperative scheduler, because a group may have hundreds of members and thousands of partitions.

Sources: KIP-848; the output of Apache Kafka's assignors, which a test compares with ours.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from itertools import islice

import attrs

from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.group.modern.values import Assigning, Partitions

MAX_ROUNDS = 16
"""The maximum number of balancing rounds for members whose subscriptions differ."""
AT_ONCE = 500
"""The number of partitions that one step of the task processes."""
US_PER_MEMBER, US_PER_PARTITION = 2, 1
"""The estimated CPU time, in microseconds, to process one member and one partition."""


@attrs.frozen(kw_only=True)
class MemberSubscription:
    """The assignor's input for one member: its subscribed topic ids and its previous target assignment."""

    member_id: str
    instance_id: str | None
    topics: frozenset[TopicId]
    previous: Partitions


Counts = Mapping[TopicId, int]
"""The partition count of each subscribed topic."""
Assignor = Callable[[Sequence[MemberSubscription], Counts], Assigning]


def assign_uniform(subscriptions: Sequence[MemberSubscription], counts: Counts) -> Assigning:
    """Computes a balanced and sticky assignment."""
    members = sorted(subscriptions, key=lambda each: each.member_id)
    if all(member.topics == members[0].topics for member in members):
        return _uniform_homogeneous(members, counts)
    return _UniformHeterogeneous(members, counts).assign()


def _uniform_homogeneous(members: Sequence[MemberSubscription], counts: Counts) -> Assigning:
    """Assigns equal quotas to members that all have the same subscription.

    Leftover partitions go to members that are already above the quota, and otherwise to the last members.
    """
    if not members:
        return {}
    topics = members[0].topics
    quota, extra = divmod(sum(counts[topic] for topic in topics), len(members))
    previously_assigned: set[PartitionKey] = set()
    for member in members:
        previously_assigned |= member.previous
        yield _us(len(member.previous) // 10)
    free: list[PartitionKey] = []
    for some in _all_partitions(topics, counts):
        free += [partition for partition in some if partition not in previously_assigned]
        yield _us(len(some))
    kept: dict[str, list[PartitionKey]] = {}
    room: dict[str, int] = {}
    for index, member in enumerate(members):
        has = sorted(_assignable_part(member, counts))
        gets_extra = extra > 0 and (len(has) > quota or len(members) - index <= extra)
        extra -= gets_extra
        size = quota + gets_extra
        kept[member.member_id] = has[:size]
        free += has[size:]
        room[member.member_id] = size - len(has[:size])
        yield _us(len(has) // 2)
    start = 0
    assigned: dict[str, Partitions] = {}
    for member_id, count in room.items():
        assigned[member_id] = frozenset((*kept[member_id], *free[start : start + count]))
        start += count
        yield _us(len(assigned[member_id]))
    return assigned


class _UniformHeterogeneous:
    """The uniform assignor for members with different subscriptions.

    It first gives unassigned partitions to the least loaded members, and then moves partitions from the most loaded to the least loaded.
    """

    def __init__(self, members: Sequence[MemberSubscription], counts: Counts) -> None:
        self._members = members
        self._counts = counts
        self._subscribers: dict[TopicId, list[int]] = {}
        self._owner: dict[PartitionKey, int] = {}
        self._sizes = [0] * len(members)

    def assign(self) -> Assigning:
        for index, member in enumerate(self._members):
            yield _us((len(member.topics) + self._keep(index, member)) // 2)
        topics = sorted(self._subscribers, key=self._topic_sort_key)
        for topic in topics:
            yield from self._assign_unowned(topic)
        yield from self._balance([topic for topic in topics if len(self._subscribers[topic]) > 1])
        assigned: list[list[PartitionKey]] = [[] for _ in self._members]
        owned = iter(self._owner.items())
        while some := list(islice(owned, AT_ONCE)):
            for partition, index in some:
                assigned[index].append(partition)
            yield _us(len(some))
        return {member.member_id: frozenset(partitions) for member, partitions in zip(self._members, assigned, strict=True)}

    def _keep(self, index: int, member: MemberSubscription) -> int:
        """Lets the member keep its previous partitions of the topics that it still subscribes to, and returns their number."""
        for topic in member.topics:
            self._subscribers.setdefault(topic, []).append(index)
        previous = _assignable_part(member, self._counts)
        self._owner.update(dict.fromkeys(previous, index))
        self._sizes[index] = len(previous)
        return len(previous)

    def _topic_sort_key(self, topic: TopicId) -> tuple[float, int, TopicId]:
        """Returns a sort key that puts the topics with the most partitions per subscriber first."""
        subscribers = len(self._subscribers[topic])
        return -self._counts[topic] / subscribers, subscribers, topic

    def _assign_unowned(self, topic: TopicId) -> Iterator[int]:
        least = [(self._sizes[index], self._sizes[index], index) for index in self._subscribers[topic]]
        heapq.heapify(least)
        yield US_PER_MEMBER * len(least) // 10
        for some in _all_partitions((topic,), self._counts):
            for partition in some:
                if partition not in self._owner:
                    size, first_size, index = least[0]
                    heapq.heapreplace(least, (size + 1, first_size, index))
                    self._give(partition, index)
            yield _us(len(some))

    def _give(self, partition: PartitionKey, index: int) -> None:
        before = self._owner.get(partition)
        if before is not None:
            self._sizes[before] -= 1
        self._owner[partition] = index
        self._sizes[index] += 1

    def _balance(self, topics: Sequence[TopicId]) -> Iterator[int]:
        """Balances the topics in turn until a full round changes nothing."""
        last_changed: int | None = None
        for _ in range(MAX_ROUNDS):
            for position, topic in enumerate(topics):
                if position == last_changed:
                    return
                if (yield from self._balance_topic(topic)) or last_changed is None:
                    last_changed = position

    def _balance_topic(self, topic: TopicId) -> Generator[int, None, bool]:
        """Moves a topic's partitions between its subscribers until their loads differ by at most one. Returns whether any moved."""
        subscribers = self._subscribers[topic]
        sizes = [self._sizes[index] for index in subscribers]
        yield US_PER_MEMBER * len(subscribers) // 10
        if max(sizes) - min(sizes) <= 1:
            return False
        owned: dict[int, list[PartitionKey]] = {}
        for some in _all_partitions((topic,), self._counts):
            for partition in some:
                owned.setdefault(self._owner[partition], []).append(partition)
            yield _us(len(some))
        least = [(size, size, index) for size, index in zip(sizes, subscribers, strict=True)]
        most = [(-size, -size, -index) for size, index in zip(sizes, subscribers, strict=True)]
        heapq.heapify(least)
        heapq.heapify(most)
        moves = 0
        while most:
            load, first_load, negative = most[0]
            if not owned.get(-negative):
                heapq.heappop(most)  # this member has no more partitions of the topic
                continue
            size, first_size, index = least[0]
            if -load - size <= 1:
                break
            heapq.heapreplace(most, (load + 1, first_load, negative))
            heapq.heapreplace(least, (size + 1, first_size, index))
            self._give(owned[-negative].pop(), index)
            moves += 1
            if moves % AT_ONCE == 0:
                yield _us(AT_ONCE)
        return moves > 0


def assign_range(subscriptions: Sequence[MemberSubscription], counts: Counts) -> Assigning:
    """Assigns contiguous ranges, topic by topic. Static members come first, ordered by instance id."""
    members = sorted(subscriptions, key=lambda each: (each.instance_id is None, each.instance_id or each.member_id))
    assigned: dict[str, list[PartitionKey]] = {member.member_id: [] for member in members}
    for topic in sorted({topic for member in members for topic in member.topics}):
        subscribers = [member.member_id for member in members if topic in member.topics]
        share, rest = divmod(counts[topic], len(subscribers))
        start = 0
        for index, member_id in enumerate(subscribers):
            end = start + share + (index < rest)
            assigned[member_id] += [PartitionKey(topic, partition) for partition in range(start, end)]
            start = end
        yield _us(counts[topic]) + US_PER_MEMBER * len(members) // 10
    return {member_id: frozenset(partitions) for member_id, partitions in assigned.items()}


def _assignable_part(member: MemberSubscription, counts: Counts) -> list[PartitionKey]:
    """Returns the previous partitions of a member that exist, and to whose topics it still subscribes.

    A classic assignment names its topics. After its conversion, it can have a partition of a deleted topic under the id of a smaller one.
    """
    return [each for each in member.previous if each.topic_id in member.topics and 0 <= each.partition < counts[each.topic_id]]


def _all_partitions(topics: frozenset[TopicId] | tuple[TopicId, ...], counts: Counts) -> Iterator[list[PartitionKey]]:
    """Yields all partitions of the topics in order, in lists that are small enough for one step."""
    for topic in sorted(topics):
        for start in range(0, counts[topic], AT_ONCE):
            yield [PartitionKey(topic, partition) for partition in range(start, min(start + AT_ONCE, counts[topic]))]


def _us(partitions: int) -> int:
    return US_PER_MEMBER + US_PER_PARTITION * partitions


ASSIGNORS: Mapping[str, Assignor] = {"uniform": assign_uniform, "range": assign_range}
"""The assignors, by the names that clients and `group.consumer.assignors` use."""
