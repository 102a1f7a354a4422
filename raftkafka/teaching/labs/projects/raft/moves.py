"""The moves of the search in the Raft project.

Most moves let one node win an election or stay the leader, give it commands, and let it reach only some followers. A few such moves make
logs that differ in every way that the protocol allows. Since the network may delay and duplicate any message, a move can also deliver a
copy of any earlier message at the moment when its receiver has changed.
"""

from __future__ import annotations

import random
from collections import defaultdict
from collections.abc import Hashable, Sequence
from itertools import combinations

from raftkafka.teaching.labs.projects.interface import CLIENT, Host, Message, sender_state_of
from raftkafka.teaching.labs.projects.raft.checker import CRASH_STAGE, last_entry_of
from raftkafka.teaching.labs.projects.raft.driver import RaftDriver
from raftkafka.teaching.labs.projects.run import DELIVER, DROP, ProjectRun
from raftkafka.teaching.labs.projects.search.observer import Event, message_kind
from raftkafka.teaching.labs.projects.search.player import Link, Player, links_text, log_relation
from raftkafka.teaching.labs.projects.search.schedule import Schedule

ELECTION_MS = 900
"""Long enough for a former leader to step down and time out, and for followers that ignore candidates while they have a leader."""
REPAIR_MS = 1_000
ROUND_TRIP_MS = 25
LATE_COPIES = 8


