"""The stages of the Raft project, and their scripted cases. `projects.toml` describes each case to the student.

A case controls only the network, the machines and the moment at which timers fire, so it applies to any design. Where two correct designs
can differ, it tries a step and continues with either outcome.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from pathlib import Path

from raftkafka.teaching.labs.projects.interface import Host, Message
from raftkafka.teaching.labs.projects.project import Case, Project, Stage
from raftkafka.teaching.labs.projects.raft.driver import RaftDriver, random_run
from raftkafka.teaching.labs.projects.raft.moves import RaftPlayer
from raftkafka.teaching.labs.projects.raft.outages import RaftOutages
from raftkafka.teaching.labs.projects.raft.snapshots.cases import SNAPSHOTS
from raftkafka.teaching.labs.projects.raft.snapshots.checker import SnapshotChecker
from raftkafka.teaching.labs.projects.run import DELIVER, DROP, HOLD, ProjectRun, Rule, deliver_copies, deliver_late


def _no_entries_for(*nodes: int) -> Rule:
    return lambda target, message: DROP if target in nodes and message.type == "AppendEntries" else DELIVER


# Leader election


def first_election(run: ProjectRun) -> None:
    RaftDriver(run).finish()


def leader_isolated(run: ProjectRun) -> None:
    raft = RaftDriver(run)
    for _ in range(2):
        leader = raft.await_leader(run.nodes)
        isolation = run.inject("isolate", leader)
        raft.await_leader([each for each in run.nodes if each != leader])
        # The old leader first learns of the new term from the responses to its own heartbeats.
        raft.rule = _no_entries_for(leader)
        run.end(isolation)
        run.wait(140)
        raft.rule = lambda target, message: DELIVER
        run.wait(200)
    raft.finish()


def former_leader_runs(run: ProjectRun) -> None:
    """n1 steps down because of a response, and hears from no leader or candidate after that."""
    raft = RaftDriver(run)
    raft.elect(1)
    run.wait(200)
    isolation = run.inject("isolate", 1)
    raft.rule = lambda target, message: DROP if message.type == "AppendEntries" and message.sender != 1 else DELIVER
    raft.elect(2)
    run.inject("isolate", 2)
    run.end(isolation)
    raft.elect(1)
    raft.finish()


def split_vote(run: ProjectRun) -> None:
    raft = RaftDriver(run)
    raft.rule = lambda target, message: deliver_late(delay_ms=150) if message.type == "RequestVote" else DELIVER
    run.wait(1_200)
    raft.finish()


def duplicated_votes(run: ProjectRun) -> None:
    raft = RaftDriver(run)
    raft.rule = lambda target, message: deliver_copies(delays_ms=[0, 5, 10])
    run.inject("minority", 1, 2)
    raft.await_leader([3, 4, 5])
    run.wait(600)
    raft.finish()


def late_votes(run: ProjectRun) -> None:
    raft = RaftDriver(run)
    run.favour(1)
    raft.rule = lambda target, message: HOLD if message.type == "RequestVoteResponse" else DELIVER
    run.wait_until(lambda: sum(1 in each for each in raft.checker.candidates.values()) >= 2, 3_000)
    first_term = min((term for term, nodes in raft.checker.candidates.items() if nodes), default=0)
    run.release(lambda target, message: message.term == first_term)
    run.wait(100)
    raft.finish()


def late_rejection(run: ProjectRun) -> None:
    """n1 wins with the vote of n2. n3 gets that RequestVote only in a later term, and rejects it."""
    raft = RaftDriver(run)
    raft.rule = lambda target, message: HOLD if (target, message.type) == (3, "RequestVote") else DELIVER
    raft.elect(1)
    run.wait(200)
    isolation = run.inject("isolate", 1)
    raft.rule = lambda target, message: DROP if message.type == "AppendEntries" and 1 in (target, message.sender) else DELIVER
    raft.elect(2)
    run.end(isolation)
    run.release()
    run.wait(30)
    raft.rule = _no_entries_for(1)
    run.wait(100)
    raft.finish()


def late_candidate(run: ProjectRun) -> None:
    """n3 asks for votes in the first term, and its requests arrive only when that term has a leader, and again in a later term."""
    raft = RaftDriver(run)
    raft.rule = lambda target, message: HOLD if message.type == "RequestVote" else DELIVER
    run.favour(3)
    run.wait_until(lambda: any(3 in each for each in raft.checker.candidates.values()), 3_000)
    raft.rule = lambda target, message: DROP if target == 3 else DELIVER
    raft.elect(1)
    run.wait(100)
    run.release(lambda target, message: target == 2)
    run.wait(100)
    raft.rule = lambda target, message: DROP if message.sender == 1 else DELIVER
    raft.elect(2)
    run.wait(100)
    run.release()
    run.wait(100)
    raft.finish()


# Log replication and commit


def many_commands(run: ProjectRun) -> None:
    raft = RaftDriver(run)
    for count in (1, 1, 10):
        raft.commit(run.nodes, count)
    raft.write(raft.await_leader(run.nodes) % len(run.nodes) + 1)
    raft.finish()


def lagging_follower(run: ProjectRun) -> None:
    """The second leader starts with a nextIndex that is far beyond the end of n3's log."""
    raft = RaftDriver(run)
    raft.elect(1)
    raft.commit([1])
    isolation = run.inject("isolate", 3)
    raft.commit([1], 8)
    run.inject("isolate", 1)
    run.end(isolation)
    raft.elect(3, must_win=False)
    raft.elect(2)
    raft.commit([2])
    raft.finish()


