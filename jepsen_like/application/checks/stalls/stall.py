"""The stall of a client after a leader change. Its time is split into three parts:

without a leader    no broker could have served the partition
to notice           a leader existed, but the client had not sent it a request yet
other               the client had reached the leader, and waited for replication or got errors, or the run blocked its requests
"""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Mapping, Sequence
from itertools import pairwise

import attrs

from jepsen_like.application.checks.stalls.blocks import Blocks
from jepsen_like.application.checks.stalls.periods import Periods
from jepsen_like.application.findings import cause_of_leader_change
from jepsen_like.application.observations import Broker, FaultSpan, Leadership, Observations, Partition, Position, Send, grouped
from jepsen_like.application.thresholds import AFTER_RECOVERY_S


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
    blocked_s: float = 0.0
    """The part of `other_s` in which the run blocked the client's requests."""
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
    attempts: Mapping[Broker, Sequence[Send | Position]]
    """All its requests for the partition, by their broker."""


class Leaders:
    """The successive leaders of one partition."""

    def __init__(self, leaderships: Sequence[Leadership]) -> None:
        by_epoch = sorted(leaderships, key=lambda leadership: leadership.epoch)
        self.changes = [
            LeaderChange(old=old, new=new) for old, new in pairwise(by_epoch) if old.broker != new.broker or old.until_s < new.at_s
        ]
        """A new epoch under the same running leader, as after a reassignment, is no change."""
        self.last_epochs = {leadership.broker: leadership.epoch for leadership in by_epoch}
        self.leaderships = Periods(by_epoch, lambda leadership: (leadership.at_s, leadership.until_s))
        self.elections = Periods(self.changes, lambda change: (change.new.at_s, change.new.at_s))


class StallMeter:
    """Splits waits into their parts. For each wait, it reads only what happened meanwhile."""

    def __init__(self, seen: Observations) -> None:
        self._seen = seen
        self._faults = Periods(seen.faults, lambda fault: (fault.at_s, fault.until_s))
        self._blocks = Blocks(seen)
        by_partition = grouped(seen.leaderships, lambda leadership: leadership.partition)
        self._leaders = {partition: Leaders(leaderships) for partition, leaderships in by_partition.items()}

    def leaders_of(self, partition: Partition) -> Leaders:
        return self._leaders.get(partition) or Leaders(())

    def stall_of(self, wait: Wait) -> Stall | None:
        """Returns None if the wait began after the run, or if the run had killed or paused the client throughout."""
        seen = self._seen
        new = wait.change.new
        if new.at_s > seen.end_s:
            return None
        # The stall lasts until the client was served or the run ended. It begins only when its instance was back from a kill or a pause.
        instance = seen.identity(wait.client).instance
        end_s = max(wait.begin_s, seen.end_s if wait.served_s is None else wait.served_s)
        returns_s = [fault.until_s for fault in self._faults.overlapping(wait.begin_s, end_s) if fault.instance == instance]
        begin_s = max(returns_s, default=wait.begin_s)
        if begin_s > end_s:
            return None
        with_leader_s = 0.0
        to_notice_s = 0.0
        blocked_s = 0.0
        for leadership in self.leaders_of(new.partition).leaderships.overlapping(begin_s, end_s):
            # This is the part of the stall in which this leader could have served the client.
            from_s = max(begin_s, leadership.at_s)
            until_s = min(end_s, leadership.until_s)
            if leadership.epoch >= new.epoch and from_s < until_s:
                node_id = leadership.broker.node_id
                reached_s = min(_reached_s(wait, leadership, from_s), until_s)
                with_leader_s += until_s - from_s
                to_notice_s += reached_s - from_s - self._blocks.blocked_s(from_s, reached_s, instance=instance, node_id=node_id)
                blocked_s += self._blocks.blocked_s(from_s, until_s, instance=instance, node_id=node_id)
        return Stall(
            client=wait.client,
            partition=new.partition,
            old_leader=wait.change.old.broker.node_id,
            new_leader=new.broker.node_id,
            changed_s=new.at_s,
            fault=self._cause(wait.change, end_s),
            total_s=end_s - begin_s,
            without_leader_s=max(0.0, end_s - begin_s - with_leader_s),
            to_notice_s=to_notice_s,
            blocked_s=blocked_s,
            has_resumed=wait.served_s is not None,
            began_s=begin_s,
        )

    def _cause(self, first_change: LeaderChange, end_s: float) -> FaultSpan | None:
        """Returns the fault behind a stall. If the stall spans several leader changes, the one with the longest outage decides."""
        changes = self.leaders_of(first_change.new.partition).elections.overlapping(first_change.new.at_s, end_s)
        longest = max([first_change, *changes], key=lambda change: change.outage_s)
        at_s = longest.new.at_s
        faults = list(self._faults.overlapping(at_s - AFTER_RECOVERY_S, at_s))
        return cause_of_leader_change(faults, at_s, old_leader=longest.old.broker.node_id)


def _reached_s(wait: Wait, leadership: Leadership, from_s: float) -> float:
    """Returns when the client first sent a request to a leader, or infinity."""
    attempts = wait.attempts.get(leadership.broker, ())
    index = bisect_left(attempts, from_s, key=lambda attempt: attempt.at_s)
    return attempts[index].at_s if index < len(attempts) else math.inf
