"""Finds the producers that have given up at a fault.

A producer whose last attempt succeeded has finished, unless it stopped at the very moment at which it lost a leader.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise

from jepsen_like.application import thresholds
from jepsen_like.application.checks.progress import clients
from jepsen_like.application.checks.progress.backlog import Backlog
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Observations, Send, error_name, grouped


def silent_producers(seen: Observations, logs: Logs) -> Iterator[Backlog]:
    """Yields a backlog for each producer that once worked, and has not recovered from a fault."""
    if not seen.faults:
        return
    sends_by_client = grouped(seen.sends, lambda send: send.client)
    for client, sends in sends_by_client.items():
        last = sends[-1]
        if clients.stopped_before_the_faults(seen, last.at_s) or not clients.runs_to_the_end(seen, client, last.at_s):
            continue
        if _was_replaced(seen, last, sends_by_client) or _was_taken_over(seen, last):
            continue
        success_times = [send.responded_s or send.at_s for send in sends if not send.has_failed]
        if not success_times:
            continue
        succeeded_s = max(success_times)
        text = _how_it_stopped(seen, logs, sends, succeeded_s)
        if text is not None:
            yield Backlog(client=client, since_s=min(succeeded_s, last.at_s), text=text)


def _how_it_stopped(seen: Observations, logs: Logs, sends: Sequence[Send], succeeded_s: float) -> str | None:
    """Returns a sentence on how a producer stopped, or None if it works or has finished. It last succeeded at `succeeded_s`."""
    last = sends[-1]
    if last.has_failed:
        # Requests to other brokers may succeed just after the one at which the producer gives up.
        has_succeeded_since = succeeded_s >= (last.responded_s or last.at_s) + thresholds.REQUEST_GAP_S
        if not has_succeeded_since and last.at_s < seen.healed_s + thresholds.SETTLE_S:
            failure = f"failed with {error_name(last.error)}" if last.error else "got no response"
            return f"Its last Produce request, at {seen.when(last.at_s)}, {failure}."
        if succeeded_s < seen.healed_s:
            return f"None of its Produce requests has succeeded since {seen.when(succeeded_s)}."
    if _stopped_with_its_leader(seen, logs, sends):
        return f"It sent records until one of its leaders failed at {seen.when(last.at_s)}, and none afterwards."
    return None


def _was_replaced(seen: Observations, last: Send, sends_by_client: Mapping[str, Sequence[Send]]) -> bool:
    """Returns whether a producer with another client id has taken over the topic of a producer's last attempt."""
    writers = []
    for client, sends in sends_by_client.items():
        successes = (send for send in reversed(sends) if send.partition.topic == last.partition.topic and not send.has_failed)
        if (latest := next(successes, None)) is not None:
            writers.append(clients.Life(client=client, first_s=sends[0].at_s, last_s=latest.at_s))
    old = clients.Life(client=last.client, first_s=sends_by_client[last.client][0].at_s, last_s=last.at_s)
    return clients.is_replaced(seen, old, writers)


def _was_taken_over(seen: Observations, last: Send) -> bool:
    """Whether another client has used the producer id of a transactional producer since its last attempt.

    A transactional id keeps its producer id when it moves to another instance, as it may do together with an input partition.
    """
    if not last.header.is_transactional:
        return False
    later_successes = (send for send in seen.sends if send.at_s > last.at_s and not send.has_failed)
    return any(send.header.producer_id == last.header.producer_id for send in later_successes)


def _stopped_with_its_leader(seen: Observations, logs: Logs, sends: Sequence[Send]) -> bool:
    """Whether a steady producer sent its last batch at the moment at which one of its partitions lost its leader."""
    recent = sends[-thresholds.RECENT_SENDS :]
    last_s = sends[-1].at_s
    if len(recent) < thresholds.MIN_STEADY_SENDS or last_s > seen.healed_s:
        return False
    # A producer that writes only now and then, such as that of Kafka Connect's status topic, may fall silent at any time.
    longest_gap_s = max(after.at_s - before.at_s for before, after in pairwise(recent))
    if longest_gap_s > thresholds.STEADY_PRODUCER_S:
        return False
    usual_gap_s = (last_s - recent[0].at_s) / len(recent)
    tolerance_s = max(thresholds.SAME_MOMENT_S, 2 * usual_gap_s)
    for partition in {send.partition for send in recent}:
        if any(abs(leadership.until_s - last_s) < tolerance_s for leadership in logs.leaderships[partition]):
            return True
    return False
