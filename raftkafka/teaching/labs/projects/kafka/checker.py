"""Checks a student's Kafka replicas by their messages, disks and responses.

The central rule is that a broker treats a record as committed only while every replica that the controller could elect has it. A broker
does so when it advances its high watermark, acknowledges the record, or gives it to a consumer. It must also know that from the messages
that it has received, which `evidence` works out.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from typing import Any, ClassVar

from raftkafka.base.texts import phrase
from raftkafka.simulation.events import US_PER_MS
from raftkafka.teaching.labs.contracts import PROGRESS
from raftkafka.teaching.labs.projects.checker import Checker, Reporter, Standing, common_length, epoch_starts
from raftkafka.teaching.labs.projects.interface import CLIENT, CONTROLLER, Entry, Host, Message, fields_of, name_of, sender_state_of, short
from raftkafka.teaching.labs.projects.kafka.controller import MIN_INSYNC_REPLICAS, Controller
from raftkafka.teaching.labs.projects.kafka.evidence import Leadership, ReplicationEvidence, SenderState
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
        self.evidence = ReplicationEvidence(nodes)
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
            self.evidence.records_lost(len(self.committed))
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
            self._learn_metadata(node, message)
        elif message.sender != CLIENT:
            self._credit(node, message)
        self._review(node)

    def sender_state(self, node: Node, message: Message) -> SenderState:
        self._review(node)
        epoch = self.standing_of(node).epoch
        stated_epoch = fields_of(message).get("leader_epoch")
        if type(stated_epoch) is int:
            epoch = min(epoch, stated_epoch)  # The message may have waited in a queue since an earlier epoch.
        return SenderState(epoch, node.log, self.evidence.high_watermark[node.id])

    def sent(self, node: Node, target: Host, message: Message) -> None:
        self.last_sent[node.id, message.type] = message
        if message.type != "AlterPartition":
            return
        if target != CONTROLLER or not all(isinstance(each, int) and each in self.nodes for each in message.isr):
            raise UsageError(phrase("projects.bad-alter-partition"))
        self._check_proposal(node, message)

    def responded(self, node: Node, request: Message, fields: Mapping[str, Any]) -> None:
        if "error" in fields or self._is_excused(node):
            return
        if request.type == "Consume":
            end = request.offset + len(fields["values"])
            if self._own_metadata(node) is None and node.handling is request:
                self.report.mistake(node.id, "consume-on-follower")
            elif list(fields["values"]) != [value for _, value in node.log[request.offset : end]]:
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
        if before["log"] != node.log:
            self._check_epoch_of_change(node)
        if kept < len(before["log"]) and (metadata := self._own_metadata(node)) is not None:
            self.evidence.leaderships[metadata.leader_epoch].has_truncated = True
        if kept < common_length(before["log"], self.committed) and node.id in self._electable():
            self.report.mistake(node.id, "truncated-committed", offset=kept, entry=short(before["log"][kept]))
        for offset in range(kept, len(node.log)):
            self._check_append(node, offset)
        if not 0 <= watermark <= len(node.log):
            self.report.mistake(node.id, "watermark-beyond-log", watermark=watermark, end=len(node.log))
        elif watermark > before["high_watermark"] and not self._is_excused(node):
            self._commit(node, watermark, phrase("projects.advances-watermark", watermark=watermark))
        elif watermark < before["high_watermark"] and self._own_metadata(node) is not None:
            self.report.mistake(node.id, "watermark-fell", before=before["high_watermark"], watermark=watermark)

    def standing_of(self, node: Node) -> Standing:
        known = self.controller.known.get(node.id)
        if known is None:
            return Standing(-1, False, node.stored["high_watermark"])
        return Standing(known.leader_epoch, known.leader == node.id, node.stored["high_watermark"])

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
            proposed_isr=tuple(next(reversed(self.evidence.proposals[known.partition_epoch]), ())) if leads else (),
            epochs=epoch_starts(node.log),
            details=PartitionDetails(assigned=tuple(self.nodes), min_isr=MIN_INSYNC_REPLICAS),
        )

    # What a broker knows

    def _own_metadata(self, node: Node) -> Message | None:
        """Returns the latest LeaderAndIsr of a broker if it names that broker as the leader."""
        known = self.controller.known.get(node.id)
        return known if known is not None and known.leader == node.id else None

    def _learn_metadata(self, node: Node, metadata: Message) -> None:
        if metadata.leader != node.id:
            return
        caught_up_us = dict.fromkeys(self.nodes, self.controller.now_us)
        started = Leadership(start_offset=len(node.log), caught_up_us=caught_up_us)
        leadership = self.evidence.leaderships.setdefault(metadata.leader_epoch, started)
        leadership.leaving.intersection_update(metadata.isr)

    def _credit(self, node: Node, message: Message) -> None:
        """Records what a broker can conclude from a message of another one."""
        state: SenderState = sender_state_of(message)
        sender = int(message.sender)
        self.evidence.received(node.id, node.log, sender, state)
        metadata = self._own_metadata(node)
        is_current_fetch = metadata is not None and message.type == "Fetch" and state.epoch == metadata.leader_epoch
        if is_current_fetch and message.fetch_offset == len(node.log) and state.log == node.log:
            self.evidence.leaderships[state.epoch].caught_up(sender, self.controller.now_us)

    def _review(self, node: Node) -> None:
        """Updates the high watermark that a leader can justify."""
        metadata = self._own_metadata(node)
        if metadata is not None:
            self.evidence.review(metadata, len(node.log))

    # The ISR

    def _electable(self) -> list[int]:
        """Returns the brokers that the controller can elect now, or after a proposal that may be on its way."""
        return self.evidence.possible_isr(self.controller.isr, self.controller.partition_epoch)

    def _check_proposal(self, node: Node, proposal: Message) -> None:
        controller = self.controller
        claimed = node.id, proposal.leader_epoch, proposal.partition_epoch
        is_current = claimed == (controller.leader, controller.leader_epoch, controller.partition_epoch)
        metadata = self._own_metadata(node)
        seems_current = metadata is not None and claimed == (node.id, metadata.leader_epoch, metadata.partition_epoch)
        if is_current:
            for joining in sorted(set(proposal.isr) - set(controller.isr)):
                if (has := common_length(self.nodes[joining].log, self.committed)) < len(self.committed):
                    key = "joins-before-epoch-start" if has >= node.stored["high_watermark"] else "joins-too-early"
                    self.report.mistake(node.id, key, follower=name_of(joining), has=has, committed=len(self.committed))
        if metadata is not None and seems_current:
            self._check_reasons_for_proposal(node, metadata, proposal.isr)
        if is_current or seems_current:
            self.evidence.proposed(proposal.partition_epoch, sorted(proposal.isr))

    def _check_reasons_for_proposal(self, node: Node, metadata: Message, isr: list[int]) -> None:
        """Checks that the fetches of this leader epoch support each change that a leader proposes."""
        leadership = self.evidence.leaderships[metadata.leader_epoch]
        required = max(node.stored["high_watermark"], leadership.start_offset)
        for joining in sorted(set(isr) - set(metadata.isr)):
            fetched = self.evidence.fetched(metadata, joining)
            if fetched < required:
                values = {"watermark": node.stored["high_watermark"], "start": leadership.start_offset, "epoch": metadata.leader_epoch}
                key = "join-after-own-truncation" if leadership.has_truncated else "join-not-supported"
                self.report.mistake(node.id, key, follower=name_of(joining), fetched=fetched, **values)
        now_us = self.controller.now_us
        for leaving in sorted(set(metadata.isr) - set(isr) - {node.id}):
            if not leadership.may_remove(leaving, now_us):
                lag_ms = (now_us - leadership.caught_up_us[leaving]) // US_PER_MS
                self.report.mistake(node.id, "removed-too-early", kind=PROGRESS, follower=name_of(leaving), ms=lag_ms)
            leadership.leaving.add(leaving)

    # The log and the high watermark

    def _check_epoch_of_change(self, node: Node) -> None:
        """Checks that a follower changes its log only for a message of its own leader epoch."""
        message = node.handling
        if message is None or message.sender in (CLIENT, CONTROLLER) or self._own_metadata(node) is not None:
            return
        sent_in = sender_state_of(message).epoch
        current = self.standing_of(node).epoch
        if sent_in != current:
            values = {"type": message.type, "sender": name_of(message.sender), "epoch": sent_in, "current": current}
            self.report.mistake(node.id, "acted-on-other-epoch", **values)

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
        prefix = node.log[:end]
        lacking = []
        if self.committed[:end] != prefix:
            lacking = [broker for broker in self._electable() if self.nodes[broker].log[:end] != prefix]
            if not lacking:
                self.committed = prefix
        if not lacking:
            self._check_reason_for_commit(node, end, action)
            return
        known, follower = self.controller.known.get(node.id), lacking[0]
        if known is None or known.leader != node.id:
            key = "commit-on-non-leader"
        elif follower not in known.isr:
            key = self._key_for_joining(follower, known)
        elif any(follower not in each for each in self.evidence.proposals[known.partition_epoch]):
            key = "commit-without-leaving"
        else:
            key = "commit-without-isr" if len(self.nodes[follower].log) < end else "commit-with-diverged"
        self.report.mistake(node.id, key, action=action, follower=name_of(follower), has=common_length(self.nodes[follower].log, prefix))

    def _check_reason_for_commit(self, node: Node, end: int, action: str) -> None:
        """Checks that a broker knows what happens to be true: that its log is committed up to an offset."""
        self._review(node)
        if end <= self.evidence.high_watermark[node.id]:
            return
        metadata = self._own_metadata(node)
        if metadata is None:
            self.report.mistake(node.id, "watermark-not-announced", action=action, watermark=self.evidence.high_watermark[node.id])
            return
        members = self.evidence.possible_isr(metadata.isr, metadata.partition_epoch)
        follower = min((member for member in members if member != node.id), key=lambda member: self.evidence.fetched(metadata, member))
        proposals = self.evidence.proposals[metadata.partition_epoch]
        if follower not in metadata.isr:
            key = self._key_for_joining(follower, metadata)
        elif any(follower not in proposal for proposal in proposals):
            key = "commit-before-removal"
        else:
            key = "watermark-not-supported"
        fetched = self.evidence.fetched(metadata, follower)
        self.report.mistake(node.id, key, action=action, follower=name_of(follower), has=fetched, epoch=metadata.leader_epoch)

    def _key_for_joining(self, follower: int, metadata: Message) -> str:
        """Returns the key of the text that explains why a leader had to wait for a follower outside its ISR."""
        proposals = self.evidence.proposals[metadata.partition_epoch]
        is_replaced = bool(proposals) and follower not in proposals[-1]
        return "commit-without-replaced" if is_replaced else "commit-without-joining"

    def _is_excused(self, node: Node) -> bool:
        known = self.controller.known.get(node.id)
        return known is not None and known.leader_epoch < self._unclean_epoch


def _has_value(log: list[Entry], offset: int, value: str) -> bool:
    return 0 <= offset < len(log) and log[offset][1] == value
