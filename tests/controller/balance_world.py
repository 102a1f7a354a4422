"""A test controller whose brokers report load. The test sets each partition's traffic, and the leader reports it in heartbeats."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.base.observed import ObservedEvent
from raftkafka.controller.balancing.load_balance import PartitionLoad
from raftkafka.metadata.control_messages import PartitionTraffic
from raftkafka.protocol.messages.balance_cluster import BalanceClusterRequest, BalanceClusterResponse
from tests.controller.world import World

HEARTBEAT_MS = 500
MB = 1_000_000.0

Traffic = Callable[[int], float]
"""Maps the milliseconds since the start of the test to a produce rate in bytes per second."""


class BalanceWorld(World):
    """`traffic` holds each partition's produce rate, and consumers fetch half as much. Time advances one heartbeat at a time."""

    def __init__(self, *, brokers: int = 3, **settings: Any) -> None:
        super().__init__(**settings)
        self.traffic: dict[PartitionKey, Traffic] = {}
        self.begun_ms = self.now_ms
        self.observed: list[ObservedEvent] = []
        self.silent: set[int] = set()
        self.all_isr_fetched = True
        """What the leaders report about their followers."""
        self.copy_ms: int | None = None
        """The time that a new replica needs to catch up. None means that it never does."""
        self._copied_ms: dict[PartitionKey, int] = {}
        self.join(*range(1, brokers + 1))

    def write(self, topic: str, partition: int, bytes_per_second: float | Traffic) -> None:
        """Sets a partition's produce rate."""
        rate = bytes_per_second
        self.traffic[self.key(topic, partition)] = rate if callable(rate) else lambda _: rate

    def pass_time(self, ms: int) -> list[ObservedEvent]:
        """Runs heartbeats and ticks for `ms`, and returns the controller's events from that time."""
        before = len(self.observed)
        for _ in range(ms // HEARTBEAT_MS):
            for _ in range(5):
                self.now_ms += HEARTBEAT_MS // 5
                self.controller.tick(self.now_ms)
                self.commit()
                self.apply_everywhere()
            for node_id, broker in list(self.image.brokers.items()):
                if node_id not in self.silent:
                    self.heartbeat(node_id, **({} if broker.fenced else self.report(node_id)))
            self._copy()
        events = self.controller.drain()
        self.observed += events
        return self.observed[before:]

    def report(self, node_id: int) -> dict[str, Any]:
        """Returns the heartbeat fields that report a broker's traffic in the last half second."""
        traffic = []
        for key, rate in self.traffic.items():
            partition = self.image.partition(key)
            if partition is not None and partition.leader == node_id:
                counted = round(rate(self.now_ms - self.begun_ms) * HEARTBEAT_MS / 1_000)
                if not counted:
                    continue
                traffic.append(
                    PartitionTraffic(
                        topic_id=key.topic_id,
                        partition=key.partition,
                        leader_epoch=partition.leader_epoch,
                        led_ms=HEARTBEAT_MS,
                        bytes_in=counted,
                        bytes_out=counted // 2,
                        requests=counted // 16_384,
                        size=10 * counted,
                        all_isr_fetched=self.all_isr_fetched,
                    )
                )
        return {"interval_ms": HEARTBEAT_MS, "traffic": tuple(traffic)}

    def moves(self, events: list[ObservedEvent]) -> list[ObservedEvent]:
        """Returns the leader moves among these events."""
        return [line for line in events if line.kind == "leader-moved"]

    def loads(self) -> dict[int, float]:
        """Returns each active broker's actual load, without smoothing."""
        loads = {int(node_id): 0.0 for node_id, broker in self.image.brokers.items() if broker.is_active}
        for key, rate in self.traffic.items():
            partition = self.image.partition(key)
            assert partition is not None
            bytes_in = rate(self.now_ms - self.begun_ms)
            load = PartitionLoad(bytes_in=bytes_in, bytes_out=bytes_in / 2, requests=bytes_in / 16_384)
            for replica in partition.replicas:
                if replica in loads:
                    loads[replica] += load.of_leader(len(partition.replicas)) if replica == partition.leader else load.of_follower
        return loads

    def excess(self) -> float:
        """Returns the ratio of the highest broker load to the mean."""
        loads = self.loads()
        return max(loads.values()) * len(loads) / sum(loads.values())

    def balance(self, *, execute: bool = False) -> BalanceClusterResponse:
        """Sends BalanceCluster, as `raftkafka balance` does, and returns the response."""
        response: BalanceClusterResponse = self.call(BalanceClusterRequest(execute=execute, timeout_ms=1_000))
        return response

    def join_isr(self, topic: str, partition: int, isr: Iterable[int]) -> None:
        """Proposes an ISR as the partition's leader, and asserts that the controller accepts it."""
        now = self.partition(topic, partition)
        epochs = {"leader_epoch": now.leader_epoch, "partition_epoch": now.partition_epoch}
        result = self.propose_isr(topic, list(isr), sender=now.leader, partition=partition, **epochs)
        assert result.error in (ErrorCode.NONE, ErrorCode.NEW_LEADER_ELECTED, ErrorCode.FENCED_LEADER_EPOCH)

    def _copy(self) -> None:
        """Advances the catch-up of new replicas, and adds those that have finished to the ISR."""
        for topic in self.image.topics.by_id.values():
            for index, partition in topic.partitions.items():
                key = PartitionKey(topic.topic_id, index)
                if not partition.adding_replicas or self.copy_ms is None:
                    self._copied_ms.pop(key, None)
                    continue
                self._copied_ms[key] = self._copied_ms.get(key, 0) + HEARTBEAT_MS
                if self._copied_ms[key] >= self.copy_ms:
                    self.join_isr(topic.name, index, dict.fromkeys((*partition.isr, *partition.adding_replicas)))


def fluctuating(rate: float, phase: int) -> Traffic:
    """Returns a rate that fluctuates by 10% in half-second steps. `phase` shifts the pattern."""
    return lambda now_ms: rate * (1.1 if (now_ms // 500 + 31 * phase) % 5 < 2 else 0.9)
