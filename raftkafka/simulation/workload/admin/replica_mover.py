"""Moves replicas as an operator's tools do: it reads the placement, makes a plan, runs throttled reassignments in batches, and removes the
throttles.

Any request may be lost or rejected while faults are injected. Each step is idempotent, and is retried until it has taken effect.

Invariant: a partition keeps its replication factor. Stale metadata may show a partition in the middle of a reassignment, with extra
replicas that a plan would then keep. The lowest replica count ever seen is therefore taken as the replication factor, and any other
placement is read again. A leadership fault or the reassigner may change the number of replicas. If one of them has moved a partition, the
mover plans with the replicas that it has, and the controller rejects a plan that would change their number. Only a
partition that has grown to all brokers loses a replica.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from typing import Any

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NodeId, PartitionKey, TopicId
from raftkafka.base.texts import phrase
from raftkafka.controller.balancing.replica_balance import drain, fair_share
from raftkafka.controller.balancing.replica_plan import PlacedBroker, PlacedPartition, ReplicaMove
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsRequest
from raftkafka.protocol.messages.list_partition_reassignments import ListPartitionReassignmentsRequest, OngoingPartitionReassignment
from raftkafka.protocol.messages.metadata import MetadataRequest
from raftkafka.simulation.client import Address, RequestLost, SimClient
from raftkafka.simulation.partition_moves import PartitionMoves, RequestedReplicas
from raftkafka.simulation.workload.admin.reassigner import throttle_request
from raftkafka.simulation.workload.metadata_cache import partition_named
from raftkafka.simulation.workload.recording import Recording, error_name
from raftkafka.simulation.workload.requests import reassignment_request
from raftkafka.simulation.world import CLIENT_PORT

TIMEOUT_MS = 2_000
POLL_INTERVAL_MS = 100
MAX_THROTTLED_POLLS = 30
"""The number of polls after which the throttle is removed, on the assumption that it keeps a batch from completing."""
BATCH = 4
"""The number of partitions that are reassigned at a time."""
MIN_KEPT_REPLICAS = 3
"""A drain never reduces a partition to fewer replicas."""
RATES = ("50000", "500000", None)
"""Throttle rates in bytes per second. None means no throttle."""


class Placement:
    """The brokers and the replica assignments, according to one broker's metadata."""

    def __init__(self, brokers: Sequence[PlacedBroker], partitions: Sequence[PlacedPartition]) -> None:
        self.brokers = brokers
        self.partitions = partitions

    @property
    def live(self) -> list[NodeId]:
        return [broker.node_id for broker in self.brokers if broker.is_live]

    def on(self, node_id: NodeId) -> list[str]:
        """Returns the names of the partitions that have a replica on this broker."""
        return [partition.name for partition in self.partitions if node_id in partition.replicas]


