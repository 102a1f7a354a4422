"""Runs the golden scripts, which are both tests and worked examples of Raft.

In a script, lines that start with `#` are comments and lines that start with `>` are commands. The lines after a command, up to the next
empty line, are its expected output. The commands are the `do_*` methods of `ScriptCluster`.

Scripts are deterministic: a node with a lower id always gets a shorter timeout, and a power failure loses all data that is not durable.
"""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Callable
from typing import Any, TypeAlias

import attrs
import msgpack

from raftkafka.base.disk import FileWrite, Persist
from raftkafka.base.ids import NodeId
from raftkafka.raft.codec import decode_message, encode_message
from raftkafka.raft.driver import RaftDriver
from raftkafka.raft.effects import Committed, DriverEffect, SendMessage, SnapshotLoaded
from raftkafka.raft.membership import VoterChangeRejected
from raftkafka.raft.messages import AppendRequest, EntryKind, RaftMessage
from raftkafka.raft.node import NotLeader
from raftkafka.raft.store import INITIAL_VOTERS_FILE, encode_initial_voters
from raftkafka.raft.voters import Voter, VoterSet
from raftkafka.simulation.disk import SimDisk
from tests.raft.config import RAFT_CONFIG
from tests.raft.formatting import format_effect, format_log, format_message

_InFlight: TypeAlias = tuple[NodeId, NodeId, RaftMessage]


class DeterministicRandom(random.Random):
    """A fake random number generator. `choice` returns the first item, and `randint` returns larger values for higher node ids."""

    def __init__(self, node_id: int) -> None:
        super().__init__(0)
        self._node_id = node_id

    def randint(self, a: int, b: int) -> int:
        return a + (b - a) * (self._node_id - 1) // 5

    def choice(self, seq: Any) -> Any:
        return seq[0]

    def random(self) -> float:
        return 0.9


class ScriptNode:
    def __init__(self, node_id: NodeId) -> None:
        self.node_id = node_id
        self.disk = SimDisk()
        self.lost_disks = 0
        self.driver: RaftDriver | None = None
        self.persists: deque[Persist] = deque()
        self.values: list[str] = []
        self.applied = 0
        self.applied_epoch = 0

    @property
    def directory_id(self) -> bytes:
        return bytes([self.node_id]) * 15 + bytes([self.node_id + self.lost_disks])

    def format(self, voters: VoterSet) -> None:
        """Writes the node's initial voter set to its disk."""
        self.disk.make_dir("raft")
        self.disk.persist(Persist(0, (FileWrite(f"raft/{INITIAL_VOTERS_FILE}", encode_initial_voters(voters)),)))


