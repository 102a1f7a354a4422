"""The controller of the Kafka project's one partition. It is the only host that changes the leader or the ISR.

It is simpler than Kafka's in three ways, so that a solution fits in one class: it never fails, a restarted broker registers at once, and
every restart starts a new leader epoch. The last one replaces broker epochs (KIP-903): it voids all that the leader knew about the broker.
"""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.simulation.events import US_PER_MS
from raftkafka.teaching.labs.projects.interface import CONTROLLER, Message, name_of
from raftkafka.teaching.labs.projects.run import ProjectRun

MIN_INSYNC_REPLICAS = 2
SESSION_MS, POLL_MS = 600, 50


class Controller:
    """`elected` is called with each new leader, and whether that leader may have lost committed records."""

    def __init__(self, run: ProjectRun, elected: Callable[[int, bool], None]) -> None:
        self.leader: int | None = 1
        self.isr = list(run.nodes)
        self.leader_epoch = self.partition_epoch = 0
        self.known: dict[int, Message] = {}
        """The latest metadata that each broker has received."""
        self.rejects_next_proposal = False
        """Whether the next proposal is rejected, whatever it says. Kafka's controller too has reasons that the leader cannot see."""
        self._run = run
        self._elected = elected
        self._last_seen_us: dict[int, int] = {}
        self._fenced: set[int] = set()
        run.to_controller = self._alter_partition
        run.world.heap.schedule_after(POLL_MS * US_PER_MS, self._poll)

    @property
    def now_us(self) -> int:
        return self._run.world.now_us

    def metadata(self) -> Message:
        fields = {"leader": self.leader, "leader_epoch": self.leader_epoch, "isr": list(self.isr), "partition_epoch": self.partition_epoch}
        return Message("LeaderAndIsr", CONTROLLER, fields)

    def register(self, broker: int, *, lost_power: bool) -> None:
        is_restart = broker in self._last_seen_us
        self._last_seen_us[broker] = self._run.world.now_us
        self._fenced.discard(broker)
        self.known.pop(broker, None)
        if is_restart:
            is_unclean = lost_power and self.isr == [broker]
            if lost_power:
                self._remove(broker)
            self.elect(self._successor(broker) if self.leader in (None, broker) else self.leader, is_unclean=is_unclean)

    def elect(self, leader: int | None, *, is_unclean: bool = False) -> None:
        """Starts a new leader epoch. The leader must be in the ISR."""
        assert leader is None or leader in self.isr
        self.leader, self.leader_epoch = leader, self.leader_epoch + 1
        self._publish()
        if leader is not None:
            self._elected(leader, is_unclean)

    def _successor(self, broker: int) -> int | None:
        """Returns the next member of the ISR after a broker that is not fenced. That can be the broker itself."""
        return min((each for each in self.isr if each not in self._fenced), key=lambda each: (each <= broker, each), default=None)

    def _remove(self, broker: int) -> None:
        self.isr = [each for each in self.isr if each != broker] or self.isr

    def _alter_partition(self, request: Message) -> None:
        """Decides a current request by publishing a new partition epoch, even if it rejects the ISR. It ignores any other request."""
        if request.type != "AlterPartition":
            return
        if (request.sender, request.leader_epoch, request.partition_epoch) != (self.leader, self.leader_epoch, self.partition_epoch):
            return
        if self.leader in request.isr and self._fenced.isdisjoint(request.isr) and not self.rejects_next_proposal:
            self.isr = sorted(set(request.isr))
        self.rejects_next_proposal = False
        self._publish()

    def _poll(self) -> None:
        run, now_us = self._run, self._run.world.now_us
        for broker, node in run.nodes.items():
            if node.is_running:
                self._last_seen_us[broker] = now_us
                self._fenced.discard(broker)
            elif broker not in self._fenced and now_us - self._last_seen_us[broker] > SESSION_MS * US_PER_MS:
                self._fence(broker)
        if self.leader is None and (successor := self._successor(0)) is not None:
            self.elect(successor)
        self._send_metadata()
        run.world.heap.schedule_after(POLL_MS * US_PER_MS, self._poll)

    def _fence(self, broker: int) -> None:
        self._fenced.add(broker)
        self._run.milestone(CONTROLLER, "fences", node=name_of(broker))
        if broker in self.isr:
            self._remove(broker)
            if broker == self.leader:
                self.elect(self._successor(broker))
            else:
                self._publish()

    def _publish(self) -> None:
        self.partition_epoch += 1
        self._run.milestone(CONTROLLER, "publishes", metadata=repr(self.metadata()))
        self._send_metadata()

    def _send_metadata(self) -> None:
        for broker, known in self.known.items():
            if known.partition_epoch < self.partition_epoch and self._run.nodes[broker].is_running:
                self._run.send(broker, self.metadata())