class ReplicaMover:
    """Rebalances and drains brokers on behalf of one admin client."""

    def __init__(self, client: SimClient, recording: Recording, partition_moves: PartitionMoves) -> None:
        self._partition_moves = partition_moves
        self._client = client
        self._recording = recording
        self._replica_counts: dict[PartitionKey, int] = {}

    async def placement(self) -> Placement:
        """Waits until no partition has extra replicas, and returns the placement. It omits fenced and unregistered brokers."""
        while True:
            placement = await self._read_placement()
            counts = self._replica_counts
            steady = [each for each in placement.partitions if not self._may_be_resized(each.name)]
            for each in steady:
                counts[each.key] = min(len(each.replicas), counts.get(each.key, len(each.replicas)))
            if all(len(each.replicas) == counts[each.key] for each in steady):
                return placement
            await self._client.heap.sleep(POLL_INTERVAL_MS)

    def _may_be_resized(self, name: str) -> bool:
        return self._partition_moves.may_be_resized(partition_named(name))

    async def _read_placement(self) -> Placement:
        request = MetadataRequest(topics=None, allow_auto_topic_creation=False)
        response = await self._client.call_with_retries(ApiKey.METADATA, request)
        brokers = [PlacedBroker(node_id=NodeId(broker.node_id), rack=broker.rack) for broker in response.brokers]
        partitions = [
            PlacedPartition(
                key=PartitionKey(TopicId(topic.topic_id), each.partition_index),
                name=f"{topic.name}-{each.partition_index}",
                replicas=tuple(map(NodeId, each.replica_nodes)),
                leader=NodeId(each.leader_id),
            )
            for topic in response.topics
            for each in topic.partitions
        ]
        return Placement(brokers, partitions)

    async def share(self, node_id: NodeId) -> None:
        """Moves a fair share of the replicas to a newly added broker."""
        placement = await self.placement()
        if node_id in placement.live:
            await self._execute(fair_share(placement.brokers, placement.partitions).moves, placement.live)

    async def drain(self, node_id: NodeId) -> None:
        """Moves replicas off a broker until it has none, including those of topics that are created in the meantime."""
        while (placement := await self.placement()).on(node_id):
            others = [broker for broker in placement.brokers if broker.node_id != node_id]
            brokers = [*others, PlacedBroker(node_id=node_id, is_live=False, takes_replicas=False)]
            try:
                plan = drain(node_id, brokers, await self._with_targets(placement.partitions, node_id))
            except ApiError as error:
                self._note(f"cannot drain {node_id} yet: {error}")
                await self._drop_surplus_replicas(placement, node_id)
                await self._client.heap.sleep(POLL_INTERVAL_MS)
                continue
            await self._execute(plan.moves, placement.live)

    async def _drop_surplus_replicas(self, placement: Placement, drained: NodeId) -> None:
        """Removes the drained broker's replica from each partition that another client has grown to all live brokers.

        A reassignment that is replaced and then cancelled keeps all its replicas, as in Apache Kafka, so no broker is left to take one.
        """
        for each in placement.partitions:
            kept = tuple(node_id for node_id in each.replicas if node_id != drained)
            is_everywhere = {drained, *placement.live} <= set(each.replicas)
            if is_everywhere and len(kept) >= MIN_KEPT_REPLICAS and self._may_be_resized(each.name):
                move = ReplicaMove(key=each.key, name=each.name, old_replicas=each.replicas, new_replicas=kept, size=0, why="surplus")
                await self._begin([move], may_resize=True)

    async def _with_targets(self, partitions: Sequence[PlacedPartition], drained: NodeId) -> Sequence[PlacedPartition]:
        """Leaves out the replicas that another client's reassignment is removing from other brokers.

        That reassignment never finishes if its target includes a drained broker that has failed, so the plan must replace the target.
        """
        if not any(self._may_be_resized(each.name) for each in partitions):
            return partitions
        ongoing = await self._reassignments()
        return [with_target(each, ongoing[each.name], drained=drained) if each.name in ongoing else each for each in partitions]

    async def _execute(self, moves: Sequence[ReplicaMove], nodes: Sequence[NodeId]) -> None:
        """Runs the moves in batches, with a random throttle or no throttle on `nodes`."""
        if not moves:
            return
        topics = list(dict.fromkeys(move.name.rpartition("-")[0] for move in moves))
        rate = self._client.rng.choice(RATES)
        if rate is not None:
            await self._throttle(nodes, topics, rate)
        for start in range(0, len(moves), BATCH):
            batch = moves[start : start + BATCH]
            await self._begin(batch)
            polls = 0
            while await self._are_moving(batch):
                polls += 1
                if polls == MAX_THROTTLED_POLLS and rate is not None:  # the produce rate may exceed the throttle
                    await self._throttle(nodes, topics, None)
                    rate = None
                await self._client.heap.sleep(POLL_INTERVAL_MS)
        if rate is not None:
            await self._throttle(nodes, topics, None)

    async def _begin(self, moves: Sequence[ReplicaMove], *, may_resize: bool = False) -> None:
        """Submits one batch of reassignments. Rejected partitions are not retried here; the caller may plan them again."""
        targets = [(partition_named(move.name), move.new_replicas) for move in moves]
        request = reassignment_request(targets, timeout_ms=TIMEOUT_MS, may_resize=may_resize)
        while (response := await self._try_to_reassign(request, moves)) is None:
            await self._client.retry_pause()
        codes = [each.error_code for topic in response.responses for each in topic.partitions]
        text = ", ".join(f"{move.name} {list(move.old_replicas)} to {list(move.new_replicas)}" for move in moves)
        self._note(f"move {text}: {' '.join(map(error_name, codes))}")

    async def _try_to_reassign(self, request: AlterPartitionReassignmentsRequest, moves: Sequence[ReplicaMove]) -> Any | None:
        """Sends the request once and records its targets. Returns the response, or None if the outcome is unknown."""
        targets = {move.name: RequestedReplicas(replicas=frozenset(move.new_replicas)) for move in moves}
        for name, target in targets.items():
            self._partition_moves.requested_by_scaler.setdefault(partition_named(name), []).append(target)
        try:
            response = await self._client.call_any_broker(ApiKey.ALTER_PARTITION_REASSIGNMENTS, request)
        except RequestLost:
            return None
        if response.error_code:
            return None
        for target in targets.values():
            target.decided_us = self._client.heap.now_us
        return response

    async def _are_moving(self, moves: Sequence[ReplicaMove]) -> bool:
        """Returns whether a move is in progress. A late request of another client may have replaced it with one that never finishes."""
        reassignments = await self._reassignments()
        ongoing = [(move, reassignments[move.name]) for move in moves if move.name in reassignments]
        return any(not self._may_be_resized(move.name) or _target_of(each) == set(move.new_replicas) for move, each in ongoing)

    async def _reassignments(self) -> dict[str, OngoingPartitionReassignment]:
        """Returns the reassignments in progress, by partition name."""
        request = ListPartitionReassignmentsRequest(timeout_ms=TIMEOUT_MS, topics=None)
        response = await self._client.call_with_retries(
            ApiKey.LIST_PARTITION_REASSIGNMENTS, request, until=lambda response: not response.error_code
        )
        return {f"{topic.name}-{each.partition_index}": each for topic in response.topics for each in topic.partitions}

    async def _throttle(self, nodes: Sequence[NodeId], topics: Sequence[str], rate: str | None) -> None:
        """Sets or removes the throttle by contacting each broker directly. Skips brokers that have been decommissioned."""
        for node_id in nodes:
            address = Address(f"n{node_id}", CLIENT_PORT)
            request = throttle_request(node_id, rate, topics)
            codes = ""
            while address in self._client.bootstrap and not codes:
                with contextlib.suppress(RequestLost):
                    response = await self._client.call(address, ApiKey.INCREMENTAL_ALTER_CONFIGS, request)
                    codes = " ".join(error_name(each.error_code) for each in response.responses) if _is_decided(response) else ""
                if not codes:
                    await self._client.retry_pause()
            self._note(phrase("events.throttle" if rate else "events.lift-throttle", broker=node_id, rate=rate, errors=codes))

    def _note(self, text: str) -> None:
        self._recording.note(self._client.name, text)


def _target_of(reassignment: OngoingPartitionReassignment) -> set[int]:
    return set(reassignment.replicas) - set(reassignment.removing_replicas)


def _is_decided(response: Any) -> bool:
    """Returns whether each resource was either altered or no longer exists."""
    gone = (ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    return all(each.error_code in gone for each in response.responses)


def with_target(partition: PlacedPartition, reassignment: OngoingPartitionReassignment, *, drained: NodeId) -> PlacedPartition:
    """Returns the partition with the replicas that a reassignment keeps, and its replica on `drained`.

    The replicas come from the reassignment, because the partition's metadata may be older and have none of them.
    """
    removing = set(reassignment.removing_replicas) - {drained}
    return attrs.evolve(partition, replicas=tuple(NodeId(node_id) for node_id in reassignment.replicas if node_id not in removing))
