"""The stall of a client after a leader change. Its time is split into three parts:

without a leader    no broker could have served the partition
to notice           a leader existed, but the client had not sent it a request yet
other               the client had reached the leader, and waited for replication or got errors
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import pairwise

import attrs

from jepsen_like.application.findings import cause_of_leader_change
from jepsen_like.application.observations import FaultSpan, Leadership, Observations, Partition, Position, Send


@attrs.frozen(kw_only=True)
class Stall:
    """The stall of one client in one partition. If `has_resumed` is false, it lasted until the end of the run."""

    client: str
    partition: Partition
    old_leader: int
    new_leader: int
    changed_s: float
    fault: FaultSpan | None
    total_s: float
    without_leader_s: float
    to_notice_s: float
    has_resumed: bool = True
    began_s: float = math.inf

    @property
    def other_s(self) -> float:
        return max(0.0, self.total_s - self.without_leader_s - self.to_notice_s)


@attrs.frozen(kw_only=True)
class LeaderChange:
    """Two successive leaders of a partition."""

    old: Leadership
    new: Leadership

    @property
    def outage_s(self) -> float:
        return self.new.at_s - self.old.until_s


@attrs.frozen(kw_only=True)
class Wait:
    """A client waited for a partition from `begin_s`, until it was served at `served_s`, if ever."""

    client: str
    change: LeaderChange
    begin_s: float
    served_s: float | None
    attempts: Sequence[Send | Position]
    """Its requests for the partition from then on."""


def leader_changes(leaderships: Sequence[Leadership]) -> list[LeaderChange]:
    """Returns the leader changes of a partition. A new epoch under the same running leader, as after a reassignment, is none."""
    changes = []
    for old, new in pairwise(leaderships):
        if old.broker != new.broker or old.until_s < new.at_s:
            changes.append(LeaderChange(old=old, new=new))
    return changes


def stall_of(seen: Observations, wait: Wait, leaderships: Sequence[Leadership]) -> Stall | None:
    """Splits a wait into its parts. Returns None if it began after the run, or if the run itself kept the client from working."""
    new = wait.change.new
    if new.at_s > seen.end_s:
        return None
    # The stall lasts until the client was served or the run ended. It begins no earlier than its instance was back from a kill or a pause.
    end_s = max(wait.begin_s, seen.end_s if wait.served_s is None else wait.served_s)
    begin_s = max(wait.begin_s, _end_of_instance_faults_s(seen, wait.client, before_s=end_s))
    if begin_s > end_s:
        return None
    with_leader_s = 0.0
    to_notice_s = 0.0
    for leadership in leaderships:
        # This is the part of the stall in which this leader could have served the client.
        from_s = max(begin_s, leadership.at_s)
        until_s = min(end_s, leadership.until_s)
        if leadership.epoch >= new.epoch and from_s < until_s:
            with_leader_s += until_s - from_s
            to_notice_s += min(_reached_s(wait, leadership, from_s), until_s) - from_s
    return Stall(
        client=wait.client,
        partition=new.partition,
        old_leader=wait.change.old.broker.node_id,
        new_leader=new.broker.node_id,
        changed_s=new.at_s,
        fault=_cause(seen, wait.change, leaderships, end_s),
        total_s=end_s - begin_s,
        without_leader_s=max(0.0, end_s - begin_s - with_leader_s),
        to_notice_s=to_notice_s,
        has_resumed=wait.served_s is not None,
        began_s=begin_s,
    )


def _end_of_instance_faults_s(seen: Observations, client: str, *, before_s: float) -> float:
    """Returns the end of the last kill or pause of the client's instance that began before a time, or minus infinity."""
    instance = seen.identity(client).instance
    ends_s = [fault.until_s for fault in seen.faults if fault.instance == instance and fault.at_s < before_s]
    return max(ends_s, default=-math.inf)


def _reached_s(wait: Wait, leadership: Leadership, from_s: float) -> float:
    """Returns when the client first sent a request to a leader, or infinity."""
    for attempt in wait.attempts:
        if attempt.connection.broker == leadership.broker and attempt.at_s >= from_s:
            return attempt.at_s
    return math.inf


def _cause(seen: Observations, first_change: LeaderChange, leaderships: Sequence[Leadership], end_s: float) -> FaultSpan | None:
    """Returns the fault behind a stall. If the stall spans several leader changes, the one with the longest outage decides."""
    further_changes = [change for change in leader_changes(leaderships) if first_change.new.at_s < change.new.at_s <= end_s]
    longest = max([first_change, *further_changes], key=lambda change: change.outage_s)
    return cause_of_leader_change(seen.faults, longest.new.at_s, old_leader=longest.old.broker.node_id)
