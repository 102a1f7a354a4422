"""The stub controller of a walk. It elects from the ISR or the eligible leader replicas, and uncleanly if a walk tells it to."""

from __future__ import annotations

import itertools
import random

from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey, TopicId
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC
from raftkafka.metadata.image import PartitionRegistration
from raftkafka.metadata.records import PartitionChangeRecord
from raftkafka.simulation.components.replication.watched_world import MIN_ISR, WatchedWorld
from raftkafka.simulation.components.replication.world import TOPIC

NODES = (NodeId(1), NodeId(2), NodeId(3))
TOPICS = (TOPIC, SHARE_STATE_TOPIC)


class Controller:
    """Manages two partitions: one of an ordinary topic, and one that stores the state of a real share coordinator."""

    def __init__(self, world: WatchedWorld, rng: random.Random) -> None:
        self.world = world
        self.rng = rng
        self.keys: dict[str, PartitionKey] = {}
        self._topic_numbers = itertools.count(1)

    def registration(self, topic: str) -> PartitionRegistration:
        return self.world.registration(self.keys[topic])

    def is_active(self, node_id: NodeId) -> bool:
        return self.world.image.brokers[node_id].is_active

    def change(self, topic: str, **fields: object) -> None:
        self.world.commit_metadata(PartitionChangeRecord(topic_id=self.keys[topic].topic_id, partition=0, **fields))  # type: ignore[arg-type]

    def create_topic(self, topic: str) -> None:
        key = self.keys[topic] = PartitionKey(TopicId(next(self._topic_numbers).to_bytes(16, "big")), 0)
        if topic == SHARE_STATE_TOPIC:
            self.world.state_keys.append(key)
        active = [node_id for node_id in self.rng.sample(NODES, 3) if self.is_active(node_id)]
        self.world.create_topic(*dict.fromkeys((*active, *NODES)), isr=active, key=key, topic=topic)

    def recreate_topic(self, topic: str) -> None:
        if sum(map(self.is_active, NODES)) >= MIN_ISR:
            self.world.histories[self.keys[topic]].lose_electable(self.registration(topic).leader_epoch + 1)
            self.world.delete_topic(self.keys[topic].topic_id)
            self.create_topic(topic)

    def take_out(self, node_id: NodeId) -> None:
        """Fences a broker, and removes it from the ISRs and the leaderships. An ISR may become empty (KIP-966)."""
        self.world.fence(node_id)
        for topic in TOPICS:
            registration = self.registration(topic)
            if node_id in registration.isr:
                isr = tuple(each for each in registration.isr if each != node_id)
                leader = {"leader": self.rng.choice(isr) if isr else NO_NODE} if registration.leader == node_id else {}
                self.change(topic, isr=isr, elr=self.world.elr_after(self.keys[topic], isr), **leader)
        self.elect_where_leaderless()

    def unfence(self, node_id: NodeId) -> None:
        """Unfences a broker, unless it has stopped since this step was planned. Only a heartbeat makes a controller do that."""
        if node_id not in self.world.down:
            self.world.fence(node_id, fenced=False)

    def elect_where_leaderless(self) -> None:
        """Elects an eligible leader replica where the ISR is empty, or any replica if none is eligible."""
        for topic in TOPICS:
            registration = self.registration(topic)
            if registration.isr:
                continue
            if not registration.elr:
                self.elect_uncleanly(topic)
            elif eligible := list(filter(self.is_active, registration.elr)):
                leader = self.rng.choice(eligible)
                self.change(topic, leader=leader, isr=(leader,), elr=tuple(each for each in registration.elr if each != leader))

    def elect(self, topic: str) -> None:
        if isr := self.registration(topic).isr:
            self.change(topic, leader=self.rng.choice(isr))

    def prefer(self, node_id: NodeId) -> None:
        if node_id in self.registration(TOPIC).isr:
            self.change(TOPIC, leader=node_id)

    def elect_uncleanly(self, topic: str) -> None:
        """Elects a replica that may lack committed records, as if all the others had been fenced."""
        key, registration = self.keys[topic], self.registration(topic)
        history = self.world.histories[key]
        if candidates := [each for each in registration.replicas if each not in history.electable and each not in self.world.down]:
            leader = self.rng.choice(candidates)
            if not self.is_active(leader):
                self.world.fence(leader, fenced=False)
            history.lose_electable(registration.leader_epoch + 1)
            self.world.unclean_epochs[key].append(registration.leader_epoch + 1)
            self.change(topic, leader=leader, isr=(leader,), elr=())

    def reassign(self, topic: str) -> None:
        """Adds the missing replica, or removes one if the ISR stays large enough. A removal begins a new leader epoch."""
        registration = self.registration(topic)
        if len(registration.replicas) < len(NODES):
            self.change(topic, replicas=NODES)
            return
        removed = self.rng.choice((registration.leader, *NODES))
        isr = tuple(each for each in registration.isr if each != removed)
        if len(isr) >= MIN_ISR:
            leader = registration.leader if registration.leader in isr else self.rng.choice(isr)
            self.change(topic, replicas=tuple(each for each in NODES if each != removed), isr=isr, leader=leader)
