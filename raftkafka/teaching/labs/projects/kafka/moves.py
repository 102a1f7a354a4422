"""The moves of the search in the Kafka project.

A move blocks and opens links, may move the leadership or restart a broker, produces and consumes, and lets the brokers run. A blocked link
holds its messages. When it opens, it delivers all of them, some or none, in their order, so a message can arrive several epochs late.
"""

from __future__ import annotations

import random
from collections.abc import Hashable, Mapping
from itertools import combinations, permutations

from raftkafka.simulation.holds import Envelope, Hold
from raftkafka.teaching.labs.projects.checker import common_length
from raftkafka.teaching.labs.projects.interface import CONTROLLER, name_of
from raftkafka.teaching.labs.projects.kafka.driver import LEADER_CHANGE_STAGE, KafkaDriver
from raftkafka.teaching.labs.projects.node import Node
from raftkafka.teaching.labs.projects.run import DELIVER, DROP, ProjectRun
from raftkafka.teaching.labs.projects.search.observer import Event
from raftkafka.teaching.labs.projects.search.player import Link, Player, has_diverged, links_text, log_relation
from raftkafka.teaching.labs.projects.search.schedule import Schedule

BROKERS = (1, 2, 3)
ISR_STAGE = 2
LONG_MS = 780
"""Long enough for a leader to notice a lagging follower, and for the controller to fence a broker."""
LONG_SHARES = {1: 0.1, 2: 0.4, 3: 0.15}
"""The share of moves that last that long, by stage."""
CATCH_UP_MS = 400


