"""The faults that move partition leaders. As on real processes, an admin client reassigns the partitions and elects their first replicas.

A target that names a partition affects that partition. Any other target affects all partitions that its nodes lead (`targets`).

Invariants
- When a fault ends, its partitions get their original replicas in the original order. The client retries until the controller accepts that.
- A partition is in at most one of these faults at a time. A second one would take the first one's changes for the original state.
- No request names a broker that is being decommissioned, because that reassignment might never finish.
- No partition gets fewer replicas than min.insync.replicas, because one power failure could then lose acknowledged records.
"""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable, Mapping, Sequence

from raftkafka.base.ids import NodeId, TopicPartition, partitions_by_topic
from raftkafka.base.texts import phrase
from raftkafka.controller.policy import TopicPolicy
from raftkafka.faults.kinds import ALL
from raftkafka.metadata.image import MetadataImage, PartitionRegistration
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions
from raftkafka.simulation.client import RequestLost
from raftkafka.simulation.cluster_queries import machine_of, newest_image, running_nodes
from raftkafka.simulation.events import US_PER_MS, Promise
from raftkafka.simulation.faults.targets import Partitions, find_target
from raftkafka.simulation.faults.values import ACTIONS, Fault, Undo, skipped
from raftkafka.simulation.partition_moves import RequestedReplicas
from raftkafka.simulation.workload.recording import error_name
from raftkafka.simulation.workload.requests import reassignment_request
from raftkafka.simulation.world import World

TIMEOUT_MS = 200
"""How long the controller waits for all brokers to learn of a change. It is short, so that leaders also move while one broker lags."""
PREFERRED_ELECTION = 0

Assignment = Mapping[TopicPartition, Sequence[NodeId]]
ChooseReplicas = Callable[[MetadataImage, TopicPartition, PartitionRegistration], Sequence[NodeId]]
"""Returns the new replicas of a partition with its next leader first, or none if the fault cannot move the partition."""


@ACTIONS.register("elect-leader", "flap-leader")
def elect_leader(world: World, fault: Fault) -> Undo:
    """Elects an in-sync follower. `flap-leader` does so again every `amount` ms."""
    rng = _rng_of(world, fault)
    image = newest_image(world)
    candidates = find_target(world, image, fault.peer or ALL, rng).nodes if image is not None else ()

    def with_follower_first(image: MetadataImage, name: TopicPartition, partition: PartitionRegistration) -> Sequence[NodeId]:
        replicas = partition.staying_replicas
        followers = [node_id for node_id in replicas if node_id in partition.isr and node_id != partition.leader]
        successors = [node_id for node_id in followers if node_id in candidates]
        if not successors:
            return ()
        successor = rng.choice(successors)
        return [successor, *(node_id for node_id in replicas if node_id != successor)]

    return _begin(world, fault, rng, with_follower_first)


@ACTIONS.register("reassign")
def reassign(world: World, fault: Fault) -> Undo:
    """Moves the leader's replica to a spare broker. Without one, the partition has one replica fewer until the fault ends."""
    rng = _rng_of(world, fault)

    def without_leader(image: MetadataImage, name: TopicPartition, partition: PartitionRegistration) -> Sequence[NodeId]:
        others = [node_id for node_id in partition.staying_replicas if node_id != partition.leader]
        live = [node_id for node_id in _staying_brokers(world, image) if image.brokers[node_id].is_active]
        spares = [node_id for node_id in live if node_id not in partition.replicas]
        if spares:
            return [*others, rng.choice(spares)]
        _, node = next(running_nodes(world))
        min_isr = TopicPolicy(image, node.config).min_isr(name.topic, len(partition.replicas))
        return others if len(partition.isr) > 1 and len(others) >= min_isr else ()

    return _begin(world, fault, rng, without_leader)


def _rng_of(world: World, fault: Fault) -> random.Random:
    """Returns the generator of one fault. It depends on the earlier requests and not on the time, which shrinking changes."""
    return world.rng(f"{fault.kind}/{fault.node}/{sum(map(len, world.partition_moves.requested.values()))}")


def _staying_brokers(world: World, image: MetadataImage) -> list[NodeId]:
    """Returns the registered brokers that are in service and are not being drained."""
    return [node_id for node_id in sorted(image.brokers) if machine_of(node_id) in world.staying_members]


def _begin(world: World, fault: Fault, rng: random.Random, choose: ChooseReplicas) -> Undo:
    """Starts to move the target's partitions that no other fault has claimed, or skips the fault if none of them can move."""
    image = newest_image(world)
    if image is not None:
        partitions = find_target(world, image, fault.node, rng).partitions
        free = {name: partition for name, partition in partitions.items() if name not in world.partition_moves.claimed}
        if first := _assignment(world, image, free, choose):
            move = _Move(world, image, free)
            world.heap.spawn(move.run(first, choose, interval_ms=max(1, fault.amount) if fault.kind == "flap-leader" else None))
            return move.end
    world.trace.line(fault.location, phrase("events.skips-no-movable-partition", kind=fault.kind))
    return skipped


def _assignment(world: World, image: MetadataImage, partitions: Partitions, choose: ChooseReplicas) -> Assignment:
    """Returns the new replicas of those partitions that can move."""
    brokers = set(_staying_brokers(world, image))
    chosen = {name: choose(image, name, partition) for name, partition in partitions.items()}
    return {name: replicas for name, replicas in chosen.items() if replicas and brokers.issuperset(replicas)}