def leader_in_minority(run: ProjectRun) -> None:
    raft = RaftDriver(run)
    raft.elect_and_apply(1)
    minority = run.inject("minority", 1, 2)
    raft.write(1, 8)
    raft.elect(3)
    raft.commit([3], 4)
    raft.await_applied([3, 4, 5])
    run.inject("isolate", 3)
    raft.rule = lambda target, message: DROP if message.sender == 1 and message.type == "AppendEntries" and target != 4 else DELIVER
    run.end(minority)
    raft.elect(2, must_win=False)
    raft.elect(4)
    raft.commit([4], 6)
    raft.finish()


def reordered_requests(run: ProjectRun) -> None:
    raft = RaftDriver(run)
    raft.elect(1)
    raft.rule = lambda target, message: deliver_copies(delays_ms=[0, 45]) if message.type.startswith("AppendEntries") else DELIVER
    for _ in range(8):
        raft.write(1)
        run.wait(20)
    raft.rule = _no_entries_for(*run.nodes)
    raft.write(1, 3)
    run.wait(80)
    raft.finish()


def late_responses(run: ProjectRun) -> None:
    """n2's responses from n1's first term arrive in its second term, in which the same indexes hold other entries."""
    raft = RaftDriver(run)
    raft.elect_and_apply(1)
    minority = run.inject("minority", 1, 2)
    raft.rule = lambda target, message: HOLD if message.sender == 2 and message.type == "AppendEntriesResponse" else DELIVER
    raft.write(1, 8)
    run.wait(150)
    raft.elect(3)
    raft.rule = lambda target, message: DROP if 2 in (target, message.sender) else DELIVER
    run.end(minority)
    raft.commit([3])
    raft.await_applied([1, 3, 4, 5])
    raft.rule = lambda target, message: DROP if {2, 3} & {target, message.sender} else DELIVER
    raft.elect(1)
    raft.commit([1])
    raft.rule = lambda target, message: DROP if target in (2, 3, 4) else DELIVER
    raft.write(1)
    run.wait(20)
    run.release()
    run.wait(150)
    raft.finish()


def longer_stale_log(run: ProjectRun) -> None:
    """n2 accepts a heartbeat of a new leader although it has stale entries beyond it. The leader's next entry reaches only n4."""
    raft = RaftDriver(run)
    raft.elect_and_apply(1)
    minority = run.inject("minority", 1, 2)
    raft.write(1, 6)
    run.wait(150)
    raft.elect(3)
    raft.rule = lambda target, message: DROP if target == 1 else HOLD if message.sender == 2 else DELIVER
    run.end(minority)
    run.wait(200)
    raft.rule = _no_entries_for(1, 2, 5)
    raft.write(3)
    run.wait(20)
    run.release()
    run.wait(200)
    raft.finish()


def figure_8(run: ProjectRun, fault: str) -> None:
    raft = RaftDriver(run)
    raft.elect_and_apply(1)
    raft.rule = lambda target, message: DELIVER if target in (1, 2) else DROP  # (a)
    raft.write(1)
    run.wait(120)
    n1_down = run.inject(fault, 1)  # (b)
    raft.rule = _no_entries_for(*run.nodes)
    raft.elect(5)
    raft.write(5)
    run.wait(120)
    n5_down = run.inject(fault, 5)  # (c)
    raft.rule = _no_entries_for(4)
    run.end(n1_down)
    raft.elect(1)
    run.wait(400)
    run.inject(fault, 1)  # (d) A leader that has committed an entry of its own term has prevented this election.
    raft.rule = lambda target, message: DELIVER
    run.end(n5_down)
    if raft.elect(5, must_win=False):
        raft.commit([5])
    raft.finish()


