"""Finds when a producer began to wait for a new leader, and when it was served."""

from __future__ import annotations

import statistics
from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence

from jepsen_like.application import thresholds
from jepsen_like.application.checks.stalls.stall import LeaderChange, Stall, Wait, leader_changes, stall_of
from jepsen_like.application.observations import Leadership, Observations, Partition, Send, grouped


def producer_stalls(seen: Observations, leaderships: Mapping[Partition, Sequence[Leadership]]) -> Iterator[Stall]:
    """Yields the stall of each producer in each partition after each of its leader changes."""
    for (_, partition), sends in grouped(seen.sends, lambda send: (send.client, send.partition)).items():
        own_leaderships = leaderships.get(partition, ())
        usual_delay_s = _usual_delay_s(sends)
        for change in leader_changes(own_leaderships):
            wait = _wait_after(change, sends, usual_delay_s)
            stall = None if wait is None else stall_of(seen, wait, own_leaderships)
            if stall is not None:
                yield stall


def _wait_after(change: LeaderChange, sends: Sequence[Send], usual_delay_s: float | None) -> Wait | None:
    """Returns how a producer waited after a leader change, or None if it had not begun yet or sent nothing more."""
    if sends[0].at_s > change.new.at_s:
        return None
    attempts = _attempts_after_the_old_leader(change, sends)
    successes = (send for send in attempts if send.at_s >= change.new.at_s and _succeeded_s(send) is not None)
    success = next(successes, None)
    if success is None:
        return None
    wanted_s = min(_wanted_s(attempts[0], usual_delay_s), _wanted_s(success, usual_delay_s))
    return Wait(
        client=success.client,
        change=change,
        begin_s=max(change.old.until_s, wanted_s),
        served_s=_succeeded_s(success),
        attempts=attempts,
    )


def _attempts_after_the_old_leader(change: LeaderChange, sends: Sequence[Send]) -> Sequence[Send]:
    """Returns the attempts that follow the last one which the old leader completed."""
    first_index = bisect_left(sends, change.old.at_s, key=lambda send: send.at_s)
    for index in range(first_index, len(sends)):
        succeeded_s = _succeeded_s(sends[index])
        if succeeded_s is not None and succeeded_s <= change.new.at_s:
            first_index = index + 1
    return sends[first_index:]


def _succeeded_s(send: Send) -> float | None:
    """Returns when an attempt succeeded, if it did. With acks=0, that is when it was appended."""
    if send.is_acknowledged:
        return send.responded_s
    if not send.acks and send.offset is not None:
        return send.at_s
    return None


def _usual_delay_s(sends: Sequence[Send]) -> float | None:
    """Returns the usual time from a record's timestamp to its request, such as `linger.ms`. It is not part of a stall.

    It is None if the timestamps do not show when the application sent the records.
    """
    delay_s = statistics.median(send.at_s - send.header.base_timestamp / 1000 for send in sends)
    return delay_s if thresholds.MIN_CREATION_DELAY_S <= delay_s <= thresholds.MAX_CREATION_DELAY_S else None


def _wanted_s(send: Send, usual_delay_s: float | None) -> float:
    """Returns when the producer would have sent a batch if nothing had held it up."""
    if usual_delay_s is None:
        return send.at_s
    return min(send.at_s, send.header.base_timestamp / 1000 + usual_delay_s)
