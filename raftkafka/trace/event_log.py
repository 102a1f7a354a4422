"""Writes a run as an event log for people to read, with one line for each notable event.

           time  actor    category   log        text
       0.068313  n3       leader     records-0  LEADS in epoch 0 from offset 0, hw 0, isr 3,2,1
       0.117444  c4       client                send records-1 0..3 at 0 ok
    !  4.200000  n2       fault                 begins: 4200 ms +3000 kill n2
       4.512071  n1→n3    raft       quorum     PreVote epoch 1, log ends at 120 in epoch 1

Routine traffic (heartbeats, fetches, and produce requests, whose outcome the client logs) appears only in verbose mode.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

import attrs

from raftkafka.base.observed import ObservedEvent
from raftkafka.base.texts import phrase, translations_of, with_translations
from raftkafka.broker.node_port import NodePort
from raftkafka.trace.messages import Kind, MessageReader
from raftkafka.trace.phrases import Category, describe
from raftkafka.trace.replica_states import QUORUM, ReplicaChange, ReplicaStates
from raftkafka.trace.source import TraceSource

US_PER_SECOND = 1_000_000

RARE_KINDS = (Kind.RAFT, Kind.CONTROL)
"""The kinds of message that are logged unless they are idle. Other messages only repeat the logged events of clients and replicas."""

_CATEGORY_OF = {Kind.RAFT: Category.RAFT, Kind.CONTROL: Category.CONTROL}


MARKED = (Category.FAULT, Category.VIOLATION)


@attrs.frozen(kw_only=True)
class TraceLine:
    """One line of the event log. `who` is a host or `sender→receiver`. `where` is a partition, the quorum, or empty."""

    at_us: int
    who: str
    what: Category
    where: str
    text: str

    def __str__(self) -> str:
        seconds, fraction = divmod(self.at_us, US_PER_SECOND)
        mark = "!" if self.what in MARKED else " "
        return f"{mark}{seconds:4d}.{fraction:06d}  {self.who:<7} {self.what.value:<9} {self.where:<20} {self.text}".rstrip()


Sink = Callable[[TraceLine], None]


class EventLog:
    """A trace watcher that passes event log lines to a sink. With `verbose`, it includes routine traffic."""

    def __init__(self, source: TraceSource, sink: Sink, *, verbose: bool = False) -> None:
        self._source = source
        self._sink = sink
        self._verbose = verbose
        self._states = ReplicaStates(source)
        self._reader = MessageReader(self._states.topic_name)

    def line(self, who: str, text: str) -> None:
        category, _, rest = text.partition(" ")
        if category in ("fault", "VIOLATION"):
            translations = {language: each.partition(" ")[2] for language, each in translations_of(text).items()}
            self._log(who, Category(category), "", with_translations(rest, translations))
        elif who == "world":
            self._log(who, Category.FAULT, "", text)
        elif who.startswith("c"):
            self._log(who, Category.CLIENT, "", text)
        else:
            self._log(who, Category.MACHINE, "", text)

    def observed(self, who: str, what: ObservedEvent) -> None:
        description = describe(what)
        if description is not None:
            self._log(who, description.what, description.where, description.text)

    def sent(self, connection: int, source: str, target: str, data: bytes | None) -> None:
        if data is None:
            return
        for message in self._reader.read(connection, source, data):
            if self._verbose or (message.kind in RARE_KINDS and not message.idle):
                where = QUORUM if message.kind is Kind.RAFT else ""
                self._log(f"{source}→{target}", _CATEGORY_OF.get(message.kind, Category.MESSAGE), where, str(message))

    def arrived(self, connection: int, source: str, target: str, data: bytes) -> None:
        """Does nothing. A message is logged when it is sent, and its effects show that it arrived."""

    def processed(self, who: str, node: NodePort) -> None:
        for change in self._states.changes(who, node):
            self.changed(change)

    def changed(self, change: ReplicaChange) -> None:
        """Logs a change in the state of a replica."""
        for what, text in _change_texts(change, verbose=self._verbose):
            self._log(change.who, what, change.subject, text)

    def _log(self, who: str, what: Category, where: str, text: str) -> None:
        self._sink(TraceLine(at_us=self._source.now_us, who=who, what=what, where=where, text=text))


def _change_texts(change: ReplicaChange, *, verbose: bool) -> Iterator[tuple[Category, str]]:
    """Yields the lines for the parts of a replica change that no node event reports.

    Log growth and the advance of a follower's high watermark appear only in verbose mode.
    """
    before, after = change.before, change.after
    if before is None:
        return
    high_watermarks = {"was": before.high_watermark, "now": after.high_watermark, "epoch": after.leader_epoch}
    ends = {"was": before.log_end_offset, "now": after.log_end_offset, "epoch": after.leader_epoch}
    leads = after.leads and before.leads
    if after.high_watermark < before.high_watermark:
        yield Category.HIGH_WATERMARK, phrase("events.hw-decreased", **high_watermarks)
    elif after.high_watermark > before.high_watermark and (leads or verbose):
        yield Category.HIGH_WATERMARK, phrase("events.hw-advanced", **high_watermarks, end=after.log_end_offset)
    if after.log_end_offset < before.log_end_offset:
        yield Category.LOG, phrase("events.log-truncated", **ends)
    elif verbose and after.log_end_offset > before.log_end_offset:
        yield Category.LOG, phrase("events.log-grew", **ends)
