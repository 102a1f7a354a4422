"""The steps that the cases of stage 4 need in addition to those of `RaftDriver`."""

from __future__ import annotations

from raftkafka.simulation.faults import FaultPlan
from raftkafka.teaching.labs.projects.interface import Message
from raftkafka.teaching.labs.projects.process import POSTPONED_MS
from raftkafka.teaching.labs.projects.raft.driver import RaftDriver, write_during_faults
from raftkafka.teaching.labs.projects.raft.snapshots.checker import SnapshotChecker, start_of
from raftkafka.teaching.labs.projects.run import ProjectRun, Rule, deliver_all

LOG_LIMITS = (0, 1, 2, 3, 5, 8)
"""The values of `env.log_limit` in random runs and in the search. Small limits make a snapshot part of nearly every repair of a log."""
COMPACTION_MS = 1_500 + POSTPONED_MS
"""The handout allows 1 s, but a case that favours one node makes the long timers of the others late."""


class SnapshotDriver(RaftDriver):
    """Starts the nodes with a limit for their logs. Without `log_limit`, the seed of the run chooses one."""

    checker: SnapshotChecker

    def __init__(self, run: ProjectRun, rule: Rule = deliver_all, *, log_limit: int | None = None) -> None:
        self.log_limit = run.world.rng("log-limit").choice(LOG_LIMITS) if log_limit is None else log_limit
        run.checker.log_limit = self.log_limit
        super().__init__(run, rule)

    def snapshot_index(self, node: int) -> int:
        return start_of(self.run.nodes[node])

    def await_compacted(self, nodes: list[int]) -> None:
        """Waits until none of these nodes has more applied entries in its log than the limit allows."""

        def applied_in_log(node: int) -> int:
            return self.checker.applied_index[node] - self.snapshot_index(node)

        if not self.run.wait_until(lambda: max(map(applied_in_log, nodes)) <= self.log_limit, COMPACTION_MS):
            node = max(nodes, key=applied_in_log)
            values = {"count": applied_in_log(node), "limit": self.log_limit, "start": self.snapshot_index(node)}
            self.run.stalled(node, "snapshots.not-compacted", **values)

    def outgrow_log(self, leader: int) -> None:
        """Commits so many commands that a leader must discard entries that it has not yet appended."""
        self.commit([leader], self.log_limit + 2)
        self.await_compacted([leader])

    def deliver_again(self, messages: list[tuple[int, Message]]) -> None:
        """Delivers copies of messages to their receivers, one at a time, and lets the nodes respond."""
        for target, message in messages:
            self.run.deliver_copy(target, message)
            self.run.wait(10)

    def await_agreement(self, nodes: list[int]) -> None:
        super().await_agreement(nodes)
        self.await_compacted(nodes)

    def finish(self) -> None:
        super().finish()
        self.await_compacted(list(self.run.nodes))


def random_run(run: ProjectRun, plan: FaultPlan, duration_ms: int, requests_per_second: int) -> None:
    """Plays a random run as in the earlier stages, with a small limit for the logs."""
    write_during_faults(SnapshotDriver(run), plan, duration_ms, requests_per_second)
