"""Finds when a producer began to wait for a new leader, and when it was served."""

from __future__ import annotations

import statistics
from bisect import bisect_right
from collections.abc import Iterator, Sequence

from jepsen_like.application import thresholds
from jepsen_like.application.checks.producers.attempts import content_hash
from jepsen_like.application.checks.stalls.stall import LeaderChange, Stall, StallMeter, Wait
from jepsen_like.application.observations import Observations, Send, grouped


def producer_stalls(seen: Observations, meter: StallMeter) -> Iterator[Stall]:
    """Yields the stall of each producer in each partition after each of its leader changes."""
    for (_, partition), sends in grouped(seen.sends, lambda send: (send.client, send.partition)).items():
        for wait in _waits(seen, meter.leaders_of(partition).changes, _without_late_copies(sends)):
            if (stall := meter.stall_of(wait)) is not None:
                yield stall


def _without_late_copies(sends: Sequence[Send]) -> list[Send]:
    """Leaves out the failed attempts of batches that had already succeeded. A paused broker reads its requests only when it resumes."""
    delivered = set()
    remaining = []
    for send in sends:
        batch = (send.header.base_timestamp, send.header.crc)
        if _succeeded_s(send) is not None:
            delivered.add(batch)
        elif batch in delivered:
            continue
        remaining.append(send)
    return remaining


def _waits(seen: Observations, changes: Sequence[LeaderChange], sends: Sequence[Send]) -> Iterator[Wait]:
    """Yields how a producer waited after each leader change, unless it had not begun yet or delivered nothing more."""
    usual_delay_s = _usual_delay_s(sends)
    successes = [send for send in sends if _succeeded_s(send) is not None]
    attempts = grouped(sends, lambda send: send.connection.broker)
    for change in changes:
        index = bisect_right(successes, change.new.at_s, key=lambda send: send.at_s)
        if sends[0].at_s > change.new.at_s or index == len(successes):
            continue
        success = successes[index]
        first = _first_attempt_index(change, sends)
        # The old leader may still acknowledge a batch. The producer may then have nothing for this partition for a long time.
        while sends[first] is not success and (acknowledged_s := _succeeded_s(sends[first])) is not None:
            begin_s = max(change.old.until_s, _wanted_s(sends[first], usual_delay_s))
            yield Wait(client=success.client, change=change, begin_s=begin_s, served_s=acknowledged_s, attempts=attempts)
            first += 1
        while _was_abandoned(seen, sends[first], success):
            first += 1
        wanted_s = min(_wanted_s(sends[first], usual_delay_s), _wanted_s(success, usual_delay_s))
        begin_s = max(change.old.until_s, wanted_s)
        yield Wait(client=success.client, change=change, begin_s=begin_s, served_s=_succeeded_s(success), attempts=attempts)


def _was_abandoned(seen: Observations, attempt: Send, success: Send) -> bool:
    """Returns whether an attempt ended with its process or its transaction, and the next success has none of its records.

    Another client may then have delivered them, and the same client id may return to the partition much later.
    """
    is_same_process = seen.process_of(attempt.client, attempt.at_s) is seen.process_of(success.client, success.at_s)
    has_new_epoch = attempt.header.is_transactional and attempt.header.producer_epoch != success.header.producer_epoch
    if is_same_process and not has_new_epoch:
        return False
    return set(map(content_hash, attempt.records())).isdisjoint(map(content_hash, success.records()))


def _first_attempt_index(change: LeaderChange, sends: Sequence[Send]) -> int:
    """Returns the index after the last attempt that the old leader completed. There must be an attempt after the change."""
    index = bisect_right(sends, change.new.at_s, key=lambda send: send.at_s)
    while index > 0 and sends[index - 1].at_s >= change.old.at_s:
        succeeded_s = _succeeded_s(sends[index - 1])
        if succeeded_s is not None and succeeded_s <= change.new.at_s:
            break
        index -= 1
    return index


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
