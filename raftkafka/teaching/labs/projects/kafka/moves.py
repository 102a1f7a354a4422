"""The moves of the search in the Kafka project.

A move blocks and opens links, may move the leadership or restart a broker, produces and consumes, and lets the brokers run. A blocked link
holds its messages. When it opens, it delivers all of them, some or none, in their order, so a message can arrive several epochs late.
"""

from __future__ import annotations

import random
from collections.abc import Hashable
from itertools import combinations

from raftkafka.simulation.holds import Envelope, Hold
from raftkafka.teaching.labs.projects.interface import CONTROLLER, name_of
from raftkafka.teaching.labs.projects.kafka.driver import LEADER_CHANGE_STAGE, KafkaDriver
from raftkafka.teaching.labs.projects.run import ProjectRun
from raftkafka.teaching.labs.projects.search.observer import Event
from raftkafka.teaching.labs.projects.search.player import Link, Player, links_text, log_relation
from raftkafka.teaching.labs.projects.search.schedule import Schedule

ISR_STAGE = 2
LONG_MS = 780
"""Long enough for a leader to notice a lagging follower, and for the controller to fence a broker."""
LONG_SHARES = {1: 0.1, 2: 0.4, 3: 0.15}
"""The share of moves that last that long, by stage."""
CATCH_UP_MS = 400


