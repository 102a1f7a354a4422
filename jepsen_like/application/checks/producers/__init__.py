"""Finds records that were lost after an acknowledgement, records that a retry stored again, and topics with too few replicas.

Read in this order:
- `attempts`: whether a client may have seen an attempt fail, and whether another one may be its retry.
- `duplicates`: the search for the copies that retries have stored.
- `losses`: the records that were truncated, rejected with acks=0, or discarded as a retry.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping

import attrs

from jepsen_like.application import kinds, thresholds
from jepsen_like.application.checks.producers.attempts import Attempts
from jepsen_like.application.checks.producers.duplicates import duplicate_incident, find_copies
from jepsen_like.application.checks.producers.losses import discarded_records, lost_records
from jepsen_like.application.findings import Incident, counted
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Observations, grouped


@attrs.frozen(kw_only=True)
class ProducerResult:
    """The incidents of all producers, and for each client id what the check could not decide."""

    incidents: list[Incident]
    notes: Mapping[str, list[str]]


def check_producers(seen: Observations, logs: Logs) -> ProducerResult:
    """Checks every batch that a client sent."""
    attempts = Attempts(seen)
    incidents: list[Incident] = []
    notes: defaultdict[str, list[str]] = defaultdict(list)
    streams = grouped(seen.sends, lambda send: (send.client, send.partition.topic, seen.process_of(send.client, send.at_s)))
    for (client, topic, _), sends in streams.items():
        search = find_copies(logs, attempts, sends)
        incidents.extend(lost_records(seen, logs, sends, search.copies))
        incidents.extend(discarded_records(seen, logs, attempts, sends))
        for original, copies in search.copies.items():
            if logs.truncated_by(original) is None:
                incidents.append(duplicate_incident(seen, original, copies))
        if search.undecided:
            undecided = counted(search.undecided, "record")
            notes[client].append(f"It sends equal records to {topic}, so {undecided} could not be checked for duplicates.")
        if search.is_partial:
            notes[client].append(f"Only {thresholds.MAX_COMPARED_RECORDS:,} of its records in {topic} were searched for duplicates.")
    return ProducerResult(incidents=incidents, notes=dict(notes))


def check_replicas(seen: Observations, *, usual: int) -> Iterator[Incident]:
    """Finds the application's topics with fewer replicas than is `usual` in this cluster."""
    written_topics = {send.partition.topic for send in seen.sends}
    read_topics = {position.partition.topic for position in seen.positions}
    for topic, leaderships in grouped(seen.leaderships, lambda leadership: leadership.partition.topic).items():
        if topic not in written_topics and topic not in read_topics:
            continue
        # A fault may remove a replica for a while.
        replicas = max(leadership.replicas for leadership in leaderships)
        if replicas < min(usual, thresholds.ENOUGH_REPLICAS):
            kind = kinds.SINGLE_REPLICA if replicas == 1 else kinds.TWO_REPLICAS
            yield Incident(
                kind=kind,
                client=None,
                fault=None,
                at_s=leaderships[0].at_s,
                example=f"Topic {topic} has a replication factor of {replicas}.",
            )
