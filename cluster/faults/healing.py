"""`raftkafka cluster heal`: undoes the faults in the journal (`journal`), and those in the nodes' fault files.

A fault whose injector is alive is undone by that injector, which is asked to end it now. The other faults are taken over and undone here.

Invariants
- Two processes never undo the same fault at once.
- A record is deleted last, and every step can be repeated. So the command can be killed anywhere and run again.
"""

from __future__ import annotations

import contextlib
import signal
import time
from collections.abc import Callable, Collection, Sequence
from pathlib import Path

from raftkafka.cluster.damage.metadata_damage import can_elect_leader
from raftkafka.cluster.faults.active_fault import POLL_S, STEP_TIMEOUT_S
from raftkafka.cluster.faults.injector import RECOVERY_TIMEOUT_S, Injector
from raftkafka.cluster.faults.journal import Entry, Journal, RecordedFault, Undo
from raftkafka.cluster.faults.topic_restore import await_reassignments, restore_topics
from raftkafka.cluster.hints import advise, listed
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.nodes import KilledInShutdown, Nodes
from raftkafka.cluster.process_control.process_table import is_paused
from raftkafka.cluster.process_control.processes import ProcessState, finish_shutdowns, process_state
from raftkafka.cluster.waiting import poll_until

INJECTOR_TIMEOUT_S = 2 * STEP_TIMEOUT_S
"""The time that a live injector gets to end its fault. It may have to finish one step, and then to restore a topic."""


def heal(nodes: Nodes, *, say: Callable[[str], None], skips_topics: bool = False) -> None:
    """Undoes all faults, and waits for their nodes to recover. Raises `ClusterError` that names each fault that is left.

    With `skips_topics`, the changes to topics stay recorded for a later call, and are no error.
    """
    journal = Journal(nodes.layout.directory)
    faults = journal.faults()
    for fault in faults:
        if fault.is_injector_alive:
            journal.request_end(fault)
    nodes.remove_fault_files()
    problems: dict[Path, str] = {}
    skipped: set[Path] = set()
    with contextlib.ExitStack() as entries:
        taken = _take_over_or_await(nodes, journal, faults, entries)
        # The newest fault comes first, because it may have recorded the effect of an older one as the original state.
        for fault in sorted(taken, key=lambda fault: fault.path, reverse=True):
            if skips_topics and fault.undo.changes_topics:
                skipped.add(fault.path)
                continue
            problems[fault.path] = fault.problem or _restore_topics(nodes, fault.undo)
            if not problems[fault.path]:
                taken[fault].delete()
    journal.delete_leftovers()
    failures = []
    for fault in faults:
        if fault.path in skipped:
            say(f"left for a later `{advise(nodes.layout.name, 'heal')}`: {fault.text}")
        elif fault.path.exists():
            failures.append(f"not undone: {fault.text}. {problems.get(fault.path) or _unresponsive_injector(nodes, fault)}")
        else:
            say(f"undone: {fault.text}")
    if failures:
        raise ClusterError("\n".join(failures))
    for pid in sorted({fault.pid for fault in faults if fault.path not in {*problems, *skipped}}):
        say(f"The injector (pid {pid}) was still running. If its plan has more faults, it continues with them.")
    if faults:
        _await_recovery(nodes, journal, say=say)


def _take_over_or_await(
    nodes: Nodes, journal: Journal, faults: Sequence[RecordedFault], entries: contextlib.ExitStack
) -> dict[RecordedFault, Entry]:
    """Waits until each fault has been undone by its injector or has none. Returns the latter, whose nodes are running again.

    The nodes come first, because a live injector may need them for a quorum.
    """
    taken: dict[RecordedFault, Entry] = {}
    waiting = list(faults)
    deadline = time.monotonic() + INJECTOR_TIMEOUT_S
    while waiting:
        abandoned = []
        for fault in list(waiting):
            entry = journal.take_over(fault.path)
            if entry is None:
                continue
            entries.callback(entry.release)
            waiting.remove(fault)
            if (latest := entry.read()) is None:
                entry.delete()
            else:
                taken[latest] = entry
                abandoned.append(latest)
        if abandoned:
            _restore_nodes(nodes, journal, abandoned, taken=taken)
        if time.monotonic() > deadline or all(is_paused(fault.pid) for fault in waiting):
            break
        time.sleep(POLL_S)
    return taken


