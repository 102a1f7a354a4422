"""Finds the consumers that have sent no request since the faults, although their topics have new records."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import attrs

from jepsen_like.application import thresholds
from jepsen_like.application.activity import instance_of
from jepsen_like.application.checks.progress import clients
from jepsen_like.application.checks.progress.backlog import Backlog
from jepsen_like.application.checks.progress.readings import Reading, has_loaded_and_rests
from jepsen_like.application.findings import counted
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import MemberAction, MemberEvent, Observations, grouped
from raftkafka.protocol.api_keys import ApiKey

_CONSUMER_KEYS = frozenset(
    {
        ApiKey.FETCH,
        ApiKey.SHARE_FETCH,
        ApiKey.JOIN_GROUP,
        ApiKey.HEARTBEAT,
        ApiKey.CONSUMER_GROUP_HEARTBEAT,
        ApiKey.SHARE_GROUP_HEARTBEAT,
    }
)


@attrs.frozen(kw_only=True)
class _Consumer(clients.Life):
    """A client that sent the requests of a consumer."""

    topics: frozenset[str]
    last_event: MemberEvent | None
    """It is None if the consumer has never been a member of a group."""


def silent_consumers(seen: Observations, logs: Logs, readings: Sequence[Reading]) -> Iterator[Backlog]:
    """Yields a backlog for each consumer that has fallen silent while there is work for it."""
    if not seen.faults:
        return
    consumers = _consumers(seen)
    for consumer in consumers:
        if not _is_silent(seen, consumer) or _has_finished(seen, logs, consumer, readings):
            continue
        if clients.is_replaced(seen, consumer, [other for other in consumers if _are_alike(consumer, other)]):
            continue
        count = logs.count_stored_after(consumer.topics, consumer.last_s)
        if count:
            text = (
                f"Its last request as a consumer was at {seen.when(consumer.last_s)}. "
                f"Since then, its topics have got {counted(count, 'record')}."
            )
            yield Backlog(client=consumer.client, since_s=consumer.last_s, text=text, topics=consumer.topics)


def _consumers(seen: Observations) -> list[_Consumer]:
    """Returns the clients that have consumed, without what they did during their final shutdown."""
    requests = [request for request in seen.requests if request.api_key in _CONSUMER_KEYS and request.at_s <= seen.end_s]
    last_events = {event.client: event for event in seen.member_events if event.at_s <= seen.end_s}
    topics = clients.topics_read(seen)
    return [
        _Consumer(
            client=client,
            first_s=own_requests[0].at_s,
            last_s=own_requests[-1].at_s,
            topics=frozenset(topics[client]),
            last_event=last_events.get(client),
        )
        for client, own_requests in grouped(requests, lambda request: request.client).items()
    ]


def _is_silent(seen: Observations, consumer: _Consumer) -> bool:
    """Whether the consumer has sent nothing on the healed cluster, or has left its group as its last act."""
    if consumer.last_s < seen.healed_s:
        return True
    event = consumer.last_event
    return event is not None and event.action is MemberAction.LEAVE and event.at_s >= consumer.last_s - thresholds.REQUEST_GAP_S


def _has_finished(seen: Observations, logs: Logs, consumer: _Consumer, readings: Sequence[Reading]) -> bool:
    """Whether the consumer is silent for a reason of its own, or because its process has ended."""
    if clients.stopped_before_the_faults(seen, consumer.last_s) or not clients.runs_to_the_end(seen, consumer.client):
        return True
    if consumer.last_event is not None:
        return False
    if not clients.stopped_at_a_broker_fault(seen, consumer.client, consumer.last_s):
        return True
    own_readings = [reading for reading in readings if reading.last_position.client == consumer.client]
    return all(_is_over(seen, logs, reading) for reading in own_readings)


def _is_over(seen: Observations, logs: Logs, reading: Reading) -> bool:
    """Whether a reading is complete, or was left behind by an earlier process."""
    last = reading.last_position
    if not clients.runs_to_the_end(seen, last.client, last.at_s):
        return True
    return has_loaded_and_rests(logs, reading) or _has_become_the_writer(seen, logs, reading)


def _has_become_the_writer(seen: Observations, logs: Logs, reading: Reading) -> bool:
    """Whether the consumer followed what another instance wrote, and its own instance wrote the partition afterwards.

    A standby task of Kafka Streams follows a changelog in this way until it becomes the active task.
    """
    last = reading.last_position
    own_instance = seen.identity(last.client).instance
    sends = logs.stored[reading.partition]
    writers_before = [instance_of(seen, send) for send in sends if send.at_s <= last.at_s]
    writers_after = {instance_of(seen, send) for send in sends if send.at_s > last.at_s}
    return bool(writers_before) and writers_before[-1] != own_instance and writers_after == {own_instance}


def _are_alike(one: _Consumer, other: _Consumer) -> bool:
    """Returns whether two consumers share a topic or their group."""
    if one.topics & other.topics:
        return True
    return one.last_event is not None and other.last_event is not None and one.last_event.group == other.last_event.group