class _Move:
    """One active fault and its admin client. It claims its partitions until it has restored them."""

    def __init__(self, world: World, image: MetadataImage, partitions: Partitions) -> None:
        self._world = world
        self._client = world.add_client()
        self._image = image
        self._original = {name: partition.staying_replicas for name, partition in partitions.items()}
        self._topic_ids = {name.topic: image.topics.by_name[name.topic].topic_id for name in partitions}
        self._has_ended = False
        self._wake_up: Promise[None] = Promise()
        world.partition_moves.claimed.update(self._original)

    async def run(self, first: Assignment, choose: ChooseReplicas, *, interval_ms: int | None) -> None:
        """Moves the partitions once or at an interval, and restores them when the fault has ended."""
        while not await self._assign_and_elect(first) and interval_ms is None and not self._has_ended:
            await self._client.retry_pause()
            first = {name: replicas for name, replicas in first.items() if self._is_possible(name, replicas)}
        while await self._wait(interval_ms):
            await self._assign_and_elect(self._next_assignment(choose))
        while not await self._assign_and_elect(self._restoring_assignment()):
            await self._client.retry_pause()
        for name in self._original:
            del self._world.partition_moves.claimed[name]

    def end(self) -> None:
        self._has_ended = True
        self._wake_up.resolve(None)

    async def _wait(self, interval_ms: int | None) -> bool:
        """Waits for the interval, if there is one, or for the end of the fault. Returns whether the fault is still active."""
        if not self._has_ended:
            wake_up = self._wake_up = Promise()
            if interval_ms is not None:
                self._world.heap.schedule_after(interval_ms * US_PER_MS, lambda: wake_up.resolve(None))
            await wake_up
        return not self._has_ended

    def _current_partitions(self) -> Partitions:
        """Returns the partitions that still exist. The metadata of restarted nodes may be older than what this fault has seen."""
        image = newest_image(self._world)
        if image is not None and image.offset > self._image.offset:
            self._image = image
        topics = {name: self._image.topics.by_id.get(topic_id) for name, topic_id in self._topic_ids.items()}
        return {name: topic.partitions[name.partition] for name in self._original if (topic := topics[name.topic]) is not None}

    def _is_possible(self, name: TopicPartition, replicas: Sequence[NodeId]) -> bool:
        return name in self._current_partitions() and set(replicas).issubset(_staying_brokers(self._world, self._image))

    def _next_assignment(self, choose: ChooseReplicas) -> Assignment:
        partitions = self._current_partitions()
        return _assignment(self._world, self._image, partitions, choose)

    def _restoring_assignment(self) -> Assignment:
        """Returns the original replicas. Another broker takes the place of one that is leaving the cluster, or has left it."""
        partitions = self._current_partitions()
        brokers = _staying_brokers(self._world, self._image)
        assignment = {}
        for name, partition in partitions.items():
            original = self._original[name]
            preferred = dict.fromkeys([*original, *partition.replicas, *brokers])
            assignment[name] = [node_id for node_id in preferred if node_id in brokers][: len(original)]
        return assignment

    async def _assign_and_elect(self, assignment: Assignment) -> bool:
        """Reassigns partitions, and elects the first replica of each if it is in sync. Returns whether the controller accepted both."""
        if not assignment:
            return True
        with contextlib.suppress(RequestLost):
            is_assigned = await self._assign(assignment)
            # A reassignment that has timed out has usually taken effect, so the election follows in any case.
            is_elected = await self._elect(assignment)
            return is_assigned and is_elected
        return False

    async def _assign(self, assignment: Assignment) -> bool:
        requests = []
        for name, replicas in assignment.items():
            requests.append(RequestedReplicas(replicas=frozenset(replicas)))
            self._world.partition_moves.requested.setdefault(name, []).append(requests[-1])
        request = reassignment_request(assignment.items(), timeout_ms=TIMEOUT_MS)
        response = await self._client.call_any_broker(ApiKey.ALTER_PARTITION_REASSIGNMENTS, request)
        if not response.error_code:
            for each in requests:
                each.decided_us = self._world.now_us
        codes = [each.error_code for topic in response.responses for each in topic.partitions] or [response.error_code]
        text = ", ".join(f"{name} to {list(replicas)}" for name, replicas in assignment.items())
        self._note(phrase("events.reassign", partitions=text, result=" ".join(map(error_name, codes))))
        return not response.error_code and not any(codes)

    async def _elect(self, assignment: Assignment) -> bool:
        by_topic = partitions_by_topic(assignment)
        topics = [TopicPartitions(topic=topic, partitions=indexes) for topic, indexes in by_topic.items()]
        request = ElectLeadersRequest(election_type=PREFERRED_ELECTION, topic_partitions=topics, timeout_ms=TIMEOUT_MS)
        response = await self._client.call_any_broker(ApiKey.ELECT_LEADERS, request)
        self._note(phrase("events.elect-preferred", count=len(assignment), error_code=error_name(response.error_code)))
        return not response.error_code

    def _note(self, text: str) -> None:
        self._world.trace.line(self._client.name, text)