# Crashes and persistence


def all_lose_power(run: ProjectRun) -> None:
    raft = RaftDriver(run)
    for _ in range(2):
        raft.commit(run.nodes, 3)
        run.end(*(run.inject("power-off", each) for each in run.nodes))
    raft.finish()


def voter_restarts(run: ProjectRun) -> None:
    """n1 and n2 are candidates in the same term. n3 votes for n1, restarts, and then gets the request of n2."""
    raft = RaftDriver(run)
    raft.rule = lambda target, message: HOLD if message.type == "RequestVote" else DROP if message.type == "AppendEntries" else DELIVER
    for node in (1, 2):
        run.favour(node)
        run.wait_until(lambda: any(node in each for each in raft.checker.candidates.values()), 3_000)  # noqa: B023
    run.release(lambda target, message: (message.sender, target) == (1, 3))
    run.wait(30)
    run.end(run.inject("power-off", 3))
    run.release(lambda target, message: (message.sender, target) == (2, 3))
    run.wait(100)
    raft.finish()


def candidate_restarts(run: ProjectRun) -> None:
    """n1 gets the responses to its first requests, which may be a pre-vote, only after a restart."""
    raft = RaftDriver(run)
    run.favour(1)
    held: list[Message] = []

    def hold_responses(target: Host, message: Message) -> Sequence[int] | None:
        if target != 1:
            return DELIVER
        held.append(message)
        return HOLD

    raft.rule = hold_responses
    run.wait_until(lambda: len(held) >= 2, 3_000)
    run.end(run.inject("power-off", 1))
    run.release()
    run.wait(100)
    raft.finish()


def majority_restarts(run: ProjectRun) -> None:
    """Only n1 and n2 have a command. Both lose power after the acknowledgement, and n1 returns without n2."""
    raft = RaftDriver(run)
    raft.elect(1)
    raft.commit([1])
    isolation = run.inject("isolate", 3)
    raft.commit([1])
    n1_down, _ = run.inject("power-off", 1), run.inject("power-off", 2)
    run.end(n1_down, isolation)
    raft.elect(3, must_win=False)
    raft.finish()


_NETWORK_FAULTS = ("isolate", "isolate-in", "isolate-out", "cut", "cut-one-way", "minority", "bridge", "slow-network", "pause")

RAFT = Project(
    name="raft",
    folder=Path(__file__).parent,
    checker=SnapshotChecker,
    node_counts=(3, 5),
    random_run=random_run,
    outages=RaftOutages,
    player=RaftPlayer,
    stages=(
        Stage(
            points=30,
            search_steps_per_seed=3_000,
            has_writes=False,
            fault_kinds=_NETWORK_FAULTS,
            cases=(
                Case("first-election", first_election),
                Case("leader-isolated", leader_isolated),
                Case("former-leader-runs", former_leader_runs),
                Case("split-vote", split_vote, 5),
                Case("duplicated-votes", duplicated_votes, 5),
                Case("late-votes", late_votes),
                Case("late-rejection", late_rejection),
                Case("late-candidate", late_candidate),
            ),
        ),
        Stage(
            points=45,
            search_steps_per_seed=12_000,
            fault_kinds=_NETWORK_FAULTS,
            cases=(
                Case("many-commands", many_commands),
                Case("lagging-follower", lagging_follower),
                Case("leader-in-minority", leader_in_minority, 5),
                Case("reordered-requests", reordered_requests),
                Case("late-responses", late_responses, 5),
                Case("longer-stale-log", longer_stale_log, 5),
                Case("figure-8", partial(figure_8, fault="isolate"), 5),
            ),
        ),
        Stage(
            points=25,
            search_steps_per_seed=10_000,
            fault_kinds=("power-off", "power-off", "power-off", "isolate", "cut", "slow-network"),
            cases=(
                Case("all-lose-power", all_lose_power),
                Case("voter-restarts", voter_restarts),
                Case("candidate-restarts", candidate_restarts),
                Case("majority-restarts", majority_restarts),
                Case("figure-8-with-crashes", partial(figure_8, fault="power-off"), 5),
            ),
        ),
        SNAPSHOTS,
    ),
)
