"""Clients that join a group or open a transaction and then die, and the check that their coordinator notices in time (F6 and F7).

Each dead client has a group or a transactional id of its own. The time since its death is counted only while every node runs and has its
session, so a coordinator may extend a timer by the length of a stall or a lapse, but may not restart it. A new coordinator does restart its
timers, so the count starts again whenever the leadership of the coordinator's partition changes.
"""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Awaitable, Callable
from typing import Any

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NO_NODE
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent
from raftkafka.coordinator.partitions import partition_for
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.metadata.config_layers import BrokerLayers
from raftkafka.metadata.config_resolver import group_config
from raftkafka.metadata.image import PartitionRegistration
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from raftkafka.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from raftkafka.protocol.messages.describe_groups import DescribeGroupsRequest
from raftkafka.protocol.messages.describe_transactions import DescribeTransactionsRequest
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from raftkafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from raftkafka.protocol.messages.sync_group import SyncGroupRequest
from raftkafka.simulation.client import RequestLost
from raftkafka.simulation.cluster_queries import machine_of, newest_image, running_nodes
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.invariants import failure_detection
from raftkafka.simulation.machine import Machine, SimProcess
from raftkafka.simulation.workload.coordinator_link import GROUP, TRANSACTION, CoordinatorLink
from raftkafka.simulation.world import World
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC

CLOCK_STEP_MS = 50
POLL_MS = 400
GRACE_MS = 1_000
"""How much later than its timeout a coordinator may act: it has to commit the change, and the clock here is coarse."""


class _Rejected(Exception):
    """The coordinator responded with an error."""


@attrs.frozen(kw_only=True)
class _DeadClient:
    """A client that has died. `is_present` returns whether the coordinator still knows the client, and `check` is called with the time
    since its death.
    """

    link: CoordinatorLink
    topic: str
    timeout_ms: int
    is_present: Callable[[], Awaitable[bool]]
    check: Callable[..., None]


