"""The steps that the cases of the Raft project are made of. If one fails, `stalls/raft.py` finds out why."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NoReturn

from raftkafka.simulation.faults import FaultPlan
from raftkafka.teaching.labs.projects.checker import common_length
from raftkafka.teaching.labs.projects.interface import CLIENT, Host, Message, fields_of
from raftkafka.teaching.labs.projects.raft.checker import RaftChecker
from raftkafka.teaching.labs.projects.raft.snapshots.states import last_command_index
from raftkafka.teaching.labs.projects.run import DROP, ProjectRun, Rule, deliver_all

PATIENCE_MS = 10_000
STABLE_MS = 1_000
"""A leader must keep its term for this long on a healthy network."""
RETRY_MS = 400


class RaftDriver:
    """Starts the nodes of a run, and drives them."""

    def __init__(self, run: ProjectRun, rule: Rule = deliver_all) -> None:
        assert isinstance(run.checker, RaftChecker)
        self.run = run
        self.checker = run.checker
        self.rule = rule
        self._commands = 0
        run.rule = self._fate
        run.world.start()

    def elect(self, node: int, *, must_win: bool = True) -> bool:
        """Lets only one node ask for votes from now on, and waits until it has won a new election."""
        newest = max(self.checker.leaders, default=0)
        self.run.favour(node)
        has_won = self.run.wait_until(lambda: self.checker.leading.get(node, 0) > newest, PATIENCE_MS if must_win else 1_200)
        if must_win and not has_won:
            self._no_leader([node], newest)
        return has_won

    def await_leader(self, among: Collection[int]) -> int:
        """Waits until one of these nodes leads the highest term that has had a leader."""
        newest = max(self.checker.leaders, default=0)
        if not self.run.wait_until(lambda: self.checker.leader() in among, PATIENCE_MS):
            self._no_leader(among, newest)
        return self.checker.leader() or 0

    def write(self, node: int, count: int = 1) -> list[Message]:
        """Sends new commands to a node, and does not wait."""
        self._commands += count
        return [self.run.request(node, "Write", command=f"x{each + 1}") for each in range(self._commands - count, self._commands)]

    def commit(self, among: Collection[int], count: int = 1) -> None:
        """Writes to the leader among these nodes until it has acknowledged a group of commands."""
        run = self.run
        for attempt in range(1, 6):
            leader = self.await_leader(among)
            term, requests = self.checker.leading[leader], self.write(leader, count)
            timeout_ms = attempt * 2 * RETRY_MS + run.extra_patience_ms // 3
            run.wait_until(lambda: all(map(run.succeeded, requests)) or self.checker.leading.get(leader) != term, timeout_ms)  # noqa: B023
            if all(map(run.succeeded, requests)):
                return
        self._no_commit(leader, next(each for each in requests if not run.succeeded(each)))

    def elect_and_apply(self, node: int) -> None:
        """Elects a node, and lets all nodes apply one command."""
        self.elect(node)
        self.commit([node])
        self.await_applied(self.run.nodes)

    def await_applied(self, nodes: Collection[int]) -> None:
        """Waits until these nodes have applied every committed command."""
        checker = self.checker
        index = self._last_command_index()
        timeout_ms = PATIENCE_MS + self.run.extra_patience_ms
        if self.run.wait_until(lambda: all(checker.applied_index[each] >= index for each in nodes), timeout_ms):
            return
        node = next(each for each in nodes if checker.applied_index[each] < index)
        self._require_log(node, index)
        self.run.stalled(node, "not-applied", index=index)

    def await_agreement(self, nodes: list[int]) -> None:
        """Waits until these nodes have applied every committed command, even if the leader that committed the last one is replaced."""
        checker = self.checker

        def have_applied() -> bool:
            return min(checker.applied_index[each] for each in nodes) >= self._last_command_index()

        for _ in range(PATIENCE_MS // STABLE_MS):
            if self.run.wait_until(have_applied, STABLE_MS) or checker.committed[-1][0] == max(self._terms_of(nodes)):
                break
            self.commit(nodes)  # A new leader without a no-op learns the commit index only when it commits a command of its own.
        self.await_applied(nodes)

    def finish(self) -> None:
        """Ends all faults. The nodes must then agree on one leader and keep it, and from stage 2 on apply a new command."""
        self.run.heal()
        self._await_stable_leader()
        if self.checker.stage > 1:
            self.commit(self.run.nodes)
            self.await_applied(self.run.nodes)

    def _last_command_index(self) -> int:
        return last_command_index(self.checker.committed, len(self.checker.committed))

    def _terms_of(self, nodes: list[int]) -> list[int]:
        return [self.run.nodes[each].stored["current_term"] for each in nodes]

    def _fate(self, target: Host, message: Message) -> Sequence[int] | None:
        if self.run.favoured not in (None, message.sender) and message.sender not in (CLIENT, target):
            # A request of the student's own type may be a pre-vote, with which the other nodes would keep raising the term.
            is_own_type = message.type not in self.checker.REQUIRED_FIELDS
            is_pre_vote = is_own_type and (target != self.run.favoured or "last_log_index" in fields_of(message))
            if message.type == "RequestVote" or is_pre_vote:
                return DROP
        return self.rule(target, message)

    def _await_stable_leader(self) -> None:
        run, checker = self.run, self.checker
        for _ in range(PATIENCE_MS // STABLE_MS):
            leader = self.await_leader(run.nodes)
            term, heard = checker.leading[leader], dict(checker.last_append)
            run.wait_until(lambda: checker.leading.get(leader) != term, STABLE_MS)  # noqa: B023
            others = [each for each in run.nodes.values() if each.id != leader]
            unheard = [each.id for each in others if checker.last_append.get(each.id) is heard.get(each.id)]
            dissenters = [each.id for each in others if each.stored["current_term"] != term]
            stale = [each for each in checker.leading if each != leader]
            if checker.leading.get(leader) == term and not (unheard or dissenters or stale):
                return
        if checker.leading.get(leader) != term:
            run.stalled(leader, "leader-not-stable")
        run.stalled(leader if unheard else (dissenters or stale)[0], "no-agreement-on-leader")

    def _no_leader(self, among: Collection[int], since_term: int) -> NoReturn:
        """Fails the run. The diagnosis starts at the last candidate whose majority had no effect, or else at the last candidate."""
        checker = self.checker
        candidates = [next(iter(among))]
        silent_winners = []
        for term, nodes in sorted(checker.candidates.items()):
            for node in sorted(nodes):
                if term > since_term and node in among:
                    candidates.append(node)
                    if len({node, *checker.votes_received[node, term]}) >= checker.majority and term not in checker.leaders:
                        silent_winners.append(node)
        self.run.stalled((silent_winners or candidates)[-1], "no-leader")

    def _no_commit(self, leader: int, request: Message) -> NoReturn:
        run, checker = self.run, self.checker
        commands = [command for _, command in run.nodes[leader].log]
        if request.command not in commands:
            run.stalled(leader, "command-not-appended", command=request.command)
        index = commands.index(request.command) + 1
        if index > len(checker.committed):
            lagging = [each.id for each in run.nodes.values() if each.is_running and common_length(each.log, run.nodes[leader].log) < index]
            if lagging:
                self._require_log(max(lagging, key=lambda each: checker.last_append.get(each) is not None), index, leader)
        run.stalled(leader, "command-not-acknowledged", command=request.command, index=index)

    def _require_log(self, node: int, index: int, leader: int | None = None) -> None:
        leader = leader or self.checker.leader()
        if leader is not None and common_length(self.run.nodes[node].log, self.run.nodes[leader].log) < index:
            self.run.stalled(node, "log-not-repaired", index=index)


def random_run(run: ProjectRun, plan: FaultPlan, duration_ms: int, requests_per_second: int) -> None:
    """Plays a random run of the first three stages."""
    write_during_faults(RaftDriver(run), plan, duration_ms, requests_per_second)


def write_during_faults(driver: RaftDriver, plan: FaultPlan, duration_ms: int, requests_per_second: int) -> None:
    """Sends commands during the faults of a plan, mostly to nodes that act as leaders, and sometimes several at once."""
    run = driver.run
    rng = run.world.rng("client")
    with run.plan(plan):
        interval_ms = 1000 // requests_per_second
        for _ in range(duration_ms // interval_ms):
            run.wait(interval_ms)
            if driver.checker.stage > 1:
                leaders = sorted(driver.checker.leading)
                driver.write(rng.choice(leaders if leaders and rng.random() < 0.9 else list(run.nodes)), rng.choice((1, 1, 1, 3)))
        run.wait(duration_ms % interval_ms)
    driver.finish()