class KafkaPlayer(Player):
    def __init__(self, run: ProjectRun, schedule: Schedule) -> None:
        super().__init__(run, schedule)
        self._blocked: dict[Link, Hold] = {}

    def start(self) -> None:
        self._kafka = KafkaDriver(self.run)
        self._checker = self._kafka.checker
        self._controller = self._kafka.controller

    def make_move(self, rng: random.Random) -> None:
        blocked = self._choose_broker_links(rng)
        if self._checker.stage >= ISR_STAGE:
            blocked |= self._choose_controller_links(rng)
        self._block(rng, blocked)
        if rng.random() < 0.1:
            self.hold_type(rng, rng.choice(list(self.run.nodes)))
        if self._checker.stage >= LEADER_CHANGE_STAGE:
            self._change_leadership(rng)
            if rng.random() < 0.7:
                self.run.wait(10)  # LeaderAndIsr then arrives before the requests.
        if rng.random() < 0.25:
            self.run.wait(rng.choice((30, 60, 120)))
        self._send_requests(rng)
        self._run_brokers(rng)

    def measure_batches(self) -> None:
        rng = random.Random(0)
        self._block(rng, {(3, 1)})
        self.run.wait(120)
        self._kafka.produce(self.schedule.burst)
        self.run.wait(50)
        self._block(rng, set())
        self.run.wait(250)

    def check_recovery(self, rng: random.Random) -> None:
        self._block(rng, set())
        self._kafka.finish()

    def situation(self) -> Hashable:
        controller = self._controller
        leader = self.run.nodes[self._kafka.leader]
        known = controller.known.get(leader.id) or controller.metadata()
        followers = []
        for node in self.run.nodes.values():
            if node is not leader:
                knows_epoch = self._checker.standing_of(node).epoch == controller.leader_epoch
                followers.append((node.id in controller.isr, log_relation(node.log, leader.log), knows_epoch))
        proposed_sizes = [len(isr) - len(known.isr) for isr in self._checker.evidence.proposals[known.partition_epoch]]
        lags_behind_commit = leader.stored["high_watermark"] < len(self._checker.committed)
        return tuple(sorted(followers)), tuple(proposed_sizes[-2:]), lags_behind_commit, known.leader_epoch == controller.leader_epoch

    # The network

    def _choose_broker_links(self, rng: random.Random) -> set[Link]:
        """Returns the links between brokers that are to be blocked. A pair of brokers often keeps its state."""
        blocked: set[Link] = set()
        for one, other in combinations(self.run.nodes, 2):
            both: set[Link] = {(one, other), (other, one)}
            if rng.random() < 0.4:
                blocked |= both & self._blocked.keys()
            else:
                blocked |= rng.choices([set(), both, {(one, other)}, {(other, one)}], weights=(10, 4, 3, 3))[0]
        return blocked

    def _choose_controller_links(self, rng: random.Random) -> set[Link]:
        """Returns the links to and from the controller that are to be blocked. They mostly stay so while a proposal is undecided."""
        blocked: set[Link] = set()
        for broker in self.run.nodes:
            known = self._controller.known.get(broker)
            is_leader = known is not None and known.leader == broker
            has_proposed = known is not None and is_leader and bool(self._checker.evidence.proposals[known.partition_epoch])
            links: list[Link] = [(CONTROLLER, broker), (broker, CONTROLLER)]
            for link in links:
                if link in self._blocked:
                    chance = 0.7 if has_proposed else 0.5
                else:
                    chance = 0.15 if is_leader else 0.1 if link[0] == CONTROLLER else 0
                if rng.random() < chance:
                    blocked.add(link)
        return blocked

    def _block(self, rng: random.Random, links: set[Link]) -> None:
        """Blocks these links and opens all others."""
        if links == self._blocked.keys():
            return
        self.run.note_network("search-blocks", links=links_text(links))
        holds = self.run.world.network.holds
        for link in [link for link in self._blocked if link not in links]:
            hold = self._blocked.pop(link)
            survivors = rng.choices([slice(None), slice(0), slice(1), slice(-1, None)], weights=(4, 3, 1, 2))[0]
            for stream, queue in hold.queues.items():
                hold.queues[stream] = queue[survivors]
            holds.release(hold)
        for link in sorted(links - self._blocked.keys(), key=str):
            self._blocked[link] = _hold_of(link)
            holds.add(self._blocked[link])

    # The brokers

    def _change_leadership(self, rng: random.Random) -> None:
        """Restarts the brokers that are down, and may elect a leader or stop a broker."""
        for broker in list(self.down):
            if rng.random() < 0.6:
                self.revive(broker)
        for node in self.run.nodes.values():
            if rng.random() < 0.25:
                node.flush()
        for _ in range(rng.choice((0, 0, 1, 1, 1, 2))):
            electable = [broker for broker in self._controller.isr if broker not in self.down]
            if electable and rng.random() < 0.6:
                weights = [0.3 if broker == self._controller.leader else 1 for broker in electable]
                self._controller.elect(rng.choices(electable, weights)[0])
                continue
            broker = rng.choice([self.observer.last_node, self._kafka.leader, *self.run.nodes])
            kind = rng.choice(("kill", "kill", "power-off", "power-off", "pause"))
            self.stop(broker, kind)
            if kind != "pause" and rng.random() < 0.75:
                self.revive(broker)

    def _send_requests(self, rng: random.Random) -> None:
        """Produces to and consumes from each broker that acts as the leader, and sometimes another."""
        for broker in self.running_nodes():
            is_leader = self._checker.standing_of(self.run.nodes[broker]).is_leader
            if is_leader or rng.random() < 0.08:
                self._kafka.produce(self.write_count(rng, broker) if is_leader else 1, broker=broker)
                self._kafka.consume(broker=broker, offset=max(0, len(self._checker.committed) - rng.randrange(3)))

    def _run_brokers(self, rng: random.Random) -> None:
        if rng.random() < LONG_SHARES[self._checker.stage]:
            if rng.random() < 0.3:
                self._run_until_proposal()
            else:
                self.run.wait(LONG_MS)
            return
        ending = rng.random()
        if ending < 0.2:
            self.run_steps(rng.randrange(1, 15), 120)
        elif ending < 0.45:
            self.run.wait(8)  # The leader's own append is not the event to wait for.
            self.run_until_event(rng.choice((Event.APPEND, Event.TRUNCATION, Event.COMMIT, Event.COMMIT)), 200)
        else:
            self.run.wait(20)
            self.run.wait_until(self._have_reachable_followers_caught_up, CATCH_UP_MS)
            self.run.wait(rng.choice((0, 30, 60, 110)))

    def _run_until_proposal(self) -> None:
        proposals = self._checker.evidence.proposals[self._controller.partition_epoch]
        count = len(proposals)
        self.run.wait_until(lambda: len(proposals) > count, LONG_MS)

    def _have_reachable_followers_caught_up(self) -> bool:
        leader = self.run.nodes[self._kafka.leader]
        for node in self.run.nodes.values():
            is_reachable = (node.id, leader.id) not in self._blocked and (leader.id, node.id) not in self._blocked
            if is_reachable and node.id not in self.down and node.log[-1:] != leader.log[-1:]:
                return False
        return True


def _hold_of(link: Link) -> Hold:
    source, target = map(name_of, link)

    def takes(envelope: Envelope, stream: Hashable) -> bool:
        return envelope.source == source and envelope.target == target

    return Hold(takes)