class DeadClients:
    """Leaves a dead client behind every `interval_ms`, until `running` is false."""

    def __init__(self, world: World, *, interval_ms: int, timeout_ms: int) -> None:
        self.running = True
        self._world = world
        self._interval_ms = interval_ms
        self._timeout_ms = timeout_ms
        self._followed_count = 0
        self._running_ms = 0
        """For how long all nodes have been running with a valid session."""
        self._lapsed: dict[str, SimProcess | None] = {}
        world.trace.listeners.append(self._note_lapse)
        self._config = next(running_nodes(world))[1].config

    @property
    def finished(self) -> bool:
        """Whether the coordinators have removed every dead client."""
        return not self.running and not self._followed_count

    async def run(self) -> None:
        heap = self._world.heap
        heap.spawn(self._count_running_time())
        kinds = itertools.cycle((self._join_classic_group, self._open_transaction, self._join_consumer_group))
        for number, begin in enumerate(kinds):
            if not self.running:
                return
            heap.spawn(self._follow(begin, f"dead-{number}"))
            await heap.sleep(self._interval_ms)

    async def _count_running_time(self) -> None:
        while True:
            await self._world.heap.sleep(CLOCK_STEP_MS)
            if all(map(self._is_serving, self._needed_machines())):
                self._running_ms += CLOCK_STEP_MS

    def _needed_machines(self) -> list[Machine]:
        """Returns the machines that a coordinator may wait for. One that is out of service stays in its ISRs until it is fenced."""
        image = newest_image(self._world)
        unfenced = set() if image is None else {f"n{node_id}" for node_id, broker in image.brokers.items() if not broker.fenced}
        return [machine for machine in self._world.machines.values() if machine.in_service or machine.name in unfenced]

    def _is_serving(self, machine: Machine) -> bool:
        process = machine.process
        return process is not None and process.is_running and self._lapsed.get(machine.name) is not process

    def _note_lapse(self, who: str, event: ObservedEvent) -> None:
        if event.kind == "session-lost":
            self._lapsed[who] = self._world.machines[who].process
        elif event.kind == "session-regained":
            self._lapsed.pop(who, None)

    async def _follow(self, begin: Callable[[str], Awaitable[_DeadClient]], name: str) -> None:
        self._followed_count += 1
        with contextlib.suppress(RequestLost, _Rejected):
            await self._wait_until_removed(await begin(name))
        self._followed_count -= 1

    async def _wait_until_removed(self, dead: _DeadClient) -> None:
        epoch, since_ms = self._coordinator_epoch(dead), self._running_ms
        confirmed_ms = 0
        while True:
            await self._world.heap.sleep(POLL_MS)
            if (current := self._coordinator_epoch(dead)) != epoch:
                epoch, since_ms, confirmed_ms = current, self._running_ms, 0
            silent_ms = self._running_ms - since_ms
            if silent_ms < dead.timeout_ms:
                continue
            try:
                if not await dead.is_present():
                    return
            except (RequestLost, _Rejected):
                dead.link.forget()
                continue
            # A request that waited out a lapse is served before the timers that are due, so only the next response counts.
            if self._coordinator_epoch(dead) == epoch:
                dead.check(dead.link.group, silent_ms=confirmed_ms, limit_ms=dead.timeout_ms + GRACE_MS)
                confirmed_ms = silent_ms

    def _coordinator_epoch(self, dead: _DeadClient) -> int | None:
        partition = self._coordinator_partition(dead.topic, dead.link.group)
        return None if partition is None else partition.leader_epoch

    def _coordinator_wall_ms(self, transactional_id: str) -> int:
        """Returns the wall-clock time of a transaction's coordinator, or the far future if it has none."""
        partition = self._coordinator_partition(TRANSACTIONS_TOPIC, transactional_id)
        if partition is None or partition.leader == NO_NODE:
            return NEVER_MS
        clock = self._world.machines[machine_of(partition.leader)].clock
        return clock.now_ms() + clock.wall_offset_ms

    def _coordinator_partition(self, topic_name: str, key: str) -> PartitionRegistration | None:
        image = newest_image(self._world)
        topic = image.topics.by_name.get(topic_name) if image is not None else None
        return None if topic is None else topic.partitions[partition_for(key, len(topic.partitions))]

    async def _join_classic_group(self, name: str) -> _DeadClient:
        link = CoordinatorLink(self._world.add_client(), name, key_type=GROUP)
        join = JoinGroupRequest(
            group_id=name,
            session_timeout_ms=self._timeout_ms,
            rebalance_timeout_ms=self._timeout_ms,
            group_instance_id=name,  # a static member joins with a single request
            protocol_type="dead",
            protocols=[JoinGroupRequestProtocol(name="none", metadata=b"")],
        )
        joined = _accepted(await link.call(ApiKey.JOIN_GROUP, join))
        sync = SyncGroupRequest(
            group_id=name,
            generation_id=joined.generation_id,
            member_id=joined.member_id,
            group_instance_id=name,
            protocol_type=joined.protocol_type,
            protocol_name=joined.protocol_name,
        )
        _accepted(await link.call(ApiKey.SYNC_GROUP, sync))

        async def is_present() -> bool:
            response = await link.call(ApiKey.DESCRIBE_GROUPS, DescribeGroupsRequest(groups=[name]))
            return bool(_accepted(response.groups[0]).members)

        check = failure_detection.dead_members_leave
        return _DeadClient(link=link, topic=OFFSETS_TOPIC, timeout_ms=self._timeout_ms, is_present=is_present, check=check)

    async def _join_consumer_group(self, name: str) -> _DeadClient:
        link = CoordinatorLink(self._world.add_client(), name, key_type=GROUP)
        join = ConsumerGroupHeartbeatRequest(
            group_id=name, member_id=name, rebalance_timeout_ms=self._timeout_ms, subscribed_topic_names=[name], topic_partitions=[]
        )
        _accepted(await link.call(ApiKey.CONSUMER_GROUP_HEARTBEAT, join))

        async def is_present() -> bool:
            response = await link.call(ApiKey.CONSUMER_GROUP_DESCRIBE, ConsumerGroupDescribeRequest(group_ids=[name]))
            group = response.groups[0]
            return group.error_code != ErrorCode.GROUP_ID_NOT_FOUND and bool(_accepted(group).members)

        timeout_ms = group_config({}, BrokerLayers(static=self._config.static)).consumer_session_timeout_ms
        check = failure_detection.dead_members_leave
        return _DeadClient(link=link, topic=OFFSETS_TOPIC, timeout_ms=timeout_ms, is_present=is_present, check=check)

    async def _open_transaction(self, name: str) -> _DeadClient:
        link = CoordinatorLink(self._world.add_client(), name, key_type=TRANSACTION)
        init = InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=self._timeout_ms)
        producer = _accepted(await link.call(ApiKey.INIT_PRODUCER_ID, init))
        add = AddOffsetsToTxnRequest(
            transactional_id=name, producer_id=producer.producer_id, producer_epoch=producer.producer_epoch, group_id=name
        )
        _accepted(await link.call(ApiKey.ADD_OFFSETS_TO_TXN, add))

        opened_us = self._world.now_us

        async def is_present() -> bool:
            response = await link.call(ApiKey.DESCRIBE_TRANSACTIONS, DescribeTransactionsRequest(transactional_ids=[name]))
            if response.transaction_states[0].error_code == ErrorCode.TRANSACTIONAL_ID_NOT_FOUND:
                return False  # The transaction was aborted, and its id has expired.
            described = _accepted(response.transaction_states[0])
            if described.transaction_state != "Ongoing":
                return False
            # As in Apache Kafka, the timeout runs on the wall clock. A transaction is not followed if that clock has been set back.
            expected_wall_ms = described.transaction_start_time_ms + (self._world.now_us - opened_us) // US_PER_MS
            return bool(self._coordinator_wall_ms(name) >= expected_wall_ms - GRACE_MS)

        timeout_ms = self._timeout_ms + self._config.transaction_abort_timed_out_transaction_cleanup_interval_ms
        check = failure_detection.abandoned_transactions_end
        return _DeadClient(link=link, topic=TRANSACTIONS_TOPIC, timeout_ms=timeout_ms, is_present=is_present, check=check)


def _accepted(response: Any) -> Any:
    if response.error_code != ErrorCode.NONE:
        raise _Rejected
    return response
