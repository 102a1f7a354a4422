"""The moves of the search in the Raft project.

Most moves let one node win an election or stay the leader, give it commands, and let it reach only some followers. A few such moves make
logs that differ in every way that the protocol allows. `survey` chooses the nodes, and `late_copies` adds old messages. The probabilities
have no meaning of their own: they were tuned so that the search finds the bugs of `tests/teaching/labs/projects` quickly.
"""

from __future__ import annotations

import random
from collections.abc import Hashable, Mapping, Sequence
from itertools import combinations, permutations

from raftkafka.teaching.labs.projects.interface import CLIENT, Host, Message
from raftkafka.teaching.labs.projects.raft.checker import CRASH_STAGE, LEADER_REQUESTS, RaftChecker
from raftkafka.teaching.labs.projects.raft.driver import RaftDriver
from raftkafka.teaching.labs.projects.raft.late_copies import LateCopies
from raftkafka.teaching.labs.projects.raft.survey import Staleness, Survey
from raftkafka.teaching.labs.projects.run import DELIVER, DROP, ProjectRun
from raftkafka.teaching.labs.projects.search.observer import Event
from raftkafka.teaching.labs.projects.search.player import Link, Player, links_text
from raftkafka.teaching.labs.projects.search.schedule import Schedule

ELECTION_MS = 900
"""Long enough for a former leader to step down and time out, and for followers that ignore candidates while they have a leader."""
REPAIR_MS = 1_000
ROUND_TRIP_MS = 25
WRITE_MS = 5
"""By then, most commands have reached the leader, and few responses have."""
LATE_TIMERS_MS = 60
"""Long enough for followers that respond only after a timed sync."""
HEARTBEAT_MS = 110
"""Long enough for one heartbeat in nearly every design."""


