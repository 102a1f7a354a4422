"""The balancer's snapshot of the cluster: the live brokers and the partitions with traffic, from the metadata and the load reports.

A view is built for one round. Its cost depends only on the partitions with traffic, not on the idle ones.

Invariant: a *candidate* for a leadership is live, is in the ISR and has the partition in an online log directory. A broker whose
directories are all cordoned is being drained, so it is not a candidate for new leaderships.
"""

from __future__ import annotations

from collections.abc import Collection

from raftkafka.base.ids import INTERNAL_TOPICS, NO_NODE, PartitionKey
from raftkafka.base.rules import Rules
from raftkafka.controller.balancing.load_balance import LoadedPartition, PartitionLoad, broker_loads, hottest, mean_load
from raftkafka.controller.balancing.load_reports import LoadReports
from raftkafka.controller.balancing.preferred_leaders import candidates
from raftkafka.controller.leader_changes import active_brokers, may_lead
from raftkafka.controller.topics.reassignment import is_reassigning
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.topics import PartitionRegistration


class LoadView:
    """The input for one balancing round. `in_cooldown` holds the partitions that moved recently."""

    def __init__(self, image: MetadataImage, loads: LoadReports, in_cooldown: Collection[PartitionKey], disabled_rules: Rules) -> None:
        self.image = image
        self._in_cooldown = in_cooldown
        self._loads = loads
        self._disabled_rules = disabled_rules
        self.size_of = loads.size_of
        self.live = active_brokers(image)
        self.brokers = sorted(self.live)
        self._eligible_targets = frozenset(node_id for node_id in self.brokers if image.brokers[node_id].takes_replicas)
        self.partitions: list[LoadedPartition] = []
        self.changing_leader: set[PartitionKey] = set()
        """The partitions whose last leader change is not complete, so that they must not move again yet."""
        for key, load in loads.loaded():
            partition = image.partition(key)
            if partition is None:
                continue
            if loads.is_changing_leader(key, partition.leader_epoch) and self.topic_name(key) not in INTERNAL_TOPICS:
                self.changing_leader.add(key)
            self.partitions.append(self._loaded(key, partition, load))
        self.rest = {node_id: loads.rest_of(node_id).of_leader(1) for node_id in self.brokers}
        self.broker_loads = broker_loads(self.brokers, self.partitions, self.rest)
        self.racks = {node_id: image.brokers[node_id].rack for node_id in self.brokers}
        self.has_enough_reports = loads.has_enough_reports(self.brokers)

    def still_exceeds(self, tolerance: float) -> bool:
        """Returns whether the hottest broker is still above the tolerance if a recent drop in its load is taken into account.

        The smoothed rates alone would keep showing a burst long after it has ended.
        """
        hot = hottest(self.broker_loads)
        return self.broker_loads[hot] * self._loads.remaining_fraction(hot) > mean_load(self.broker_loads) * (1 + tolerance)

    def topic_name(self, key: PartitionKey) -> str:
        """Returns the name of the partition's topic."""
        return self.image.topics.by_id[key.topic_id].name

    def has_just_moved(self, key: PartitionKey) -> bool:
        """Returns whether a partition is in cooldown, or its last leader change is not complete."""
        return key in self._in_cooldown or key in self.changing_leader

    def _loaded(self, key: PartitionKey, partition: PartitionRegistration, load: PartitionLoad) -> LoadedPartition:
        """Returns the planner's view of a partition. A partition that is offline, internal or being reassigned is pinned."""
        can_lead = may_lead(self.image, partition, self.live)
        topic = self.topic_name(key)
        others = candidates(partition, self._disabled_rules)
        return LoadedPartition(
            key=key,
            name=f"{topic}-{key.partition}",
            leader=partition.leader,
            replicas=partition.replicas,
            candidates=tuple(
                other for other in others if can_lead(other) and (other == partition.leader or other in self._eligible_targets)
            ),
            load=load,
            pinned=self.has_just_moved(key) or partition.leader == NO_NODE or is_reassigning(partition) or topic in INTERNAL_TOPICS,
            is_internal=topic in INTERNAL_TOPICS,
        )
