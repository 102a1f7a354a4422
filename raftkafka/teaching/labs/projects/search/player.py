"""The parts of a move that both projects share: holding back messages until an event, crashes, and running until an event."""

from __future__ import annotations

import random
from collections.abc import Callable, Hashable, Iterable, Mapping
from typing import ClassVar

from raftkafka.base.texts import joined, phrase
from raftkafka.simulation.faults import Fault
from raftkafka.simulation.holds import Envelope, Hold
from raftkafka.teaching.labs.projects.checker import common_length
from raftkafka.teaching.labs.projects.interface import CLIENT, Entry, Host, Message, name_of
from raftkafka.teaching.labs.projects.run import ProjectRun
from raftkafka.teaching.labs.projects.search.observer import Event, Observer
from raftkafka.teaching.labs.projects.search.schedule import Schedule

Link = tuple[Host, Host]
"""A sender and a receiver."""

MAX_LOG_ENTRIES = 160
"""A move makes a large write only while the log stays below this length, because every step with a long log costs more."""
PATIENCE_PER_ENTRY_MS = 400
"""The handouts' time limits are for short logs. A correct node may repair a long log at a rate of one entry for each heartbeat."""
LOSSY_SHARE = 0.2
"""The share of moves in which the network loses single messages."""
HOLD_MOVES = 5
"""A hold whose event does not happen ends after this many moves."""


