"""Stage 4 of the Raft project, and its scripted cases. `snapshots.toml` describes each case to the student.

A design may take its snapshots at any time before the log reaches its limit, so a case never relies on the index of a snapshot.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from itertools import pairwise

from raftkafka.simulation.events import US_PER_MS
from raftkafka.teaching.labs.projects.interface import CLIENT, Host, Message
from raftkafka.teaching.labs.projects.project import Case, Stage
from raftkafka.teaching.labs.projects.raft.checker import LEADER_REQUESTS
from raftkafka.teaching.labs.projects.raft.snapshots.driver import SnapshotDriver, random_run
from raftkafka.teaching.labs.projects.raft.snapshots.moves import SnapshotPlayer
from raftkafka.teaching.labs.projects.run import DELIVER, DROP, HOLD, ProjectRun, deliver_all

LOG_LIMIT = 4
SNAPSHOT_MS = 3_000
"""How long a case waits for the leader to send a snapshot. If it sends none, the check of progress that follows says so."""
RESEND_MS = 2_000
"""The handout allows a leader 1 s to send a lost snapshot again."""


def _start(run: ProjectRun, *, log_limit: int = LOG_LIMIT) -> SnapshotDriver:
    """Elects n1, and lets all nodes apply one command."""
    raft = SnapshotDriver(run, log_limit=log_limit)
    raft.elect_and_apply(1)
    return raft


def _leave_n3_behind(raft: SnapshotDriver) -> Callable[[], bool]:
    """Isolates n3 until the leader n1 has discarded more entries that n3 lacks than it may keep in memory.

    Returns a function that says whether n3 has received a snapshot since its return.
    """
    isolation = raft.run.inject("isolate", 3)
    for _ in range(3):
        raft.outgrow_log(1)
    raft.run.wait(60)
    raft.run.end(isolation)
    received = raft.checker.snapshots_received
    count = received[3]
    return lambda: received[3] > count


def _delay_snapshot_of_n3(raft: SnapshotDriver) -> None:
    """Keeps messages from n3 from the first snapshot of n1 until two more commits. The snapshot of n3 will then end after that of n1."""
    raft.rule = lambda target, message: DROP if target == 3 and raft.snapshot_index(1) > 0 else DELIVER
    for _ in range(LOG_LIMIT):
        if raft.snapshot_index(1) == 0:
            raft.commit([1])
    raft.await_compacted([1])
    raft.commit([1], 2)
    raft.rule = deliver_all


def _lose_first_snapshots(raft: SnapshotDriver) -> list[tuple[int, Message]]:
    """Waits until n1 sends n3 a snapshot, and returns what the network has lost. It keeps losing snapshots until the rule changes."""
    lost: list[tuple[int, Message]] = []
    raft.rule = partial(_lose_snapshot, lost)
    raft.run.wait_until(lambda: lost, SNAPSHOT_MS)
    return lost


def _lose_snapshot(lost: list[tuple[int, Message]], target: Host, message: Message) -> Sequence[int]:
    if (target, message.type) != (3, "InstallSnapshot"):
        return DELIVER
    lost.append((3, message))
    return DROP


def _commit_with_n3(raft: SnapshotDriver) -> None:
    """Demands a commit for which n1 needs n3. Until then n1 can take no newer snapshot, which could hide that it is stuck."""
    raft.rule = deliver_all
    isolation = raft.run.inject("isolate", 2)
    raft.commit([1])
    raft.await_applied([1, 3])
    raft.run.end(isolation)


# Taking snapshots


def log_is_compacted(run: ProjectRun) -> None:
    raft = SnapshotDriver(run, log_limit=LOG_LIMIT)
    for count in (*[1] * (LOG_LIMIT + 2), 3 * LOG_LIMIT, LOG_LIMIT + 1):
        raft.commit(run.nodes, count)
        raft.await_applied(run.nodes)
        raft.await_compacted(list(run.nodes))
    raft.finish()


def uncommitted_entries(run: ProjectRun) -> None:
    """The responses arrive only when the leader has appended further commands, which reach no follower."""
    raft = _start(run)
    raft.rule = lambda target, message: HOLD if target == 1 and message.sender != CLIENT else DELIVER
    raft.write(1, 2 * LOG_LIMIT)
    run.wait(120)
    raft.rule = lambda target, message: DELIVER if target == 1 else DROP
    raft.write(1, 3)
    run.wait(20)
    run.release()
    run.wait(60)
    raft.finish()


def restart_from_snapshot(run: ProjectRun) -> None:
    raft = SnapshotDriver(run, log_limit=LOG_LIMIT)
    for count in (LOG_LIMIT + 1, LOG_LIMIT + 3, 1):
        raft.commit(run.nodes, count)
        raft.await_applied(run.nodes)
        raft.await_compacted(list(run.nodes))
        run.wait(60)
        run.end(*(run.inject("power-off", each) for each in run.nodes))
    raft.finish()


def vote_with_empty_log(run: ProjectRun) -> None:
    """With a limit of 0, all entries of n2 are in its snapshot. n3 has fewer entries, and has not learned that its last is committed."""
    raft = SnapshotDriver(run, log_limit=0)
    raft.elect(1)
    raft.rule = lambda target, message: DROP if target == 3 and message.type == "AppendEntries" and message.leader_commit else DELIVER
    raft.commit([1])
    isolation = run.inject("isolate", 3)
    raft.commit([1], 3)
    raft.await_applied([1, 2])
    raft.await_compacted([1, 2])
    run.inject("isolate", 1)
    raft.rule = deliver_all
    run.end(isolation)
    raft.elect(3, must_win=False)
    raft.elect(2)
    raft.commit([2])
    raft.finish()


def late_vote_request(run: ProjectRun) -> None:
    """A pre-vote would stop a stale candidate. So n3 becomes a candidate while it is up to date, and its request arrives much later."""
    raft = _start(run, log_limit=0)
    requests: list[tuple[int, Message]] = []

    def delay_requests(target: Host, message: Message) -> Sequence[int]:
        if (target, message.type) != (2, "RequestVote"):
            return DROP if 1 in (target, message.sender) else DELIVER
        requests.append((2, message))
        return DROP

    raft.rule = delay_requests
    run.favour(3, without_timers=[1])
    run.wait_until(lambda: requests, SNAPSHOT_MS)
    raft.rule = lambda target, message: DROP if 3 in (target, message.sender) else DELIVER
    run.favour(1)
    raft.commit([1], 3)
    raft.await_applied([1, 2])
    raft.await_compacted([1, 2])
    raft.rule = lambda target, message: DROP
    run.wait(700)  # n2 may ignore candidates while it remembers its leader.
    raft.deliver_again(requests[:1])
    raft.finish()


def follower_compacts_first(run: ProjectRun) -> None:
    """The leader gets no response from n3, and repeats entries that n3 has meanwhile discarded."""
    raft = _start(run)
    _delay_snapshot_of_n3(raft)
    raft.rule = lambda target, message: DROP if message.sender == 3 else DELIVER
    run.wait(130)
    isolation = run.inject("isolate", 2)
    raft.write(1, 2)
    run.wait(20)
    _commit_with_n3(raft)
    run.end(isolation)
    raft.finish()


# Sending snapshots


def follower_needs_snapshot(run: ProjectRun) -> None:
    raft = _start(run)
    for _ in range(2):
        has_snapshot = _leave_n3_behind(raft)
        raft.await_applied([3])
        if not has_snapshot():
            run.stalled(1, "snapshots.discarded-entries-sent", follower="n3", limit=LOG_LIMIT)
        _commit_with_n3(raft)
    raft.finish()


def entries_after_snapshot(run: ProjectRun) -> None:
    """n3 gets the snapshot, but none of the uncommitted entries that follow it. n2 is isolated, so n1 must not commit them."""
    raft = _start(run)
    has_snapshot = _leave_n3_behind(raft)
    isolation = run.inject("isolate", 2)
    raft.rule = lambda target, message: DROP if target == 3 else DELIVER
    raft.write(1, 3)
    run.wait(20)
    raft.rule = lambda target, message: DROP if message.type == "AppendEntries" and has_snapshot() else DELIVER
    run.wait_until(has_snapshot, SNAPSHOT_MS)
    run.wait(100)
    _commit_with_n3(raft)
    run.end(isolation)
    raft.finish()


def lost_snapshot(run: ProjectRun) -> None:
    """The timers of n3 stop, because an election would give the leader a fresh start, and hide that it waits for ever."""
    raft = _start(run)
    lost_while_isolated: list[tuple[int, Message]] = []
    raft.rule = partial(_lose_snapshot, lost_while_isolated)
    has_snapshot = _leave_n3_behind(raft)
    if _lose_first_snapshots(raft) or lost_while_isolated:
        run.wait(60)
        raft.rule = deliver_all
        term, heard = raft.checker.leading.get(1), raft.checker.last_append.get(3)
        run.favour(1, without_timers=[3])
        has_heard = run.wait_until(lambda: raft.checker.last_append.get(3) is not heard, RESEND_MS)
        run.favour(1)  # n3 may need its timers to reject a heartbeat.
        if not (has_heard and run.wait_until(has_snapshot, RESEND_MS)) and term is not None and raft.checker.leading.get(1) == term:
            run.stalled(1, "snapshots.not-sent-again", follower="n3", seconds=RESEND_MS // 1000)
    _commit_with_n3(raft)
    raft.finish()


def lost_snapshot_responses(run: ProjectRun) -> None:
    """All timers run on time, so n3 starts an election unless each snapshot restarts its timer."""
    raft = _start(run)
    _lose_responses_to_snapshots(raft)
    _commit_with_n3(raft)
    # A leader that resigns without a quorum has just had a fresh start. While it hears from n2, it gets none.
    _lose_responses_to_snapshots(raft)
    raft.commit([1])
    raft.await_applied([3])
    raft.finish()


def _lose_responses_to_snapshots(raft: SnapshotDriver) -> None:
    run, has_snapshot = raft.run, _leave_n3_behind(raft)
    raft.rule = lambda target, message: DROP if message.sender == 3 and has_snapshot() else DELIVER
    if run.wait_until(has_snapshot, SNAPSHOT_MS):
        run.favour(None)
        run.wait(1)  # A timer that was postponed fires now, which is no mistake.
        _require_no_election_after_snapshot(raft)
        run.favour(1)
    raft.rule = deliver_all


def _require_no_election_after_snapshot(raft: SnapshotDriver) -> None:
    """Fails the run if n3 starts an election sooner after a snapshot than n2, which starts none, gets its next heartbeat."""
    run, checker = raft.run, raft.checker
    term = run.nodes[1].stored["current_term"]
    arrivals_ms: dict[int, list[int]] = {2: [], 3: []}
    last = dict(checker.last_append)

    def has_election() -> bool:
        for node, times in arrivals_ms.items():
            if checker.last_append.get(node) is not last.get(node):
                last[node] = checker.last_append[node]
                times.append(run.world.now_us // US_PER_MS)
        return any(each.stored["current_term"] > term for each in run.nodes.values())

    if not run.wait_until(has_election, 800) or 3 not in checker.candidates[term + 1] or not arrivals_ms[3]:
        return
    elapsed_ms = run.world.now_us // US_PER_MS - arrivals_ms[3][-1]
    heartbeat_ms = max((later - earlier for earlier, later in pairwise(arrivals_ms[2])), default=0)
    if (last[3].type, last[3].term) == ("InstallSnapshot", term) and elapsed_ms <= heartbeat_ms:
        run.stalled(3, "snapshots.election-after-snapshot", ms=elapsed_ms, leader="n1")


def crash_after_snapshot(run: ProjectRun) -> None:
    raft = _start(run)
    _crash_n3_after_snapshot(raft, waits_for_response=False)
    _crash_n3_after_snapshot(raft, waits_for_response=True)
    raft.finish()


def _crash_n3_after_snapshot(raft: SnapshotDriver, *, waits_for_response: bool) -> None:
    """Cuts the power of n3 right after it has handled a snapshot, or right after its next message. In most designs that is one step."""
    run, has_snapshot = raft.run, _leave_n3_behind(raft)
    responses: list[Message] = []

    def note_response(target: Host, message: Message) -> Sequence[int]:
        if message.sender == 3 and has_snapshot():
            responses.append(message)
        return DELIVER

    raft.rule = note_response
    run.wait_until(lambda: responses if waits_for_response else has_snapshot(), SNAPSHOT_MS)
    run.end(run.inject("power-off", 3))
    _commit_with_n3(raft)


# Installing snapshots


def late_snapshots(run: ProjectRun) -> None:
    """n3 catches up by a snapshot twice. The old messages arrive again after it has applied later entries, and again after its restart."""
    raft = _start(run)
    sent: list[tuple[int, Message]] = []

    def record_n1_and_n3(target: Host, message: Message) -> Sequence[int]:
        if isinstance(target, int) and {target, message.sender} == {1, 3}:
            sent.append((target, message))
        return DELIVER

    for _ in range(2):
        raft.rule = record_n1_and_n3
        _leave_n3_behind(raft)
        raft.await_applied([3])
    raft.commit([1], 2)
    raft.await_applied([3])
    copies = _first_and_last_of_each_kind(sent)
    raft.rule = deliver_all
    raft.deliver_again(copies)
    raft.rule = lambda target, message: DROP if target == 3 else DELIVER
    run.end(run.inject("power-off", 3))
    raft.deliver_again(copies)
    _commit_with_n3(raft)
    raft.finish()


def _first_and_last_of_each_kind(sent: list[tuple[int, Message]]) -> list[tuple[int, Message]]:
    """Returns two messages for each type and snapshot index, the newest first. A design may send too many to repeat them all."""
    by_kind: dict[tuple[str, int | None], list[tuple[int, Message]]] = {}
    for target, message in sent:
        snapshot_index = getattr(message, "last_included_index", None)
        by_kind.setdefault((message.type, snapshot_index), []).append((target, message))
    selected = []
    for messages in reversed(by_kind.values()):
        selected += [messages[-1], messages[0]]
    return selected


def snapshot_of_prefix(run: ProjectRun) -> None:
    """n3 has two groups of entries, but n1 does not learn that. n1 commits the first group with n2, and sends n3 a snapshot of it."""
    raft = _start(run, log_limit=1)  # Without responses, a leader may send only one small batch, which must hold both groups.
    raft.rule = lambda target, message: DROP if message.sender == 3 else HOLD if message.sender == 2 else DELIVER
    raft.write(1, 2)
    run.wait(100)
    raft.rule = lambda target, message: DELIVER if message.sender == CLIENT or target == 3 else DROP
    raft.write(1, 3)
    run.wait(100)
    raft.rule = lambda target, message: DELIVER if (target, message.type) == (3, "InstallSnapshot") else DROP
    run.release()
    run.wait(200)
    raft.finish()


def snapshot_replaces_stale_log(run: ProjectRun) -> None:
    """The log of n1 reaches beyond the snapshot of n2, but has entries of an earlier term."""
    raft = _start(run)
    isolation = run.inject("isolate", 1)
    raft.write(1, 6 * LOG_LIMIT)
    raft.elect(2)
    for _ in range(2):
        raft.outgrow_log(2)
    run.end(isolation)
    raft.await_applied([1])
    run.inject("isolate", 2)
    if raft.elect(1, must_win=False):
        raft.commit([1])
    raft.finish()


def overtaken_snapshot(run: ProjectRun) -> None:
    """n3 responds late, so n1 sends it a snapshot of entries that it has. n3 applies further entries before that snapshot arrives."""
    raft = _start(run)
    _delay_snapshot_of_n3(raft)
    raft.await_applied([3])
    lost: list[tuple[int, Message]] = []
    for _ in range(LOG_LIMIT + 1):
        raft.rule = lambda target, message: HOLD if message.sender == 3 else _lose_snapshot(lost, target, message)
        raft.commit([1])
        run.wait(70)
        raft.rule = partial(_lose_snapshot, lost)
        run.release()
        run.wait(70)
        raft.deliver_again(_overtaken(raft, lost))
    raft.finish()


def unheard_follower(run: ProjectRun) -> None:
    """This overtakes a snapshot in a design whose leader keeps sending entries while it waits for the response to a snapshot."""
    raft = _start(run)
    for restarts in (False, True):
        lost: list[tuple[int, Message]] = []
        raft.commit([1], LOG_LIMIT)
        raft.await_applied([3])
        raft.rule = partial(_lose_snapshots_and_responses, lost)
        for _ in range(3 * LOG_LIMIT):
            if not _overtaken(raft, lost):
                raft.commit([1])
                run.wait(70)
        late = _overtaken(raft, lost)
        if restarts:
            run.end(run.inject("power-off", 3))
        raft.deliver_again(late)
        raft.rule = deliver_all
    raft.finish()


def _lose_snapshots_and_responses(lost: list[tuple[int, Message]], target: Host, message: Message) -> Sequence[int]:
    return DROP if message.sender == 3 else _lose_snapshot(lost, target, message)


def _overtaken(raft: SnapshotDriver, lost: list[tuple[int, Message]]) -> list[tuple[int, Message]]:
    """Returns the newest of the lost snapshots that end before the last entry that n3 has applied, if there is one."""
    return [(target, message) for target, message in lost if message.last_included_index < raft.checker.applied_index[3]][-1:]


def snapshot_of_former_leader(run: ProjectRun) -> None:
    """The snapshot of n1 reaches n3 only after n3 has voted for n2."""
    raft = _start(run)
    _leave_n3_behind(raft)
    lost = _lose_first_snapshots(raft)
    raft.rule = lambda target, message: DROP if 1 in (target, message.sender) or message.type in LEADER_REQUESTS else DELIVER
    raft.elect(2)
    raft.deliver_again(lost[-1:])
    run.wait(60)
    raft.finish()


def rejected_snapshot(run: ProjectRun) -> None:
    """n3 rejects a snapshot from the first term of n1. The rejection has the term in which n1 leads again."""
    raft = _start(run)
    _leave_n3_behind(raft)
    lost = _lose_first_snapshots(raft)
    isolation = run.inject("isolate", 2)
    raft.rule = lambda target, message: DROP if message.type in LEADER_REQUESTS else DELIVER
    run.end(run.inject("power-off", 1))
    raft.elect(1)
    raft.deliver_again(lost[-1:])
    run.wait(60)
    _commit_with_n3(raft)
    run.end(isolation)
    raft.finish()


def _case(name: str, script: Callable[[ProjectRun], None]) -> Case:
    return Case(name, script, catalogue="snapshots")


SNAPSHOTS = Stage(
    points=30,
    is_optional=True,
    search_steps_per_seed=6_000,
    fault_kinds=("power-off", "power-off", "isolate", "isolate", "isolate-out", "cut", "slow-network", "pause"),
    random_run=random_run,
    player=SnapshotPlayer,
    cases=(
        _case("log-is-compacted", log_is_compacted),
        _case("uncommitted-entries", uncommitted_entries),
        _case("restart-from-snapshot", restart_from_snapshot),
        _case("follower-needs-snapshot", follower_needs_snapshot),
        _case("entries-after-snapshot", entries_after_snapshot),
        _case("vote-with-empty-log", vote_with_empty_log),
        _case("late-vote-request", late_vote_request),
        _case("follower-compacts-first", follower_compacts_first),
        _case("lost-snapshot", lost_snapshot),
        _case("lost-snapshot-responses", lost_snapshot_responses),
        _case("crash-after-snapshot", crash_after_snapshot),
        _case("late-snapshots", late_snapshots),
        _case("overtaken-snapshot", overtaken_snapshot),
        _case("unheard-follower", unheard_follower),
        _case("snapshot-of-prefix", snapshot_of_prefix),
        _case("snapshot-replaces-stale-log", snapshot_replaces_stale_log),
        _case("snapshot-of-former-leader", snapshot_of_former_leader),
        _case("rejected-snapshot", rejected_snapshot),
    ),
)
