"""The share group assignor: every partition is assigned, no member is idle, and the load is balanced."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.base.scheduler import run_to_completion
from raftkafka.group.share.target import assign_simple

TOPICS = [TopicId(bytes([number] * 16)) for number in (1, 2, 3)]


@given(st.integers(1, 12), st.lists(st.integers(1, 7), min_size=1, max_size=3))
def test_members_with_equal_subscriptions_get_balanced_assignments(member_count: int, sizes: list[int]) -> None:
    counts = dict(zip(TOPICS, sizes, strict=False))
    assigned = run_to_completion(assign_simple({f"m{number:02}": list(counts) for number in range(member_count)}, counts))
    loads = [len(partitions) for partitions in assigned.values()]
    assert min(loads) >= 1
    assert max(loads) - min(loads) <= 1
    for topic_id, size in counts.items():
        for number in range(size):
            readers = sum(PartitionKey(topic_id, number) in partitions for partitions in assigned.values())
            assert readers == 1 or (readers > 1 and member_count > sum(sizes))


@given(st.dictionaries(st.text("ab", min_size=1, max_size=5), st.sets(st.sampled_from(TOPICS), min_size=1), min_size=1))
def test_members_get_only_subscribed_topics(wanted: dict[str, set[TopicId]]) -> None:
    counts = dict(zip(TOPICS, (1, 2, 5), strict=True))
    assigned = run_to_completion(assign_simple(wanted, counts))
    for member_id, partitions in assigned.items():
        assert partitions
        assert {partition.topic_id for partition in partitions} <= wanted[member_id]
    read = {partition.topic_id for partitions in assigned.values() for partition in partitions}
    assert read == {topic_id for topics in wanted.values() for topic_id in topics}