def _restore_nodes(nodes: Nodes, journal: Journal, faults: Sequence[RecordedFault], *, taken: Collection[RecordedFault]) -> None:
    """Resumes and starts the nodes of these faults. A node that a live injector keeps down is left to that injector."""
    with journal.locked():
        nodes.remove_fault_files()  # An injector may have written them again before it was killed.
        own_paths = {fault.path for fault in taken}
        live = [fault for fault in journal.faults() if fault.is_injector_alive and fault.path not in own_paths]
        ours = set(nodes.node_ids).difference(*(fault.undo.start for fault in live))
        to_restart = sorted(ours & {node_id for fault in faults for node_id in fault.undo.restart})
        to_start = sorted(ours & {node_id for fault in faults for node_id in fault.undo.start | fault.undo.restart})
        to_resume = {node_id for fault in faults for node_id in fault.undo.resume}
        moved = {node_id for fault in faults for node_id in fault.undo.move_back}
        to_move_back = sorted(filter(nodes.is_running, ours & moved))
        if _was_shut_down(nodes, [*taken, *live]):
            return
        nodes.signal(sorted(to_resume.intersection(nodes.node_ids)), signal.SIGCONT)
        nodes.kill(to_restart)
        nodes.start(to_start)
        # A node in the middle of a graceful shutdown may have needed the others to finish it.
        finish_shutdowns([nodes.node(node_id) for node_id in to_start])
        with contextlib.suppress(KilledInShutdown):  # Without a quorum, the node cannot hand over its partitions.
            nodes.stop(to_move_back)
        nodes.start(to_start)


def _was_shut_down(nodes: Nodes, faults: Sequence[RecordedFault]) -> bool:
    """Returns whether all nodes are down although the faults do not explain that. Such a cluster stays down."""
    explained = {node_id for fault in faults for node_id in fault.undo.start | fault.undo.restart}
    return not nodes.pids() and not explained.issuperset(nodes.node_ids)


def _restore_topics(nodes: Nodes, undo: Undo) -> str:
    """Restores the topics of a fault. Returns what is still changed and why, or an empty string."""
    if not undo.changes_topics:
        return ""
    changes = [f"{config.key}={config.injected} of topic {config.topic}" for config in undo.configs]
    changes += [f"the replicas of {listed([str(each.id) for each in undo.replicas])}"] if undo.replicas else []
    failure = f"Cannot restore {' and '.join(changes)}"
    running = nodes.running()
    if not can_elect_leader(nodes.layout, running):
        return f"{failure} without a majority of the controllers. {_retry_advice(nodes)}"
    halted = frozenset(nodes.node_ids).difference(node.node_id for node in running)
    injector = Injector(nodes)
    try:
        restore_topics(injector, undo)
        pending = await_reassignments(injector, undo, halted=halted, timeout_s=RECOVERY_TIMEOUT_S)
    except ClusterError as error:
        return f"{failure}: {error} {_retry_advice(nodes)}"
    if pending:
        partitions = listed([str(partition) for partition in pending])
        return f"The reassignment of {partitions} back to the original replicas is still pending. {_retry_advice(nodes)}"
    return ""


def _retry_advice(nodes: Nodes) -> str:
    """Names the commands that bring back every node that is paused or down, and then `heal`."""
    name = nodes.layout.name
    states = {node.node_id: process_state(node) for node in nodes.layout.nodes}
    commands = [advise(name, "resume", NODE=node_id) for node_id, state in states.items() if state is ProcessState.PAUSED]
    stopped = [node_id for node_id, state in states.items() if state is ProcessState.STOPPED]
    if stopped:
        commands.append(advise(name, "start", NODE=stopped[0]) if len(stopped) == 1 else advise(name, "cluster"))
    if not commands:
        return f"`{advise(name, 'heal')}` tries again."
    return f"Run `{' && '.join(commands)}`, and then `{advise(name, 'heal')}` again."


def _unresponsive_injector(nodes: Nodes, fault: RecordedFault) -> str:
    state = "is suspended. Resume or kill it" if is_paused(fault.pid) else "has not ended it. Wait for that process or kill it"
    return f"Its injector (pid {fault.pid}) {state}, and run `{advise(nodes.layout.name, 'heal')}` again."


def _await_recovery(nodes: Nodes, journal: Journal, *, say: Callable[[str], None]) -> None:
    """Waits until the running nodes are unfenced and, if all nodes are running, back in every ISR. A new fault ends the wait."""
    running = nodes.running()
    injector = Injector(nodes)

    def is_undisturbed() -> bool:
        return nodes.running() == running and not journal.faults()

    def has_recovered() -> bool:
        if len(running) == len(nodes.node_ids):
            return injector.are_serving(nodes.node_ids)
        view = nodes.view()
        return view is not None and view.all_unfenced([node.node_id for node in running])

    if not can_elect_leader(nodes.layout, running):
        return
    if not poll_until(lambda: not is_undisturbed() or has_recovered(), timeout_s=RECOVERY_TIMEOUT_S, interval_s=POLL_S):
        say(f"The cluster has not recovered yet. `{advise(nodes.layout.name, 'cluster-status')}` shows why.")
