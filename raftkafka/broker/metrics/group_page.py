"""The metrics of the group coordinator and the transaction coordinator."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping

from raftkafka.base.ids import PartitionKey
from raftkafka.broker.components import Components
from raftkafka.broker.metrics.text import Chunks, Sample, average_and_maximum, gauge, gauges
from raftkafka.group.classic_group import ClassicGroupState

GROUP_STATES = (
    ("numgroupsstable", ClassicGroupState.STABLE),
    ("numgroupsempty", ClassicGroupState.EMPTY),
    ("numgroupspreparingrebalance", ClassicGroupState.PREPARING_REBALANCE),
    ("numgroupscompletingrebalance", ClassicGroupState.COMPLETING_REBALANCE),
    ("numgroupsdead", ClassicGroupState.DEAD),
)
AS_CLASSIC = {"Assigning": ClassicGroupState.PREPARING_REBALANCE.value, "Reconciling": ClassicGroupState.COMPLETING_REBALANCE.value}
"""Maps the transient states of KIP-848 consumer groups to classic states, because dashboards know only the classic ones."""
CONSUMER_GROUP_STATES = ("Empty", "Assigning", "Reconciling", "Stable", "Dead")
SHARE_GROUP_STATES = ("Empty", "Stable", "Dead")
"""The states of KIP-848 consumer groups and of share groups. No group stays in the Dead state here."""


def group_page(components: Components, now_ms: int) -> Chunks:
    """Yields the metrics for groups by state, committed offsets and rebalances."""
    total, offsets, states = 0, 0, Counter[str]()
    consumers, shares = Counter[str](), Counter[str]()
    topic_id = components.group_log.topic_id
    for number in components.groups.partitions():
        partition = components.replicas.partition(PartitionKey(topic_id, number)) if topic_id is not None else None
        table = components.groups.active_table(number, partition.leader_epoch) if partition is not None else None
        if table is not None:
            total += len(table.state.groups)
            offsets += table.state.offset_count
            states.update(machine.state.value for machine in table.classic_groups.values())
            consumers.update(group.state.value for group in table.consumers.values())
            shares.update(group.state.value for group in table.shares.values())
            yield ""
    for name, count in consumers.items():
        states[AS_CLASSIC.get(name, name)] += count
    # a group without a state machine has not been used since it was loaded, and has no members
    states[ClassicGroupState.EMPTY.value] += total - states.total()
    prefix = "coordinator_group_groupmetadatamanager"
    yield from gauge(f"{prefix}_numgroups", "Consumer groups that this broker coordinates.", total)
    for name, state in GROUP_STATES:
        yield from gauge(f"{prefix}_{name}", f"Groups in the state {state.value}.", states[state.value])
    yield from gauge(f"{prefix}_numoffsets", "Committed offsets that this broker stores as a coordinator.", offsets)
    prefix = "server_group_coordinator_metrics"
    by_protocol = {"classic": total - consumers.total(), "consumer": consumers.total(), "share": shares.total()}
    yield from gauges(f"{prefix}_group_count", "Groups by protocol.", _by("protocol", by_protocol))
    in_states = {state: consumers[state] for state in CONSUMER_GROUP_STATES}
    yield from gauges(f"{prefix}_consumer_group_count", "KIP-848 consumer groups by state.", _by("state", in_states))
    yield from gauges(
        f"{prefix}_share_group_count", "Share groups by state.", _by("state", {state: shares[state] for state in SHARE_GROUP_STATES})
    )
    yield from load_times("server_group_coordinator_metrics", components.groups.load_times_ms)
    yield from load_times("server_transaction_coordinator_metrics", components.transactions.load_times_ms)
    events = components.counts.events
    totals = (
        ("offset_commit", "Offsets committed", components.groups.committed_offsets),
        ("offset_expiration", "Offsets expired", events.expired_offsets),
        ("group_completed_rebalance", "Completed classic group rebalances", events.counts["group-stable"]),
        ("consumer_group_rebalance", "New assignments of consumer groups", events.counts["group-assigned"]),
        ("share_group_rebalance", "New assignments of share groups", events.counts["share-group-assigned"]),
    )
    history = components.counts.growth("groups", {name: count for name, _, count in totals}, now_ms)
    for name, text, count in totals:
        yield from gauge(f"{prefix}_{name}_rate", f"{text} per second, recently.", history.per_second(name))
        yield from gauge(f"{prefix}_{name}_count", f"{text} since startup.", count)


def _by(label: str, counts: Mapping[str, int]) -> Iterator[Sample]:
    return ((f'{{{label}="{value}"}}', count) for value, count in counts.items())


def load_times(prefix: str, times_ms: Mapping[int, int]) -> Chunks:
    """Yields a coordinator's partition load times. Loads are rare, so they cover the time since startup. They are NaN before the first."""
    return average_and_maximum(f"{prefix}_partition_load_time", "Time in ms to load a partition of the coordinator's topic", times_ms)
