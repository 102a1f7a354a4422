"""Checks a student's Kafka replicas by their messages, disks and responses.

The central rule is that a broker treats a record as committed only while every replica that the controller could elect has it. A broker
does so when it advances its high watermark, acknowledges the record, or gives it to a consumer.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Any, ClassVar

from raftkafka.base.texts import phrase
from raftkafka.teaching.labs.projects.checker import Checker, Reporter, common_length, epoch_starts
from raftkafka.teaching.labs.projects.interface import CONTROLLER, Entry, Host, Message, name_of, short
from raftkafka.teaching.labs.projects.kafka.controller import MIN_INSYNC_REPLICAS, Controller
from raftkafka.teaching.labs.projects.node import Node
from raftkafka.teaching.labs.solution import UsageError
from raftkafka.trace.replica_states import PartitionDetails, ReplicaState


class KafkaChecker(Checker):
    CLASS_NAME = "Replica"
    SUBJECT = "records-0"
    EMPTY_DISK: ClassVar[Mapping[str, Any]] = {"high_watermark": 0, "log": []}
    REQUIRED_FIELDS: ClassVar[Mapping[str, Mapping[str, type]]] = {
        "Fetch": {"leader_epoch": int, "fetch_offset": int},
        "AlterPartition": {"leader_epoch": int, "partition_epoch": int, "isr": list},
        "ProduceResponse": {"offset": int},
        "ConsumeResponse": {"values": list},
    }
    KEEPS_ORDER = True

    controller: Controller

    def __init__(self, nodes: Mapping[int, Node], report: Reporter, *, stage: int) -> None:
        super().__init__(nodes, report, stage=stage)
        self.committed: list[Entry] = []
        self.last_sent: dict[tuple[int, str], Message] = {}
        """The last message of each type that each broker has sent."""
        self._proposals: dict[int, list[list[int]]] = defaultdict(list)
        """The ISRs that the leader has proposed, by partition epoch."""
        self._origins: dict[str | None, tuple[int, list[Entry]]] = {}
        """The offset at which a leader appended each value, and that leader's log."""
        self._holders: dict[str | None, set[int]] = defaultdict(set)
        self._acknowledged: dict[int, str] = {}
        self._unclean_epoch = 0
        """The last leader epoch that began with a loss which no replica could prevent. A broker in an earlier epoch is not checked."""

    def elected(self, leader: int, is_unclean: bool) -> None:
        log = self.nodes[leader].log
        lost = [offset for offset, value in self._acknowledged.items() if not _has_value(log, offset, value)]
        if is_unclean:
            self.committed = self.committed[: common_length(self.committed, log)]
            self._unclean_epoch = self.controller.leader_epoch
            self._acknowledged = {offset: value for offset, value in self._acknowledged.items() if offset not in lost}
        elif lost:
            self.report.damage("record-lost", value=self._acknowledged[lost[0]], offset=lost[0], leader=name_of(leader))

    def started(self, node: Node, *, lost_power: bool) -> None:
        self.controller.register(node.id, lost_power=lost_power)

    def first_message(self) -> Message:
        return self.controller.metadata()

    def is_outdated(self, node: Node, message: Message) -> bool:
        known = self.controller.known.get(node.id)
        return message.sender == CONTROLLER and known is not None and message.partition_epoch <= known.partition_epoch

    def received(self, node: Node, message: Message) -> None:
        if message.sender == CONTROLLER:
            self.controller.known[node.id] = message

    def sent(self, node: Node, target: Host, message: Message) -> None:
        self.last_sent[node.id, message.type] = message
        if message.type != "AlterPartition":
            return
        if target != CONTROLLER or not all(isinstance(each, int) and each in self.nodes for each in message.isr):
            raise UsageError(phrase("projects.bad-alter-partition"))
        controller = self.controller
        if (node.id, message.leader_epoch, message.partition_epoch) == (
            controller.leader,
            controller.leader_epoch,
            controller.partition_epoch,
        ):
            self._proposals[message.partition_epoch].append(list(message.isr))
            for joining in sorted(set(message.isr) - set(controller.isr)):
                if (has := common_length(self.nodes[joining].log, self.committed)) < len(self.committed):
                    key = "joins-before-epoch-start" if has >= node.stored["high_watermark"] else "joins-too-early"
                    self.report.mistake(node.id, key, follower=name_of(joining), has=has, committed=len(self.committed))

    def responded(self, node: Node, request: Message, fields: Mapping[str, Any]) -> None:
        if "error" in fields or self._is_excused(node):
            return
        if request.type == "Consume":
            end = request.offset + len(fields["values"])
            if list(fields["values"]) != [value for _, value in node.log[request.offset : end]]:
                self.report.mistake(node.id, "wrong-values", offset=request.offset, values=short(fields["values"]))
            elif fields["values"]:
                self._commit(node, end, phrase("projects.gives-to-consumer", offset=end - 1))
            return
        offset, value = fields["offset"], request.value
        if _has_value(node.log, offset, value):
            self._commit(node, offset + 1, phrase("projects.acknowledges", offset=offset))
        elif not _has_value(self.committed, offset, value):
            found = short(node.log[offset]) if 0 <= offset < len(node.log) else phrase("projects.nothing")
            self.report.mistake(node.id, "wrong-offset", value=value, offset=offset, found=found)
        if len(self._holders[value]) < MIN_INSYNC_REPLICAS:
            self.report.mistake(node.id, "ack-under-min-isr", value=value)
        self._acknowledged.setdefault(offset, value)

    def disk_changed(self, node: Node, before: Mapping[str, Any]) -> None:
        kept, watermark = common_length(before["log"], node.log), node.stored["high_watermark"]
        if kept < common_length(before["log"], self.committed) and node.id in self.controller.isr:
            self.report.mistake(node.id, "truncated-committed", offset=kept, entry=short(before["log"][kept]))
        for offset in range(kept, len(node.log)):
            self._check_append(node, offset)
        if not 0 <= watermark <= len(node.log):
            self.report.mistake(node.id, "watermark-beyond-log", watermark=watermark, end=len(node.log))
        elif watermark > before["high_watermark"] and not self._is_excused(node):
            self._commit(node, watermark, phrase("projects.advances-watermark", watermark=watermark))

    def cause_of_storm(self) -> tuple[int, str] | None:
        leader = self.nodes.get(self.controller.leader or 0)
        for node in self.nodes.values():
            if leader is not None and node.is_running and (at := common_length(node.log, leader.log)) < len(node.log):
                values = {"node": name_of(node.id), "offset": at, "entry": short(node.log[at]), "leader": name_of(leader.id)}
                return node.id, phrase("projects.not-truncated", **values)
        return None

    def state_of(self, node: Node) -> ReplicaState:
        known = self.controller.known.get(node.id) or self.controller.metadata()
        leads = known.leader == node.id
        return ReplicaState(
            role="leader" if leads else "follower",
            leader_epoch=known.leader_epoch,
            log_start_offset=0,
            log_end_offset=len(node.log),
            high_watermark=node.stored["high_watermark"],
            isr=tuple(known.isr) if leads else (),
            proposed_isr=tuple(next(reversed(self._proposals[known.partition_epoch]), ())) if leads else (),
            epochs=epoch_starts(node.log),
            details=PartitionDetails(assigned=tuple(self.nodes), min_isr=MIN_INSYNC_REPLICAS),
        )

    def _check_append(self, node: Node, offset: int) -> None:
        (epoch, value), known = node.log[offset], self.controller.known.get(node.id)
        self._holders[value].add(node.id)
        if value not in self._origins:
            self._origins[value] = offset, node.log
            if known is None or known.leader != node.id:
                self.report.mistake(node.id, "append-on-follower", value=short(value))
            elif epoch != known.leader_epoch:
                self.report.mistake(node.id, "wrong-epoch", value=short(value), epoch=epoch, current=known.leader_epoch)
            elif len(known.isr) < MIN_INSYNC_REPLICAS:
                self.report.mistake(node.id, "append-under-min-isr", value=short(value), isr=known.isr)
            return
        origin, log = self._origins[value]
        if origin != offset or log[origin] != (epoch, value):
            self.report.mistake(
                node.id, "record-misplaced", entry=short((epoch, value)), offset=offset, original=short(log[origin]), origin=origin
            )
        elif offset and log[offset - 1] != node.log[offset - 1]:
            at = common_length(log, node.log)
            self.report.mistake(node.id, "append-after-divergence", offset=offset, at=at, own=short(node.log[at]), other=short(log[at]))

    def _commit(self, node: Node, end: int, action: str) -> None:
        """Checks a broker's claim that its log is committed up to an offset."""
        prefix, controller = node.log[:end], self.controller
        if self.committed[:end] == prefix:
            return
        proposals = self._proposals[controller.partition_epoch]
        lacking = [each for each in sorted({*controller.isr, *_members(proposals)}) if self.nodes[each].log[:end] != prefix]
        if not lacking:
            self.committed = prefix
            return
        known, follower = controller.known.get(node.id), lacking[0]
        if known is None or known.leader != node.id:
            key = "commit-on-non-leader"
        elif follower not in known.isr:
            key = "commit-without-joining"
        elif any(follower not in each for each in self._proposals[known.partition_epoch]):
            key = "commit-without-leaving"
        else:
            key = "commit-without-isr" if len(self.nodes[follower].log) < end else "commit-with-diverged"
        self.report.mistake(node.id, key, action=action, follower=name_of(follower), has=common_length(self.nodes[follower].log, prefix))

    def _is_excused(self, node: Node) -> bool:
        known = self.controller.known.get(node.id)
        return known is not None and known.leader_epoch < self._unclean_epoch


def _has_value(log: list[Entry], offset: int, value: str) -> bool:
    return 0 <= offset < len(log) and log[offset][1] == value


def _members(proposals: Iterable[list[int]]) -> list[int]:
    return [member for isr in proposals for member in isr]