class Player:
    """Plays the moves of one schedule. A project's subclass starts the nodes, and defines what a move does."""

    RECOVERY_SHARE: ClassVar[float]
    """The share of schedules that end with a check of progress, which costs as much as several moves."""

    def __init__(self, run: ProjectRun, schedule: Schedule) -> None:
        self.run = run
        self.schedule = schedule
        self.observer = Observer(run.checker)
        self.down: dict[int, Fault] = {}
        """The nodes that are crashed or paused."""
        self.move_count = 0
        self._loss_share = 0.0
        self._loss_rng = random.Random(0)
        self._holds: list[tuple[int, Callable[[], None]]] = []
        """The move before which each hold must end, and the function that ends it."""
        run.watcher = self.observer

    # For the subclasses to define

    def start(self) -> None:
        """Starts the nodes."""
        raise NotImplementedError

    def make_move(self, rng: random.Random) -> None:
        """Changes the faults, sends requests and runs the nodes for a while."""
        raise NotImplementedError

    def measure_batches(self) -> None:
        """Makes a large write while a follower is isolated, and lets that follower receive some of it."""
        raise NotImplementedError

    def check_recovery(self, rng: random.Random) -> None:
        """Ends the faults, and fails the run unless the nodes make progress again."""
        raise NotImplementedError

    def situation(self) -> Mapping[str, Hashable]:
        """Returns a few aspects of the cluster's state. Each has the same value for all states that are alike in that respect."""
        raise NotImplementedError

    # For the guide

    def play(self, after_move: Callable[[Player], None] = lambda player: None) -> None:
        """Plays the schedule."""
        self.start()
        if not self.schedule.moves:
            self.measure_batches()
            return
        for move in self.schedule.moves:
            self.move_count += 1
            self._end_holds(self.move_count)
            self._choose_losses(random.Random(f"losses/{move}"))
            self.make_move(random.Random(move))
            after_move(self)
        rng = random.Random(f"recovery/{self.schedule.moves[-1]}")
        if rng.random() < self.RECOVERY_SHARE:
            self.check_recovery(rng)

    # The parts of moves

    def running_nodes(self) -> list[int]:
        return [node_id for node_id in self.run.nodes if node_id not in self.down]

    def write_count(self, rng: random.Random, node_id: int) -> int:
        """Returns how many entries to write to a node. Some writes are larger than the student's batches."""
        count = rng.choice((0, 1, 1, 1, 2, 3, 4, self.schedule.burst))
        return count if len(self.run.nodes[node_id].log) + count <= MAX_LOG_ENTRIES else min(count, 5)

    def hold_type(self, rng: random.Random, node_id: int) -> None:
        """Holds back one type of message to or from a node, until an event happens at that node or at a receiver."""
        if not self.observer.message_types:
            return
        message_type = rng.choice(list(self.observer.message_types))
        event = rng.choice(list(Event))
        is_inbound = rng.random() < 0.5
        name = name_of(node_id)
        involved = {name}

        def takes(envelope: Envelope, stream: Hashable) -> bool:
            is_taken = envelope.message_type == message_type and (envelope.target if is_inbound else envelope.source) == name
            if is_taken and envelope.source != CLIENT:
                involved.add(envelope.target)
                return True
            return False

        def release_after_event(actor: int, events: list[Event]) -> None:
            if hold.queues and event in events and name_of(actor) in involved:
                release()

        def release() -> None:
            if release_after_event in self.observer.listeners:
                self.observer.listeners.remove(release_after_event)
                if hold.queues:
                    self.run.note_network("search-releases", messages=messages)
                self.run.world.network.holds.release(hold)

        hold = Hold(takes)
        messages = phrase("projects.search-type-to" if is_inbound else "projects.search-type-from", type=message_type, node=name)
        self.run.note_network("search-holds", messages=messages)
        self.run.world.network.holds.add(hold)
        self.observer.listeners.append(release_after_event)
        self._holds.append((self.move_count + HOLD_MOVES, release))

    @property
    def is_lossy(self) -> bool:
        """Whether the network loses many messages in this move, on links that are otherwise open."""
        return self._loss_share > 0

    def is_lost(self, message: Message) -> bool:
        """Returns whether the network loses a message."""
        return self.is_lossy and message.sender != CLIENT and self._loss_rng.random() < self._loss_share

    def stop(self, node_id: int, kind: str) -> None:
        """Crashes or pauses a node, right after the last step of the run so far."""
        if node_id not in self.down:
            self.down[node_id] = self.run.inject(kind, node_id)

    def revive(self, node_id: int) -> None:
        """Restarts or resumes a node."""
        if node_id in self.down:
            self.run.end(self.down.pop(node_id))

    def end_faults_on(self, node_ids: Iterable[int]) -> None:
        """Prepares a check of progress: revives these nodes, ends the holds and losses, and allows time for the repair of the logs."""
        self._end_holds(self.move_count + HOLD_MOVES)
        self._loss_share = 0.0
        for node_id in node_ids:
            self.revive(node_id)
        longest_log = max(len(node.log) for node in self.run.nodes.values())
        self.run.extra_patience_ms = PATIENCE_PER_ENTRY_MS * longest_log

    def run_until_event(self, event: Event, timeout_ms: int) -> None:
        """Runs until a step of any node has this event."""
        seen: list[Event] = []

        def listen(actor: int, events: list[Event]) -> None:
            seen.extend(events)

        self.observer.listeners.append(listen)
        self.run.wait_until(lambda: event in seen, timeout_ms)
        self.observer.listeners.remove(listen)

    def run_steps(self, count: int, timeout_ms: int) -> None:
        """Runs until the nodes have made this many steps."""
        last_step = self.observer.step_count + count
        self.run.wait_until(lambda: self.observer.step_count >= last_step, timeout_ms)

    def _choose_losses(self, rng: random.Random) -> None:
        self._loss_rng = rng
        self._loss_share = rng.choice((0.3, 0.5)) if rng.random() < LOSSY_SHARE else 0.0
        if self._loss_share:
            self.run.note_network("search-loses", percent=round(100 * self._loss_share))

    def _end_holds(self, move: int) -> None:
        for last_move, release in self._holds:
            if last_move <= move:
                release()
        self._holds = [(last_move, release) for last_move, release in self._holds if last_move > move]


def has_diverged(log: list[Entry], leader_log: list[Entry]) -> bool:
    """Returns whether two logs have different entries at some position."""
    return common_length(log, leader_log) < min(len(log), len(leader_log))


def log_relation(log: list[Entry], leader_log: list[Entry]) -> str:
    """Returns how a log compares with the leader's."""
    matching = common_length(log, leader_log)
    if matching == len(log):
        return "equal" if matching == len(leader_log) else "behind"
    if matching == len(leader_log):
        return "ahead"
    return "diverged, longer" if len(log) > len(leader_log) else "diverged"


def links_text(links: Iterable[Link]) -> str:
    """Formats links for a report, such as `n1↔n2, n1→n3`."""
    names = sorted((name_of(source), name_of(target)) for source, target in links)
    parts = []
    for source, target in names:
        if (target, source) not in names:
            parts.append(f"{source}→{target}")
        elif source < target:
            parts.append(f"{source}↔{target}")
    return joined(", ", parts) if parts else phrase("projects.nothing")
