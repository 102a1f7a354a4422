"""Random walks through kills, restarts, power failures, network partitions, delayed metadata, elections and ISR changes.

Every step checks the invariants, whose ids are those of docs/internals/invariants.md. The controller elects from the ISR, or from the
eligible leader replicas if the ISR is empty. A broker that lost data is in neither, so no acknowledged record may ever be lost.
"""

from __future__ import annotations

import random

import attrs
import pytest

from raftkafka.base.ids import NO_NODE, NodeId
from raftkafka.metadata.image import PartitionRegistration
from raftkafka.metadata.records import BrokerRegistrationChangeRecord, PartitionChangeRecord, Record
from tests.replication.world import KEY, Node, Response, World

NODES = (1, 2, 3)
STEPS = 120


@attrs.define
class Walk:
    """One random walk, fully determined by its seed."""

    rng: random.Random
    world: World = attrs.field(factory=lambda: World(min_insync_replicas=2))
    sent: dict[str, Response] = attrs.field(factory=dict)
    true_high_watermark: int = 0
    last_high_watermarks: dict[int, int] = attrs.field(factory=dict)
    waiting: list[tuple[int, Response]] = attrs.field(factory=list)

    # Actions.

    def step(self) -> None:
        self.rng.choices(
            [
                self.produce,
                self.deliver,
                self.pass_time,
                self.kill,
                self.restart,
                self.blocked,
                self.heal,
                self.delay_metadata,
                self.elect,
                self.fence,
            ],
            [8, 30, 8, 1, 2, 1, 2, 1, 1, 1],
        )[0]()

    def produce(self) -> None:
        """Produces to any broker that considers itself the leader, including a stale one."""
        leaders = [n for n in NODES if n not in self.world.down and self.partition_leads(n)]
        if leaders:
            value, leader = f"v{len(self.sent)}", self.rng.choice(leaders)
            self.sent[value] = self.world.produce(leader, value, timeout_ms=self.rng.choice((50, 5_000)))
            self.waiting.append((leader, self.sent[value]))

    def partition_leads(self, node_id: int) -> bool:
        partition = self.world[node_id].manager.partition(KEY)
        return partition is not None and partition.leader is not None

    def deliver(self) -> None:
        for _ in range(self.rng.randint(1, 12)):
            self.world.deliver_any(self.rng)

    def pass_time(self) -> None:
        self.world.tick(self.rng.choice((1, 6, 20, 100, 600)))

    def kill(self) -> None:
        if len(self.world.down) < 2:
            node_id = self.rng.choice([n for n in NODES if n not in self.world.down])
            self.world.stop(node_id)
            self.world.metadata_delayed.discard(node_id)
            self.waiting = [(leader, response) for leader, response in self.waiting if leader != node_id]
            self.take_out(node_id)

    def take_out(self, node_id: int) -> None:
        """Fences a broker as the controller does, removing it from the ISR and the leadership. The ISR may become empty (KIP-966)."""
        registration = self.registration()
        broker = self.world.image.brokers[NodeId(node_id)]
        records: list[Record] = [BrokerRegistrationChangeRecord(node_id=broker.node_id, broker_epoch=broker.broker_epoch, fenced=True)]
        isr = tuple(n for n in registration.isr if n != node_id)
        change = PartitionChangeRecord(topic_id=KEY.topic_id, partition=0, isr=isr, elr=self.world.elr_after(KEY, isr))
        if registration.leader == node_id:
            alive = [n for n in isr if self.world.image.brokers[n].is_active]
            change = attrs.evolve(change, leader=self.rng.choice(alive) if alive else NO_NODE)
        if registration.leader == node_id or isr != registration.isr:
            records.append(change)
        self.world.commit_metadata(*records)
        self.elect_from_elr()

    def elect_from_elr(self) -> None:
        """If the ISR is empty, elects a live eligible leader replica as the leader and only ISR member."""
        registration = self.registration()
        alive = [n for n in registration.elr if self.world.image.brokers[n].is_active and n not in self.world.down]
        if registration.leader == NO_NODE and not registration.isr and alive:
            leader = self.rng.choice(alive)
            elr = tuple(n for n in registration.elr if n != leader)
            self.world.commit_metadata(PartitionChangeRecord(topic_id=KEY.topic_id, partition=0, leader=leader, isr=(leader,), elr=elr))

    def registration(self) -> PartitionRegistration:
        registration = self.world.image.partition(KEY)
        assert registration is not None
        return registration

    def restart(self) -> None:
        if self.world.down:
            node_id = self.rng.choice(sorted(self.world.down))
            registration = self.registration()
            elr = tuple(n for n in registration.elr if n != node_id)
            lossy = self.rng.random() < 0.5 and bool(registration.isr or elr)  # The last complete replica must not lose data.
            self.last_high_watermarks.pop(node_id, None)
            if lossy and elr != registration.elr:
                self.world.commit_metadata(PartitionChangeRecord(topic_id=KEY.topic_id, partition=0, elr=elr))
            self.world.restart(node_id, power_failure=self.rng if lossy else None)
            self.elect_from_elr()

    def fence(self) -> None:
        """Fences a running broker, or unfences it."""
        node_id = self.rng.choice(NODES)
        if node_id in self.world.down:
            return
        if self.world.image.brokers[NodeId(node_id)].fenced:
            self.world.fence(node_id, fenced=False)
            self.elect_from_elr()
        else:
            self.take_out(node_id)

    def blocked(self) -> None:
        self.world.partition_network(tuple(self.rng.sample(NODES, 2)))  # type: ignore[arg-type]

    def heal(self) -> None:
        self.world.heal()
        self.world.metadata_delayed.clear()
        self.world.publish()

    def delay_metadata(self) -> None:
        self.world.metadata_delayed.add(self.rng.choice(NODES))

    def elect(self) -> None:
        candidates = [n for n in self.world.isr() if self.world.image.brokers[NodeId(n)].is_active]
        if candidates:
            self.world.elect(self.rng.choice(candidates))

    # Invariants.

    def running(self) -> list[Node]:
        return [self.world[n] for n in NODES if n not in self.world.down and self.world[n].manager.partition(KEY) is not None]

    def check(self) -> None:
        nodes = self.running()
        for node in nodes:
            partition = node.partition()
            if partition.leader is not None:
                self.true_high_watermark = max(self.true_high_watermark, partition.high_watermark)
            assert partition.log.log_start_offset <= partition.high_watermark <= partition.log.log_end_offset
            assert partition.high_watermark >= self.last_high_watermarks.get(node.node_id, 0), "D7: a high watermark went back"
            self.last_high_watermarks[node.node_id] = partition.high_watermark
        self.check_isr(nodes)
        self.check_logs(nodes)

    def check_isr(self, nodes: list[Node]) -> None:
        registration = self.registration()
        eligible = {*registration.isr, *registration.elr}
        for node in nodes:
            partition = node.partition()
            if node.node_id in eligible:
                assert partition.log.log_end_offset >= self.true_high_watermark, "D2: an electable replica lacks committed records"
            leader = partition.leader
            if leader is not None and leader.epoch == registration.leader_epoch:
                assert registration.leader == node.node_id
                values = node.values()
                for value, response in self.sent.items():
                    if response.times and response.produced.error_code == 0:
                        assert values[response.produced.base_offset] == value, "D1: the leader lacks an acknowledged record"
                if len(leader.isr) >= leader.min_isr:
                    assert leader.maximal_isr >= eligible, "D3: an electable replica is not counted"

    def check_logs(self, nodes: list[Node]) -> None:
        logs = [(node.partition().high_watermark, node.records()) for node in nodes]
        for high_watermark, records in logs:
            assert [epoch for epoch, _ in records] == sorted(epoch for epoch, _ in records), "D12"
            for other_high_watermark, others in logs:
                committed = min(high_watermark, other_high_watermark)
                assert records[:committed] == others[:committed], "D4: committed records differ"
                same = [index for index, (one, other) in enumerate(zip(records, others, strict=False)) if one[0] == other[0]]
                assert all(records[index] == others[index] for index in same), "D4: one epoch, one offset, two records"

    def finish(self) -> None:
        """Removes all faults and checks that the cluster makes progress."""
        world = self.world
        self.heal()
        for node_id in NODES:
            if node_id in world.down:
                self.last_high_watermarks.pop(node_id, None)
                world.restart(node_id)
            elif world.image.brokers[NodeId(node_id)].fenced:
                world.fence(node_id, fenced=False)
            self.elect_from_elr()
        world.advance(8_000, step_ms=50)
        self.check()
        assert sorted(world.isr()) == list(NODES)
        logs = [world[n].records() for n in NODES]
        assert logs[0] == logs[1] == logs[2]
        assert all(world[n].partition().high_watermark == len(logs[0]) for n in NODES)
        assert all(response.times == 1 for _, response in self.waiting)


@pytest.mark.slow
@pytest.mark.parametrize("first_seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(10, 100, 10))])
def test_no_acknowledged_record_is_lost(first_seed: int) -> None:
    for seed in range(first_seed, first_seed + 10):
        run(seed)


def run(seed: int) -> None:
    """Runs one walk."""
    walk = Walk(random.Random(seed))
    walk.world.slow_replies = True
    walk.world.create_topic()
    try:
        for _ in range(STEPS):
            walk.step()
            walk.check()
        walk.finish()
    except AssertionError as error:
        raise AssertionError(f"seed {seed}: {error}") from error