class ScriptCluster:
    """A small cluster that a script controls step by step."""

    def __init__(self) -> None:
        self.now_ms = 0
        self.members: dict[NodeId, ScriptNode] = {}
        self.voters: dict[NodeId, Voter] = {}
        self.config = RAFT_CONFIG
        self.queue: deque[_InFlight] = deque()
        self.isolated: dict[NodeId, None] = {}
        self.slow_disks: dict[NodeId, None] = {}
        self.out: list[str] = []

    def run(self, command: str) -> list[str]:
        """Runs one command and returns its output lines."""
        self.out = []
        name, *arguments = command.split()
        getattr(self, f"do_{name.replace('-', '_')}")(*arguments)
        return self.out or ["nothing"]

    # -- commands: the cluster

    def do_cluster(self, voters: str, observers: str = "0", *settings: str) -> None:
        """`cluster 3 1 name=value ...` starts three voters and one observer with the given `RaftConfig` values."""
        self.config = attrs.evolve(RAFT_CONFIG, **{name: int(value) for name, value in (setting.split("=") for setting in settings)})
        self.voters = {NodeId(i + 1): Voter() for i in range(int(voters))}
        for i in range(int(voters) + int(observers)):
            self.members[NodeId(i + 1)] = ScriptNode(NodeId(i + 1))
        for member in self.members.values():
            self._start(member)
        self.out = [f"{len(self.voters)} voters" + (f", {observers} observers" if observers != "0" else "")]

    def do_formatted_cluster(self, voters: str) -> None:
        """`formatted-cluster 3` starts three voters that were formatted with their directory ids. (KIP-853)"""
        self.members = {NodeId(i + 1): ScriptNode(NodeId(i + 1)) for i in range(int(voters))}
        first = {member.node_id: Voter(directory_id=member.directory_id) for member in self.members.values()}
        for member in self.members.values():
            member.format(first)
            self._start(member)
        self.out = [f"{len(first)} voters with their directories"]

    def do_start(self, *nodes: str) -> None:
        for member in self._named(nodes):
            self._start(member)

    def do_kill(self, *nodes: str) -> None:
        """Kills the processes. Their writes survive in the page cache."""
        for member in self._named(nodes):
            member.driver, member.persists = None, deque()
            member.disk.kill()
            self.out.append(f"{member.node_id}   is dead")

    def do_power_off(self, *nodes: str) -> None:
        """Simulates a power failure, which loses all writes that are not durable."""
        for member in self._named(nodes):
            member.driver, member.persists = None, deque()
            member.disk.crash(DeterministicRandom(member.node_id))
            self.out.append(f"{member.node_id}   lost power")

    def do_damage(self, node: str, prefix: str, position: str) -> None:
        """Flips one bit in the first file whose name starts with `prefix`. A negative position counts from the end."""
        member = self._member(node)
        name = next(name for name in member.disk.list_dir("raft") if name.startswith(prefix))
        size = len(member.disk.read_file(f"raft/{name}"))
        member.disk.flip_bit(f"raft/{name}", int(position) % size)
        self.out.append(f"{node}   a bit of the file {prefix} flips")

    def do_remove(self, node: str, prefix: str) -> None:
        """Removes the last file whose name starts with `prefix`."""
        disk = self._member(node).disk
        disk.remove_externally(max(path for path in disk.files_in("raft") if path.startswith(f"raft/{prefix}")))
        self.out.append(f"{node}   loses the file {prefix}")

    def do_wipe(self, node: str) -> None:
        """Replaces the node's disk with an empty one. In a formatted cluster, the node gets a new directory id and becomes an observer."""
        member = self._member(node)
        member.disk = SimDisk()
        if not self.voters:
            member.lost_disks += 1
            member.format({})
        self.out.append(f"{node}   has an empty disk")

    def do_isolate(self, *nodes: str) -> None:
        for node in nodes:
            self.isolated[NodeId(int(node))] = None
            self.out.append(f"{node}   is isolated")

    def do_heal(self) -> None:
        self.isolated.clear()
        self.out.append("all are connected")

    def do_slow_disk(self, node: str) -> None:
        """Makes each `Persist` of the node stay in flight until a `persisted` command."""
        self.slow_disks[NodeId(int(node))] = None
        self.out.append(f"{node}   has a slow disk")

    def do_persisted(self, node: str) -> None:
        """Completes the node's `Persist` that is in flight."""
        member = self._member(node)
        self._complete(member, member.persists.popleft())
        self._process_effects(member)

    # -- commands: time and messages

    def do_timeout(self, node: str) -> None:
        """Advances the clock to the node's next deadline and ticks that node."""
        member = self._member(node)
        assert member.driver is not None
        self.now_ms = max(self.now_ms, member.driver.next_deadline_ms())
        member.driver.tick(self.now_ms)
        self._process_effects(member)

    def do_elect(self, node: str) -> None:
        """Expires the node's election timeout and delivers all messages. Script 01 shows the omitted steps."""
        self.do_timeout(node)
        self._deliver_all(quietly=True)
        self.out = [line for line in self.out if " leads epoch " in line]

    def do_pass(self, milliseconds: str) -> None:
        """Advances the clock without ticking any node."""
        self.now_ms += int(milliseconds)
        self.out.append(f"it is {self.now_ms} ms")

    def do_live(self, milliseconds: str) -> None:
        """Runs the whole cluster normally for this time. The output omits heartbeats and successful append responses."""
        end_ms = self.now_ms + int(milliseconds)
        while True:
            running = [member for member in self.members.values() if member.driver is not None]
            due = min(running, key=lambda member: member.driver.next_deadline_ms())  # type: ignore[union-attr]
            assert due.driver is not None
            if due.driver.next_deadline_ms() > end_ms:
                break
            self.now_ms = max(self.now_ms, due.driver.next_deadline_ms())
            due.driver.tick(self.now_ms)
            self._process_effects(due)
            self._deliver_all(quietly=True)
        self.now_ms = end_ms

    def do_deliver(self, *route: str) -> None:
        """Delivers messages until none are left. `deliver 1 2` delivers only the messages now in flight from node 1 to node 2."""
        if not route:
            self._deliver_all(quietly=False)
            return
        for source, to, message in self._take(route):
            self._deliver(source, to, message, quietly=False)

    def do_deliver_first(self, source: str, to: str) -> None:
        """Delivers only the first message in flight from one node to another."""
        self._deliver_one(self._in_flight(source, to)[0])

    def do_deliver_last(self, source: str, to: str) -> None:
        """Delivers only the last message in flight from one node to another, ahead of the earlier ones."""
        self._deliver_one(self._in_flight(source, to)[-1])

    def do_drop(self, *route: str) -> None:
        """Drops all messages in flight, or only those from one node to another."""
        for source, to, message in self._take(route):
            self.out.append(f"{source} -> {to}  LOST: {format_message(message)}")

    def do_in_flight(self, source: str, to: str) -> None:
        """Prints the messages in flight from one node to another."""
        self.out += [f"{a} -> {b}  in flight: {format_message(message)}" for a, b, message in self._in_flight(source, to)]

    def do_repeat(self, source: str, to: str) -> None:
        """Duplicates the first message in flight and puts the duplicate at the end of the queue."""
        first = self._in_flight(source, to)[0]
        self.queue.append(first)
        self.out.append(f"{source} -> {to}  duplicated: {format_message(first[2])}")

    def do_lost(self, node: str, peer: str) -> None:
        """Tells a node that a peer's process has exited."""
        member = self._member(node)
        assert member.driver is not None
        member.driver.peer_lost(NodeId(int(peer)), self.now_ms)
        self._process_effects(member)

    # -- commands: requests from the application

    def do_propose(self, node: str, *values: str) -> None:
        member = self._member(node)
        assert member.driver is not None
        try:
            last = member.driver.propose([value.encode() for value in values], self.now_ms)
        except NotLeader as rejection:
            self.out.append(f"{node}   rejects: {rejection}")
            return
        self.out.append(f"{node}   proposed, last offset {last}")
        self._process_effects(member)

    def do_transfer(self, node: str, to: str) -> None:
        member = self._member(node)
        assert member.driver is not None
        member.driver.transfer_leadership(NodeId(int(to)), self.now_ms)
        self._process_effects(member)

    def do_add_voter(self, leader: str, node: str) -> None:
        """Asks the leader to promote an observer to a voter."""
        self._change_voters(leader, lambda driver: driver.add_voter(NodeId(int(node)), Voter(), self.now_ms))

    def do_remove_voter(self, leader: str, node: str) -> None:
        """Asks the leader to remove a voter."""
        self._change_voters(leader, lambda driver: driver.remove_voter(NodeId(int(node)), None, self.now_ms))

    def _change_voters(self, leader: str, change: Callable[[RaftDriver], int]) -> None:
        member = self._member(leader)
        assert member.driver is not None
        try:
            offset = change(member.driver)
        except (NotLeader, VoterChangeRejected) as rejection:
            self.out.append(f"{leader}   rejects: {rejection}")
            return
        self.out.append(f"{leader}   proposed, offset {offset}")
        self._process_effects(member)

    def do_snapshot(self, node: str) -> None:
        member = self._member(node)
        assert member.driver is not None
        member.driver.save_snapshot(member.applied, member.applied_epoch, ",".join(member.values).encode(), self.now_ms)
        self._process_effects(member)

    def do_status(self) -> None:
        for member in self.members.values():
            if member.driver is None:
                self.out.append(f"{member.node_id}   dead")
                continue
            status = member.driver.status(self.now_ms)
            log = format_log(member.driver._node.state.log)
            self.out.append(f"{member.node_id}   {status.role}, epoch {status.epoch}, high watermark {status.high_watermark}, log {log}")

    # -- helpers

    def _member(self, node: str) -> ScriptNode:
        return self.members[NodeId(int(node))]

    def _named(self, nodes: tuple[str, ...]) -> list[ScriptNode]:
        return [self._member(node) for node in nodes]

    def _start(self, member: ScriptNode) -> None:
        member.driver = RaftDriver(
            node_id=member.node_id,
            directory_id=member.directory_id,
            voters=self.voters,
            disk=member.disk,
            directory="raft",
            config=self.config,
            rng=DeterministicRandom(member.node_id),
        )
        member.values, member.applied = [], 0
        for contact in self.members if not self.voters else ():
            if contact != member.node_id:
                member.driver.add_contact(contact)
        member.driver.start(self.now_ms)
        self._process_effects(member)

    def _process_effects(self, member: ScriptNode) -> None:
        assert member.driver is not None
        while effects := member.driver.drain():
            for effect in effects:
                self._execute(member, effect)

    def _execute(self, member: ScriptNode, effect: DriverEffect) -> None:
        if isinstance(effect, SendMessage):
            self.queue.append((member.node_id, effect.to, effect.message))
            return
        self.out.append(f"{member.node_id}   {format_effect(effect)}")
        match effect:
            case Persist() if member.node_id in self.slow_disks:
                member.persists.append(effect)
            case Persist():
                self._complete(member, effect)
            case Committed(entries=entries):
                member.values += [entry.data.decode() for entry in entries if entry.kind is EntryKind.DATA]
                member.applied, member.applied_epoch = entries[-1].offset + 1, entries[-1].epoch
            case SnapshotLoaded(end_offset=end_offset, epoch=epoch, data=data):
                member.values, member.applied, member.applied_epoch = data.decode().split(","), end_offset, epoch
            case _:
                pass

    def _complete(self, member: ScriptNode, persist: Persist) -> None:
        assert member.driver is not None
        member.disk.persist(persist)
        member.driver.persisted(persist.token, self.now_ms)

    def _take(self, route: tuple[str, ...]) -> list[_InFlight]:
        wanted = tuple(int(node) for node in route)
        taken = [item for item in self.queue if not wanted or (item[0], item[1]) == wanted]
        self.queue = deque(item for item in self.queue if item not in taken)
        return taken

    def _in_flight(self, source: str, to: str) -> list[_InFlight]:
        return [item for item in self.queue if item[:2] == (int(source), int(to))]

    def _deliver_one(self, item: _InFlight) -> None:
        self.queue.remove(item)
        self._deliver(*item, quietly=False)

    def _deliver_all(self, *, quietly: bool) -> None:
        while self.queue:
            self._deliver(*self.queue.popleft(), quietly=quietly)

    def _deliver(self, source: NodeId, to: NodeId, message: RaftMessage, *, quietly: bool) -> None:
        member = self.members[to]
        if source in self.isolated or to in self.isolated or member.driver is None:
            if not quietly:
                self.out.append(f"{source} -> {to}  does not arrive: {format_message(message)}")
            return
        if not quietly or not _is_routine(message):
            self.out.append(f"{source} -> {to}  {format_message(message)}")
        member.driver.receive(source, decode_message(msgpack.unpackb(msgpack.packb(encode_message(message)))), self.now_ms)
        self._process_effects(member)


def _is_routine(message: RaftMessage) -> bool:
    return (isinstance(message, AppendRequest) and not message.entries) or getattr(message, "accepted", False)


def run_script(text: str) -> str:
    """Runs a script and returns its text with the actual output under each command."""
    cluster = ScriptCluster()
    out: list[str] = []
    expecting = False
    for line in text.splitlines():
        if line.startswith(">"):
            out += [line, *cluster.run(line[1:])]
            expecting = True
        elif not line.strip():
            out.append("")
            expecting = False
        elif line.startswith("#"):
            out.append(line)
        else:
            assert expecting, f"neither a comment (#) nor a command (>): {line}"
    return "\n".join(out) + "\n"