class RaftPlayer(Player):
    def __init__(self, run: ProjectRun, schedule: Schedule) -> None:
        super().__init__(run, schedule)
        self._links: set[Link] = set()
        """The links that deliver messages."""
        self._unreached: set[int] = set()
        """The voters that get no AppendEntries from the winner of the current election."""
        self._term_before_election = 0
        self._sent: dict[Host, dict[Hashable, list[Message]]] = defaultdict(dict)
        """The first and the last message of each kind, sender and term, by receiver."""

    def start(self) -> None:
        self._raft = RaftDriver(self.run, rule=self._fate)
        self._checker = self._raft.checker

    def make_move(self, rng: random.Random) -> None:
        if self._checker.stage >= CRASH_STAGE:
            self._crash_and_restart(rng)
        if rng.random() < 0.15:
            self.hold_type(rng, rng.choice(list(self.run.nodes)))
        late_events = rng.sample(list(Event), rng.choice((0, 0, 1, 2, 4)))
        late_rng = random.Random(rng.random())

        def send_copies_after_event(actor: int, events: list[Event]) -> None:
            for event in events:
                if event in late_events and late_rng.random() < 0.6:
                    late_events.remove(event)
                    self._deliver_late_copies(late_rng, actor)

        self.observer.listeners.append(send_copies_after_event)
        self._lead(rng)
        self.observer.listeners.remove(send_copies_after_event)
        if rng.random() < 0.3:
            self._deliver_late_copies(rng, rng.choice([*self._leaders(), *self.running_nodes()]))
            self.run.wait(ROUND_TRIP_MS)

    def measure_batches(self) -> None:
        self._connect(_all_links([1, 2]))
        if not self._raft.elect(1, must_win=False):
            return
        self._raft.write(1, self.schedule.burst)
        self.run.wait(200)
        self._connect(_all_links(list(self.run.nodes)))
        self.run.wait_until(lambda: len(self.run.nodes[3].log) > 1, REPAIR_MS)
        self.run.wait(200)

    def check_recovery(self, rng: random.Random) -> None:
        majority = sorted(rng.sample(list(self.run.nodes), self._checker.majority))
        for node_id in majority:
            self.revive(node_id)
        self._connect(_all_links(majority))
        self.run.favour(None)
        self._raft.await_leader(majority)
        if self._checker.stage > 1:
            self._raft.commit(majority)
        self.run.note_network("search-heals")
        self._raft.finish()

    def situation(self) -> Hashable:
        checker = self._checker
        leader = checker.leader()
        if leader is None:
            terms = {node.stored["current_term"] for node in self.run.nodes.values()}
            return len(self.run.nodes), len(terms), len(checker.candidates[max(terms)]), bool(self.down)
        log = self.run.nodes[leader].log
        followers = {
            (log_relation(node.log, log), node.id in self.observer.former_leaders) for node in self.run.nodes.values() if node.id != leader
        }
        uncommitted_terms = {term for term, _ in log[len(checker.committed) :]}
        has_old_uncommitted = bool(uncommitted_terms - {checker.leading[leader]})
        overwritten = self.observer.overwritten_leaders
        return len(self.run.nodes), frozenset(followers), has_old_uncommitted, bool(overwritten), leader in overwritten

    # Elections and replication

    def _lead(self, rng: random.Random) -> None:
        leaders = self._leaders()
        kinds = ("elect", "replicate", "compete", "roam")
        weights = (4, 1, 3, 2) if self._checker.stage == 1 else (10, 8, 1, 1)
        (kind,) = rng.choices(kinds, weights)
        if kind == "compete":
            self._compete(rng)
        elif kind == "roam":
            self._roam(rng)
        elif kind == "replicate" and leaders:
            newest = self._checker.leader()
            leader = newest if newest in leaders and rng.random() < 0.8 else rng.choice(leaders)
            self._replicate(rng, leader, self._choose_followers(rng, leader))
        else:
            self._elect(rng)

    def _elect(self, rng: random.Random) -> None:
        """Lets one node ask some others for their votes. If it wins, it replicates to a set of followers that is chosen separately."""
        candidate = self._choose_candidate(rng)
        voters = self._choose_voters(rng, candidate)
        followers = self._choose_followers(rng, candidate)
        self._connect(_star(candidate, voters))
        self._unreached = set(voters) - set(followers)
        self._term_before_election = max(self._checker.leaders, default=0)
        self.run.favour(candidate)
        willing = set(voters) & set(self._willing_voters(candidate))
        can_win = len(willing) + 1 >= self._checker.majority
        has_won = self.run.wait_until(
            lambda: self._checker.leading.get(candidate, 0) > self._term_before_election, ELECTION_MS if can_win else ELECTION_MS // 3
        )
        if has_won:
            self._replicate(rng, candidate, followers)

    def _replicate(self, rng: random.Random, leader: int, followers: list[int]) -> None:
        """Gives a leader commands, and lets it reach some followers until they have caught up or something else has happened."""
        unheard = {(follower, leader) for follower in followers if rng.random() < 0.12}
        self._connect(_star(leader, followers) - unheard)
        self.run.favour(leader)
        if rng.random() < 0.15:
            self.run.wait(rng.choice((ROUND_TRIP_MS, 70)))
        self._write(rng, leader)
        self.run.wait(10)
        ending = rng.random()
        if ending < 0.15:
            self.run_steps(rng.randrange(12), 100)
        elif ending < 0.35:
            self.run_until_event(rng.choice((Event.APPEND, Event.TRUNCATION, Event.COMMIT)), 120)
        else:
            nodes = self.run.nodes
            heard = [follower for follower in followers if (follower, leader) not in unheard]
            self.run.wait_until(
                lambda: (
                    leader not in self._checker.leading or all(nodes[follower].log[-1:] == nodes[leader].log[-1:] for follower in heard)
                ),
                REPAIR_MS,
            )
            self.run.wait(rng.choice((ROUND_TRIP_MS, ROUND_TRIP_MS, 70, 120)))

    def _compete(self, rng: random.Random) -> None:
        """Lets two nodes become candidates before any request arrives, so that both often ask for the votes of the same term."""
        running = self.running_nodes()
        self._connect(set())
        for candidate in rng.sample(running, min(2, len(running))):
            self.run.favour(candidate)
            self.run_until_event(Event.NEW_MESSAGE, ELECTION_MS // 2)
        self._roam(rng, copies_for=running)

    def _roam(self, rng: random.Random, copies_for: Sequence[int] = ()) -> None:
        """Lets all timers run on a random network."""
        share = rng.choice((0.4, 0.7, 1.0))
        links = set()
        for one, other in combinations(self.run.nodes, 2):
            if rng.random() < share:
                links |= rng.choice([{(one, other)}, {(other, one)}, *[{(one, other), (other, one)}] * 4])
        self._connect(links)
        self.run.favour(None)
        for node_id in copies_for:
            self._deliver_late_copies(rng, node_id)
        self._write(rng, rng.choice([*self._leaders(), *self.running_nodes()]))
        if rng.random() < 0.5:
            self.run_steps(rng.randrange(1, 20), 350)
        else:
            self.run.wait(rng.choice((50, 150, 350)))

    def _write(self, rng: random.Random, node_id: int) -> None:
        if self._checker.stage == 1:
            return
        self._raft.write(node_id, self.write_count(rng, node_id))
        if rng.random() < 0.2:
            self._raft.write(rng.choice([*self._leaders(), *self.running_nodes()]))

    # Choices

    def _leaders(self) -> list[int]:
        """Returns the running nodes that act as leaders, including those that have been replaced without knowing it."""
        return [node_id for node_id in self.running_nodes() if node_id in self._checker.leading]

    def _willing_voters(self, candidate: int) -> list[int]:
        """Returns the other running nodes whose logs allow them to vote for a candidate."""
        nodes = self.run.nodes
        last_entry = last_entry_of(nodes[candidate].log)
        return [voter for voter in self.running_nodes() if voter != candidate and last_entry_of(nodes[voter].log) <= last_entry]

    def _choose_candidate(self, rng: random.Random) -> int:
        """Prefers a node that can win, one that has led before, and one whose log would overwrite entries of others."""
        running = self.running_nodes()
        weights = []
        for node_id in running:
            willing = self._willing_voters(node_id)
            weight = 1.0 if len(willing) + 1 >= self._checker.majority else 0.12
            if node_id == self._checker.leader():
                weight *= 0.1  # It becomes a candidate only after it has learned of a higher term.
            if node_id in self.observer.former_leaders:
                weight *= 2
            if node_id in self.observer.overwritten_leaders:
                weight *= 3
            log = self.run.nodes[node_id].log
            if any(log_relation(other.log, log).startswith("diverged") for other in self.run.nodes.values()):
                weight *= 2
            weights.append(weight)
        return rng.choices(running, weights)[0]

    def _choose_voters(self, rng: random.Random, candidate: int) -> list[int]:
        """Mostly returns just enough nodes that can vote for a candidate."""
        others = [node_id for node_id in self.running_nodes() if node_id != candidate]
        willing = self._willing_voters(candidate)
        needed = self._checker.majority - 1
        if len(willing) < needed or rng.random() < 0.25:
            return rng.sample(others, rng.randint(min(1, len(others)), len(others)))
        without_leaders = [voter for voter in willing if voter not in self._checker.leading]
        return rng.sample(without_leaders if len(without_leaders) >= needed and rng.random() < 0.7 else willing, needed)

    def _choose_followers(self, rng: random.Random, leader: int) -> list[int]:
        """Mostly returns one follower less than a commit needs, or just enough."""
        others = [node_id for node_id in self.running_nodes() if node_id != leader]
        needed = self._checker.majority - 1
        count = rng.choice((0, needed - 1, needed - 1, needed, needed, needed, needed + 1, len(others)))
        return rng.sample(others, min(count, len(others)))

    # The network and the machines

    def _connect(self, links: set[Link]) -> None:
        self._unreached = set()
        if links != self._links:
            self._links = links
            self.run.note_network("search-connects", links=links_text(links))

    def _fate(self, target: Host, message: Message) -> Sequence[int]:
        if message.sender == CLIENT:
            return DELIVER
        key = message.sender, message_kind(message), sender_state_of(message).epoch
        copies = self._sent[target].setdefault(key, [message])
        copies[1:] = [message]
        if (message.sender, target) not in self._links:
            return DROP
        is_from_winner = message.type == "AppendEntries" and message.term > self._term_before_election
        return DROP if is_from_winner and target in self._unreached else DELIVER

    def _deliver_late_copies(self, rng: random.Random, node_id: int) -> None:
        """Delivers some earlier messages to a node, whether or not they have arrived before. All are of one type, or of any."""
        term = self.run.nodes[node_id].stored["current_term"]
        messages = [message for copies in self._sent[node_id].values() for message in copies]
        if rng.random() < 0.8:  # A higher term would mostly end what the move is about.
            messages = [message for message in messages if sender_state_of(message).epoch <= term]
        if messages and rng.random() < 0.6:
            message_type = rng.choice(messages).type
            messages = [message for message in messages if message.type == message_type]
        for message in rng.sample(messages, min(LATE_COPIES, len(messages))):
            self.run.deliver_copy(node_id, message)

    def _crash_and_restart(self, rng: random.Random) -> None:
        """Cuts the power of some nodes, mostly of the one that made the last step. Most of them restart at once."""
        for node_id in list(self.down):
            if rng.random() < 0.6:
                self.revive(node_id)
        if rng.random() < 0.45:
            running = self.running_nodes()
            some = rng.sample(running, rng.randint(1, len(running)))
            last = [self.observer.last_node]
            for node_id in rng.choice((last, last, last, self._leaders(), some, running)):
                self.stop(node_id, "power-off")
                if rng.random() < 0.8 or len(self.down) >= self._checker.majority:
                    self.revive(node_id)
                    if rng.random() < 0.4:
                        self._deliver_late_copies(rng, node_id)


def _star(center: int, others: Sequence[int]) -> set[Link]:
    """Returns the links between one node and some others, in both directions."""
    return {(center, other) for other in others} | {(other, center) for other in others}


def _all_links(node_ids: Sequence[int]) -> set[Link]:
    return {(one, other) for one in node_ids for other in node_ids if one != other}
