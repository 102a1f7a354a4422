"""Works out what each Kafka broker has a reason to believe: which records are committed, and how far its followers are.

A record can be committed although a broker has no way to know it. A broker that treats it as committed has guessed, and the same guess
loses data in another run. The checker therefore attaches to every message what its sender could have said in it, whatever its fields
are, and gives a leader credit only for the messages that it has received from its own leader epoch.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection
from typing import NamedTuple

import attrs

from raftkafka.simulation.events import US_PER_MS
from raftkafka.teaching.labs.projects.checker import common_length
from raftkafka.teaching.labs.projects.interface import Entry, Message

LAG_US = 400 * US_PER_MS
"""replica.lag.time.max.ms is 500. A leader that counts ticks of 100 ms can be one tick early."""
DECISION_US = 1_000 * US_PER_MS
"""A leader may decide to remove a follower, and send that proposal up to this much later."""


class SenderState(NamedTuple):
    """What a broker knew when it sent a message."""

    epoch: int
    log: list[Entry]
    high_watermark: int


@attrs.define(kw_only=True)
class Leadership:
    """What the leader of one leader epoch knows about its followers."""

    start_offset: int
    caught_up_us: dict[int, int]
    """When each follower last fetched from the log end offset, or else when the epoch began."""
    lag_ended_us: dict[int, int] = attrs.field(factory=dict)
    """When each follower last caught up after it had lagged."""
    leaving: set[int] = attrs.field(factory=set)
    """The members of the ISR whose removal the leader has proposed. It may propose that again if the controller rejects it."""
    has_truncated: bool = False
    """Whether the leader has removed records from its own log."""

    def caught_up(self, follower: int, now_us: int) -> None:
        """Records that a follower has fetched from the log end offset."""
        if now_us - self.caught_up_us[follower] >= LAG_US:
            self.lag_ended_us[follower] = now_us
        self.caught_up_us[follower] = now_us

    def may_remove(self, follower: int, now_us: int) -> bool:
        """Returns whether the leader has a reason to propose an ISR without a follower."""
        has_just_lagged = follower in self.lag_ended_us and now_us - self.lag_ended_us[follower] <= DECISION_US
        return follower in self.leaving or has_just_lagged or now_us - self.caught_up_us[follower] >= LAG_US


class ReplicationEvidence:
    """`high_watermark` is the highest one that each broker can justify. It survives a restart, because a broker may store it."""

    def __init__(self, broker_ids: Collection[int]) -> None:
        self.high_watermark = dict.fromkeys(broker_ids, 0)
        self.leaderships: dict[int, Leadership] = {}
        """The leaderships by leader epoch."""
        self.proposals: dict[int, list[list[int]]] = defaultdict(list)
        """The different ISRs that the leader has proposed, by partition epoch. The latest is the last."""
        self._fetched: dict[tuple[int, int, int], int] = defaultdict(int)
        """How much of a broker's log another one had when it sent a message, by receiver, leader epoch and sender."""

    def received(self, broker: int, log: list[Entry], sender: int, state: SenderState) -> None:
        """Gives a broker credit for a message from another one."""
        key = broker, state.epoch, sender
        known_length = self._fetched[key]
        # Comparing the logs is expensive, and cannot raise the known length unless the sender's log is longer than that.
        if len(state.log) > known_length:
            self._fetched[key] = max(known_length, common_length(state.log, log))
        self.justify(broker, state.high_watermark)

    def proposed(self, partition_epoch: int, isr: list[int]) -> None:
        """Records an ISR that the controller can accept until it begins the next partition epoch."""
        proposals = self.proposals[partition_epoch]
        if isr in proposals:
            proposals.remove(isr)
        proposals.append(isr)

    def possible_isr(self, isr: Collection[int], partition_epoch: int) -> list[int]:
        """Returns every broker that is in an ISR, or in one that was proposed to replace it."""
        members = set(isr)
        for proposal in self.proposals.get(partition_epoch, ()):
            members.update(proposal)
        return sorted(members)

    def fetched(self, metadata: Message, follower: int) -> int:
        """Returns how many records a follower has, as far as the leader in this metadata knows."""
        return self._fetched[metadata.leader, metadata.leader_epoch, follower]

    def review(self, metadata: Message, log_end_offset: int) -> None:
        """Gives the leader in this metadata credit for the records that every possible member of the ISR has fetched."""
        leader = metadata.leader
        if log_end_offset > self.high_watermark[leader]:
            members = self.possible_isr(metadata.isr, metadata.partition_epoch)
            end_offsets = [self.fetched(metadata, member) for member in members if member != leader]
            self.justify(leader, min([log_end_offset, *end_offsets]))

    def justify(self, broker: int, high_watermark: int) -> None:
        """Allows a broker to treat the records below an offset as committed."""
        if high_watermark > self.high_watermark[broker]:
            self.high_watermark[broker] = high_watermark

    def records_lost(self, remaining: int) -> None:
        """Withdraws the credit for committed records that the last member of the ISR has lost."""
        for broker, high_watermark in self.high_watermark.items():
            self.high_watermark[broker] = min(high_watermark, remaining)
