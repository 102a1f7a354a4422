"""The moves of the search in the Kafka project.

A move blocks and opens links, may move the leadership or restart a broker, produces and consumes, and lets the brokers run. The
probabilities have no meaning of their own: they were tuned so that the search finds the bugs of `tests/teaching/labs/projects` quickly.
"""

from __future__ import annotations

import random
from collections.abc import Hashable, Mapping
from itertools import permutations

from raftkafka.teaching.labs.projects.interface import CONTROLLER
from raftkafka.teaching.labs.projects.kafka.checker import KafkaChecker
from raftkafka.teaching.labs.projects.kafka.driver import LEADER_CHANGE_STAGE, KafkaDriver
from raftkafka.teaching.labs.projects.kafka.links import Links, links_of
from raftkafka.teaching.labs.projects.kafka.survey import situation_of, unanswered_proposals
from raftkafka.teaching.labs.projects.run import DELIVER, DROP, ProjectRun
from raftkafka.teaching.labs.projects.search.observer import Event
from raftkafka.teaching.labs.projects.search.player import Player
from raftkafka.teaching.labs.projects.search.schedule import Schedule

ISR_STAGE = 2
LONG_MS = 780
"""Long enough for a leader to notice a lagging follower, and for the controller to fence a broker."""
LONG_SHARES = {1: 0.1, 2: 0.4, 3: 0.15}
"""The share of moves that last that long, by stage."""
CATCH_UP_MS = 400


class KafkaPlayer(Player):
    """Plays a schedule of the Kafka project."""

    RECOVERY_SHARE = 0.8

    def __init__(self, run: ProjectRun, schedule: Schedule) -> None:
        super().__init__(run, schedule)
        assert isinstance(run.checker, KafkaChecker)
        self._checker = run.checker
        self._links = Links(run, run.checker)

    def start(self) -> None:
        self._kafka = KafkaDriver(self.run)
        self._controller = self._kafka.controller
        self.run.rule = lambda target, message: DROP if self.is_lost(message) else DELIVER

    def make_move(self, rng: random.Random) -> None:
        if self._checker.stage >= LEADER_CHANGE_STAGE:
            chance = rng.random()
            if chance < 0.07:
                self._take_turns(rng)
            elif chance < 0.17:
                self._move_leader_away_and_back(rng)
        blocked = self._links.choose_broker_links(rng)
        if self._checker.stage >= ISR_STAGE:
            blocked |= self._links.choose_controller_links(rng)
            self._controller.rejects_next_proposal = rng.random() < 0.12
        if self._checker.stage >= LEADER_CHANGE_STAGE:
            blocked |= self._links.choose_absence(rng)
        self._links.block(rng, blocked)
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
        self._links.block(rng, {(3, 1)})
        self.run.wait(120)
        self._kafka.produce(self.schedule.burst)
        self.run.wait(50)
        self._links.block(rng, set())
        self.run.wait(250)

    def check_recovery(self, rng: random.Random) -> None:
        self.end_faults_on(self.run.nodes)
        self._controller.rejects_next_proposal = False
        is_undecided = bool(unanswered_proposals(self._checker, self._kafka.leader))
        if self._checker.stage >= ISR_STAGE and rng.random() < (0.8 if is_undecided else 0.2):
            self._commit_without_a_follower(rng)
        self._links.block(rng, set())
        self._kafka.finish()

    def situation(self) -> Mapping[str, Hashable]:
        return situation_of(self._checker, self.run.nodes[self._kafka.leader])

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
        self._links.block(rng, {*self._links.blocked, *permutations(self.run.nodes, 2)})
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
        self._links.block(rng, links_of(successor) - {(CONTROLLER, successor)})
        self._produce_and_replicate(rng)
        absent = rng.choice((leader, third, third))
        self._links.block(rng, links_of(absent))
        self._kafka.move_leader(successor)
        self._produce_and_replicate(rng)
        if leader in self._controller.isr:
            self._controller.elect(leader)
        self._links.lose_messages_to(rng, absent)
        self._links.block(rng, self._links.choose_broker_links(rng))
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

    def _commit_without_a_follower(self, rng: random.Random) -> None:
        """Isolates a follower, and demands that the other two brokers commit a record. A healed follower would hide some stalls."""
        leader = self._controller.leader
        if leader is None:
            return
        followers = [broker for broker in self.run.nodes if broker != leader]
        proposals = unanswered_proposals(self._checker, leader)
        joining = [broker for broker in followers if broker not in self._controller.isr and any(broker in isr for isr in proposals)]
        self.run.inject("isolate", rng.choice(joining or followers))
        if proposals:
            # The leader must still repeat its proposal when the reason for it is long gone.
            self._links.block(rng, {*self._links.blocked, (leader, CONTROLLER)})
            self.run.wait(LONG_MS)
            self._links.lose_messages_to(rng, CONTROLLER)
        self._links.block(rng, set())
        self._kafka.commit()

    def _send_requests(self, rng: random.Random) -> None:
        """Produces to and consumes from each broker that acts as the leader, and sometimes another."""
        for broker in self.running_nodes():
            is_leader = self._checker.standing_of(self.run.nodes[broker]).is_leader
            if is_leader or rng.random() < 0.08:
                self._kafka.produce(self.write_count(rng, broker) if is_leader else 1, broker=broker)
                self._kafka.consume(broker=broker, offset=max(0, len(self._checker.committed) - rng.randrange(3)))

    def _run_brokers(self, rng: random.Random) -> None:
        """Runs for long enough to change the ISR, for a few steps, until an event, or until the followers have caught up."""
        is_undecided = bool(unanswered_proposals(self._checker, self._kafka.leader))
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
        self._links.block(rng, set())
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
            is_reachable = (node.id, leader.id) not in self._links.blocked and (leader.id, node.id) not in self._links.blocked
            if is_reachable and node.id not in self.down and node.log[-1:] != leader.log[-1:]:
                return False
        return True