class KafkaPlayer(Player):
    RECOVERY_SHARE = 0.8

    def __init__(self, run: ProjectRun, schedule: Schedule) -> None:
        super().__init__(run, schedule)
        self._blocked: dict[Link, Hold] = {}
        self._absent: int | None = None
        """A broker that hears nothing, not even from the controller, for a few moves."""

    def start(self) -> None:
        self._kafka = KafkaDriver(self.run)
        self._checker = self._kafka.checker
        self._controller = self._kafka.controller
        self.run.rule = lambda target, message: DROP if self.is_lost(message) else DELIVER

    def make_move(self, rng: random.Random) -> None:
        if self._checker.stage >= LEADER_CHANGE_STAGE:
            chance = rng.random()
            if chance < 0.07:
                self._take_turns(rng)
            elif chance < 0.17:
                self._move_leader_away_and_back(rng)
        blocked = self._choose_broker_links(rng)
        if self._checker.stage >= ISR_STAGE:
            blocked |= self._choose_controller_links(rng)
        if self._checker.stage >= LEADER_CHANGE_STAGE:
            blocked |= self._choose_absence(rng)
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
        self.end_faults_on(self.run.nodes)
        self._kafka.finish()

    def situation(self) -> Mapping[str, Hashable]:
        controller = self._controller
        leader = self.run.nodes[self._kafka.leader]
        followers = [node for node in self.run.nodes.values() if node is not leader]
        known = controller.known.get(leader.id) or controller.metadata()
        logs = sorted((node.id in controller.isr, log_relation(node.log, leader.log)) for node in followers)
        changes = [(len(set(isr) - set(known.isr)), len(set(known.isr) - set(isr))) for isr in self._proposals_of(leader.id)]
        situation: dict[str, Hashable] = {"logs": tuple(logs), "proposals": (len(known.isr), *changes[-2:])}
        if self._checker.stage >= LEADER_CHANGE_STAGE:
            leader_epoch = self._checker.standing_of(leader).epoch
            epochs = [self._checker.standing_of(node).epoch for node in followers]
            views = sorted((epoch < leader_epoch, epoch > leader_epoch) for epoch in epochs)
            situation["epochs"] = (*views, min(2, controller.leader_epoch - leader_epoch), len(controller.isr))
            watermark = leader.stored["high_watermark"]
            has_lost = any(node.stored["high_watermark"] > common_length(node.log, leader.log) for node in followers)
            situation["divergence"] = max(self._divergence(node, leader) for node in followers)
            situation["memories"] = max(self._memory_of(node) for node in followers)
            situation["watermarks"] = (watermark < len(self._checker.committed), watermark < len(leader.log), has_lost, len(controller.isr))
        return situation

    def _divergence(self, follower: Node, leader: Node) -> tuple[int, int, bool]:
        """Returns how many epochs each log has after the common prefix, and whether the leader has committed any of its own."""
        matching = common_length(follower.log, leader.log)
        own_epochs = {epoch for epoch, _ in follower.log[matching:]}
        leader_epochs = {epoch for epoch, _ in leader.log[matching:]}
        return min(2, len(own_epochs)), min(2, len(leader_epochs)), leader.stored["high_watermark"] > matching

    def _memory_of(self, follower: Node) -> tuple[bool, bool, bool, int]:
        """Returns how outdated a follower's view is. It is worst if the leader that it knows has since replaced records of its own."""
        known = self._controller.known.get(follower.id)
        if known is None or known.leader in (None, follower.id):
            return False, False, False, 0
        missed_epochs = min(2, self._controller.leader_epoch - known.leader_epoch)
        is_replaced = missed_epochs > 0 and has_diverged(follower.log, self.run.nodes[known.leader].log)
        has_uncommitted = len(follower.log) > len(self._checker.committed)
        return is_replaced, has_uncommitted, known.leader == self._controller.leader, missed_epochs

    def _proposals_of(self, broker: int) -> list[list[int]]:
        """Returns the ISRs that a broker has proposed and for which it has no answer."""
        known = self._controller.known.get(broker)
        if known is None or known.leader != broker:
            return []
        return self._checker.evidence.proposals[known.partition_epoch]

    # The network

    def _choose_broker_links(self, rng: random.Random) -> set[Link]:
        """Returns the links between brokers that are to be blocked. A pair of brokers often keeps its state."""
        blocked: set[Link] = set()
        if rng.random() < 0.15:
            return blocked
        for one, other in combinations(self.run.nodes, 2):
            both: set[Link] = {(one, other), (other, one)}
            if rng.random() < 0.4:
                blocked |= both & self._blocked.keys()
            else:
                choices: list[set[Link]] = [set(), both, {(one, other)}, {(other, one)}]
                blocked |= rng.choices(choices, weights=(10, 4, 3, 3))[0]
        return blocked

    def _choose_controller_links(self, rng: random.Random) -> set[Link]:
        """Returns the links to and from the controller that are to be blocked. They mostly stay so while a proposal is undecided."""
        blocked: set[Link] = set()
        for broker in self.run.nodes:
            is_leader = self._checker.standing_of(self.run.nodes[broker]).is_leader
            has_proposed = bool(self._proposals_of(broker))
            links: list[Link] = [(CONTROLLER, broker), (broker, CONTROLLER)]
            for link in links:
                if link in self._blocked:
                    chance = 0.85 if has_proposed else 0.5
                else:
                    chance = 0.2 if is_leader else 0.1 if link[0] == CONTROLLER else 0
                if rng.random() < chance:
                    blocked.add(link)
        return blocked

    def _choose_absence(self, rng: random.Random) -> set[Link]:
        """Returns the links to a broker that is absent. When it returns, it may have missed whole leader epochs."""
        if self._absent is None:
            self._absent = rng.choice(list(self.run.nodes)) if rng.random() < 0.15 else None
        elif rng.random() < (0.8 if self._has_wrong_memories(self._absent) else 0.2):
            self._lose_messages_to(rng, self._absent)
            self._absent = None
        if self._absent is None:
            return set()
        return {link for link in _links_of(self._absent) if link[1] == self._absent}

    def _lose_messages_to(self, rng: random.Random, broker: int) -> None:
        """Discards what most of the blocked links to a broker hold."""
        for (_, target), hold in self._blocked.items():
            if target == broker and rng.random() < 0.8:
                hold.queues.clear()

    def _has_wrong_memories(self, broker: int) -> bool:
        """Returns whether the leader that a broker knows has lost its leadership and regained it, without that broker noticing."""
        _, _, is_same_leader, missed_epochs = self._memory_of(self.run.nodes[broker])
        return is_same_leader and missed_epochs > 1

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
        if rng.random() < 0.06:
            self._cut_all_power(rng)
            return
        for _ in range(rng.choice((0, 0, 1, 1, 1, 2))):
            electable = [broker for broker in self._controller.isr if broker not in self.down]
            if electable and rng.random() < 0.6:
                # A leader that some broker still believes in is preferred, so that leadership often moves away and back.
                believed = [known.leader for known in self._controller.known.values()]
                weights = [0.3 if broker == self._controller.leader else 3 if broker in believed else 1 for broker in electable]
                self._controller.elect(rng.choices(electable, weights)[0])
                continue
            broker = rng.choice([self.observer.last_node, self._kafka.leader, *self.run.nodes])
            kind = rng.choice(("kill", "kill", "power-off", "power-off", "pause"))
            self.stop(broker, kind)
            if kind != "pause" and rng.random() < 0.75:
                self.revive(broker)

    def _take_turns(self, rng: random.Random) -> None:
        """Lets several leaders in a row append records that no follower fetches, so that the logs diverge in several epochs."""
        self._block(rng, {*self._blocked, *permutations(self.run.nodes, 2)})
        for _ in range(rng.randint(2, 4)):
            others = [broker for broker in self._controller.isr if broker != self._controller.leader and broker not in self.down]
            if others:
                self._kafka.move_leader(rng.choice(others))
                self._kafka.produce(rng.randint(1, 3))
                self.run.wait(10)

    def _move_leader_away_and_back(self, rng: random.Random) -> None:
        """Lets another broker lead for a while and overwrite records. Either the leader or the third broker does not learn of that."""
        leader = self._kafka.leader
        successors = [broker for broker in self._controller.isr if broker != leader and broker not in self.down]
        if not successors or leader in self.down:
            return
        successor = rng.choice(successors)
        (third,) = set(self.run.nodes) - {leader, successor}
        self._block(rng, _links_of(successor) - {(CONTROLLER, successor)})
        self._produce_and_replicate(rng)
        absent = rng.choice((leader, third, third))
        self._block(rng, _links_of(absent))
        self._kafka.move_leader(successor)
        self._produce_and_replicate(rng)
        if leader in self._controller.isr:
            self._controller.elect(leader)
        self._lose_messages_to(rng, absent)
        self._block(rng, self._choose_broker_links(rng))
        self.run.wait(rng.choice((10, 120)))

    def _cut_all_power(self, rng: random.Random) -> None:
        """Restarts all brokers after a power failure. The last one to return leads, and the others may have records that it has lost."""
        if rng.random() < 0.7:
            self._run_until_follower_commits(rng)
        for broker in self.run.nodes:
            self.revive(broker)
            if rng.random() < 0.5:
                self.run.nodes[broker].flush()
            self.stop(broker, "power-off")
        for broker in rng.sample(list(self.run.nodes), len(self.run.nodes)):
            self.revive(broker)

    def _send_requests(self, rng: random.Random) -> None:
        """Produces to and consumes from each broker that acts as the leader, and sometimes another."""
        for broker in self.running_nodes():
            is_leader = self._checker.standing_of(self.run.nodes[broker]).is_leader
            if is_leader or rng.random() < 0.08:
                self._kafka.produce(self.write_count(rng, broker) if is_leader else 1, broker=broker)
                self._kafka.consume(broker=broker, offset=max(0, len(self._checker.committed) - rng.randrange(3)))

    def _run_brokers(self, rng: random.Random) -> None:
        is_undecided = bool(self._proposals_of(self._kafka.leader))
        if rng.random() < (0.5 if is_undecided else LONG_SHARES[self._checker.stage]):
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

    def _run_until_follower_commits(self, rng: random.Random) -> None:
        """Produces on a healthy network, and stops at the step in which a follower learns that a new record is committed."""
        self._block(rng, set())
        self.run.wait(20)
        leader = self.run.nodes[self._kafka.leader]
        followers = [node for node in self.run.nodes.values() if node is not leader]
        end_offset = len(leader.log)
        self._kafka.produce(rng.randint(1, 3))
        self.run.wait_until(lambda: any(node.stored["high_watermark"] > end_offset for node in followers), CATCH_UP_MS)

    def _produce_and_replicate(self, rng: random.Random) -> None:
        self._kafka.produce(rng.randint(1, 4))
        self.run.wait(20)
        self.run.wait_until(self._have_reachable_followers_caught_up, CATCH_UP_MS)
        self.run.wait(rng.choice((0, 60)))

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


def _links_of(broker: int) -> set[Link]:
    """Returns the links between a broker and the others, and the one from the controller."""
    others = [other for other in BROKERS if other != broker]
    return {(CONTROLLER, broker), *((broker, other) for other in others), *((other, broker) for other in others)}


def _hold_of(link: Link) -> Hold:
    source, target = map(name_of, link)

    def takes(envelope: Envelope, stream: Hashable) -> bool:
        return envelope.source == source and envelope.target == target

    return Hold(takes)