class RaftPlayer(Player):
    """Plays a schedule of the Raft project."""

    RECOVERY_SHARE = 0.35

    def __init__(self, run: ProjectRun, schedule: Schedule) -> None:
        super().__init__(run, schedule)
        assert isinstance(run.checker, RaftChecker)
        self._checker = run.checker
        self._survey = Survey(self, run.checker)
        self._late = LateCopies(run, run.checker)
        self._links: set[Link] = set()
        """The links that deliver messages."""
        self._unreached: set[int] = set()
        """The voters that get no AppendEntries from the winner of the current election."""
        self._term_before_election = 0
        self._delays_vote_requests = False
        self._voters_need_timers = False
        """Whether an election has succeeded only after the voters' short timers ran, as in a design that responds on a tick."""

    def start(self) -> None:
        self._raft = RaftDriver(self.run, rule=self._fate)

    def make_move(self, rng: random.Random) -> None:
        if self._checker.stage >= CRASH_STAGE:
            self._crash_and_restart(rng)
        if rng.random() < 0.15:
            self.hold_type(rng, rng.choice(list(self.run.nodes)))
        late_events = rng.sample(list(Event), rng.choice((0, 0, 1, 2, 4)))
        late_rng = random.Random(rng.getrandbits(64))  # A float as a seed would give other numbers in a browser.

        def send_copies_after_event(actor: int, events: list[Event]) -> None:
            for event in events:
                if event in late_events and late_rng.random() < 0.6:
                    late_events.remove(event)
                    self._late.deliver_some(late_rng, actor)

        self.observer.listeners.append(send_copies_after_event)
        self._lead(rng)
        self.observer.listeners.remove(send_copies_after_event)
        if rng.random() < 0.35:
            for node_id in rng.choices([*self._survey.leaders(), *self.running_nodes()], k=2):
                self._late.deliver_some(rng, node_id)
            self.run.wait(ROUND_TRIP_MS)

    def measure_batches(self) -> None:
        self._connect(star(1, [2]))
        if not self._raft.elect(1, must_win=False):
            return
        self._raft.write(1, self.schedule.burst)
        self.run.wait(200)
        self._connect(set(permutations(self.run.nodes, 2)))
        self.run.wait_until(lambda: len(self.run.nodes[3].log) > 1, REPAIR_MS)
        self.run.wait(200)

    def check_recovery(self, rng: random.Random) -> None:
        leader = self._checker.leader()
        if leader is None or rng.random() < 0.3:
            self._demand_progress(rng, None, [])
        else:
            self._demand_progress(rng, leader, self._survey.diverged_from(leader)[:1])
        self.run.note_network("search-heals")
        self._raft.finish()

    def situation(self) -> Mapping[str, Hashable]:
        return self._survey.situation()

    # Elections and replication

    def _lead(self, rng: random.Random) -> None:
        """Makes the main part of a move, which is one of four kinds."""
        leaders = self._survey.leaders()
        kinds = ("elect", "replicate", "compete", "random")
        weights = (4, 1, 3, 2) if self._checker.stage == 1 else (10, 8, 1, 1)
        (kind,) = rng.choices(kinds, weights)
        if kind == "compete":
            self._compete(rng)
        elif kind == "random":
            self._run_on_random_network(rng)
        elif kind == "replicate" and leaders:
            newest = self._checker.leader()
            leader = newest if newest in leaders and rng.random() < 0.8 else rng.choice(leaders)
            self._replicate(rng, leader, self._survey.choose_followers(rng, leader))
        else:
            self._elect(rng)

    def _elect(self, rng: random.Random) -> None:
        """Lets one node ask some others for their votes. If it wins, it replicates to a set of followers that is chosen separately."""
        candidate = self._survey.choose_candidate(rng)
        voters = self._survey.choose_voters(rng, candidate)
        followers = self._survey.choose_followers(rng, candidate)
        self._connect(star(candidate, voters))
        self._unreached = set(voters) - set(followers)
        self._term_before_election = max(self._checker.leaders, default=0)
        has_won = self._await_election(candidate, voters)
        for node_id in self.running_nodes():
            if node_id != candidate and node_id not in voters and rng.random() < 0.5:
                self._late.deliver_newest_vote_requests(rng, node_id)
            if self.run.nodes[node_id].stored["voted_for"] is None and rng.random() < 0.5:
                self._late.deliver_old_vote_requests(node_id)
        if not has_won:
            return
        if self._survey.staleness_of(candidate) >= Staleness.TRUNCATED and self._survey.diverged_from(candidate) and rng.random() < 0.25:
            self._demand_progress(rng, candidate, [rng.choice(self._survey.diverged_from(candidate))])
            return
        if self._survey.staleness_of(candidate) >= Staleness.SHORTER and rng.random() < 0.4:
            self._provoke_late_rejections(rng, candidate)
        self._replicate(rng, candidate, followers)
        needed = self._checker.majority - 1
        if len(followers) >= needed and rng.random() < 0.4:
            # The term then has committed entries, and after them others that a later leader can overwrite.
            self._replicate(rng, candidate, followers[: rng.choice((0, needed - 1, needed - 1))])

    def _provoke_late_rejections(self, rng: random.Random, leader: int) -> None:
        """Lets the others reject requests of a leader's earlier terms. They get no new request, which would correct the leader."""
        others = [node_id for node_id in self.running_nodes() if node_id != leader]
        self._connect({(node_id, leader) for node_id in others})
        self._run_timers_of(leader, others)
        for node_id in others:
            self._late.deliver_newest_vote_requests(rng, node_id)
        self.run.wait(2 * WRITE_MS)
        for node_id in others:
            self._late.deliver_old_requests(rng, leader, node_id)
        self.run.wait(HEARTBEAT_MS)

    def _await_election(self, candidate: int, voters: list[int]) -> bool:
        """Runs until a candidate has won or probably never will, and returns whether it has won.

        The voters' timers wait, so that they start no elections. If the candidate wins only once they run, they run in all later elections.
        """
        willing = set(voters) & set(self._survey.willing_voters(candidate))
        can_win = len(willing) + 1 >= self._checker.majority
        timeout_ms = ELECTION_MS if can_win else ELECTION_MS // 3

        def has_won() -> bool:
            return self._checker.leading.get(candidate, 0) > self._term_before_election

        if not self._voters_need_timers:
            self._run_timers_of(candidate, [])
            self.run.wait_until(has_won, timeout_ms)
            if has_won() or not can_win:
                return has_won()
        self._run_timers_of(candidate, voters)
        if self.run.wait_until(has_won, timeout_ms):
            self._voters_need_timers = True
        return has_won()

    def _run_timers_of(self, favoured: int, others: list[int]) -> None:
        """Lets all timers of one node fire, and the short timers of some others."""
        self.run.favour(favoured, without_timers=set(self.run.nodes) - {favoured, *others})

    def _replicate(self, rng: random.Random, leader: int, followers: list[int]) -> None:
        """Gives a leader commands, and lets it reach some followers until they have caught up or something else has happened."""
        lacks_majority = len(followers) + 1 < self._checker.majority
        unheard = [follower for follower in followers if rng.random() < 0.12]
        self._connect(star(leader, followers) - {(follower, leader) for follower in unheard})
        self._run_timers_of(leader, [])
        for follower in followers:
            if rng.random() < 0.4:
                self._late.deliver_last_request_of_former_leader(follower, leader)
        if rng.random() < 0.15:
            self.run.wait(rng.choice((ROUND_TRIP_MS, 70)))
        self._write_to_leader(rng, leader, followers, lacks_majority=lacks_majority)
        # A follower without timers keeps whatever it has put off, such as a sync or a response, until a later move.
        with_timers = [follower for follower in followers if rng.random() < (0.55 if lacks_majority else 0.85)]
        self._run_timers_of(leader, with_timers)
        self._end_replication(rng, leader, [follower for follower in with_timers if follower not in unheard])

    def _write_to_leader(self, rng: random.Random, leader: int, followers: list[int], *, lacks_majority: bool) -> None:
        """Gives a leader commands. Before its followers respond, old messages may arrive, or its timers may be late."""
        has_late_timers = rng.random() < 0.15
        if has_late_timers:
            self.run.favour(leader, without_timers=set(self.run.nodes) - set(followers))
        self._write(rng, leader, lacks_majority=lacks_majority)
        self.run.wait(WRITE_MS)
        if rng.random() < (0.7 if leader in self.observer.lost_as_leader else 0.3):
            self._late.deliver_old_responses(leader)
        if followers and rng.random() < 0.2:
            self._late.deliver_old_requests(rng, leader, rng.choice(followers))
        self.run.wait(LATE_TIMERS_MS if has_late_timers else WRITE_MS)

    def _end_replication(self, rng: random.Random, leader: int, followers: list[int]) -> None:
        """Ends a move at once, after a few steps, at an event, or when these followers have caught up."""
        ending = rng.random()
        if self.is_lossy and ending < 0.7:
            return  # The followers keep their gaps, because the leader has no time to send the lost entries again.
        if ending < 0.15:
            self.run_steps(rng.randrange(12), 100)
        elif ending < 0.35:
            self.run_until_event(rng.choice((Event.APPEND, Event.TRUNCATION, Event.COMMIT)), 120)
        else:
            self._await_repair(rng, leader, followers)
            self.run.wait(rng.choice((ROUND_TRIP_MS, ROUND_TRIP_MS, 70, 120)))

    def _await_repair(self, rng: random.Random, leader: int, followers: list[int]) -> None:
        """Waits until some followers have a leader's log. If one seems stuck, the move demands a commit that needs that follower."""
        nodes = self.run.nodes

        def lagging() -> list[int]:
            if leader not in self._checker.leading:
                return []
            return [follower for follower in followers if nodes[follower].log[-1:] != nodes[leader].log[-1:]]

        if not self.run.wait_until(lambda: not lagging(), REPAIR_MS):
            self._demand_progress(rng, leader, lagging()[:1])

    def _demand_progress(self, rng: random.Random, leader: int | None, members: list[int]) -> None:
        """Connects a majority with these members, which must then commit. It tries to keep the leader, whose state is under test."""
        nodes = self.run.nodes
        first = [*members] if leader is None else [leader, *members]
        others = rng.sample([node_id for node_id in nodes if node_id not in first], len(nodes) - len(first))
        if leader is not None:
            others.sort(key=lambda node_id: nodes[node_id].stored["current_term"] > nodes[leader].stored["current_term"])
        majority = sorted([*first, *others][: self._checker.majority])
        self.end_faults_on(majority)
        self._connect(set(permutations(majority, 2)))
        if leader is not None:
            self._run_timers_of(leader, [])
            self.run.wait(HEARTBEAT_MS)
        self.run.favour(None, without_timers=set(nodes) - set(majority))
        self._raft.await_leader(majority)
        if self._checker.stage > 1:
            self._raft.commit(majority)

    def _compete(self, rng: random.Random) -> None:
        """Lets two nodes become candidates before any RequestVote arrives, so that both often ask for the votes of the same term."""
        followers = [node_id for node_id in self.running_nodes() if node_id not in self._checker.leading] or self.running_nodes()
        candidates = rng.sample(followers, min(2, len(followers)))
        # A pre-vote must pass. The leader would not grant it, nor would the other candidate, which has a higher term by now.
        voters = [node_id for node_id in self.running_nodes() if node_id not in (*candidates, self._checker.leader())]
        for candidate in candidates:
            self._connect(star(candidate, voters))
            self._delays_vote_requests = True
            self._run_timers_of(candidate, voters if self._voters_need_timers else [])
            self._await_candidacy(candidate)
        self._run_on_random_network(rng, copies_for=self.running_nodes())

    def _await_candidacy(self, node_id: int) -> None:
        node = self.run.nodes[node_id]
        term_before = node.stored["current_term"]
        candidates = self._checker.candidates
        self.run.wait_until(
            lambda: node.stored["current_term"] > term_before and node_id in candidates[node.stored["current_term"]], ELECTION_MS // 2
        )

    def _run_on_random_network(self, rng: random.Random, copies_for: Sequence[int] = ()) -> None:
        """Lets all timers run on a random network."""
        share = rng.choice((0.4, 0.7, 1.0))
        links: set[Link] = set()
        for one, other in combinations(self.run.nodes, 2):
            if rng.random() < share:
                links |= rng.choice([{(one, other)}, {(other, one)}, *[{(one, other), (other, one)}] * 4])
        self._connect(links)
        self.run.favour(None)
        for node_id in copies_for:
            self._late.deliver_newest_vote_requests(rng, node_id)
        self._write(rng, rng.choice([*self._survey.leaders(), *self.running_nodes()]))
        if rng.random() < 0.5:
            self.run_steps(rng.randrange(1, 20), 350)
        else:
            self.run.wait(rng.choice((50, 150, 350)))

    def _write(self, rng: random.Random, node_id: int, *, lacks_majority: bool = False) -> None:
        """Sends commands. A leader that cannot commit them gets more, so that a later leader can leave its log shorter than it was."""
        if self._checker.stage == 1:
            return
        extra = rng.choice((0, 2, 4)) if lacks_majority else 0
        self._raft.write(node_id, self.write_count(rng, node_id) + extra)
        if rng.random() < 0.2:
            self._raft.write(rng.choice([*self._survey.leaders(), *self.running_nodes()]))

    # The network and the machines

    def _connect(self, links: set[Link]) -> None:
        """Lets only these links deliver messages, and ends the restrictions of the previous election."""
        self._unreached = set()
        self._delays_vote_requests = False
        if links != self._links:
            self._links = links
            self.run.note_network("search-connects", links=links_text(links))

    def _fate(self, target: Host, message: Message) -> Sequence[int]:
        """Decides whether the network delivers a message now. It may deliver a copy later in either case."""
        if message.sender in (CLIENT, target):
            return DELIVER
        self._late.remember(target, message)
        if (message.sender, target) not in self._links or (self._delays_vote_requests and message.type == "RequestVote"):
            return DROP
        if message.type in LEADER_REQUESTS and message.term > self._term_before_election and target in self._unreached:
            return DROP
        # A lost vote would only make the move longer, because the candidate tries again.
        return DROP if message.type.startswith(LEADER_REQUESTS) and self.is_lost(message) else DELIVER

    def _crash_and_restart(self, rng: random.Random) -> None:
        """Cuts the power of some nodes, mostly of the one that made the last step. Most of them restart at once."""
        for node_id in list(self.down):
            if rng.random() < 0.6:
                self.revive(node_id)
        if rng.random() < 0.45:
            running = self.running_nodes()
            some = rng.sample(running, rng.randint(1, len(running)))
            last = [self.observer.last_node]
            for node_id in rng.choice((last, last, last, self._survey.leaders(), some, running)):
                self.stop(node_id, "power-off")
                if rng.random() < 0.8 or len(self.down) >= self._checker.majority:
                    self.revive(node_id)
                    if rng.random() < 0.4:
                        self._late.deliver_some(rng, node_id)


def star(center: int, others: Sequence[int]) -> set[Link]:
    """Returns the links between one node and some others, in both directions."""
    return {(center, other) for other in others} | {(other, center) for other in others}
