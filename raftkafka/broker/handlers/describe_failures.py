"""DescribeFailures (10002, specific to raftkafka), version 0: returns this broker's unexpected errors and its damaged logs.

The API is not advertised, because Kafka clients do not know it. `raftkafka cluster status` sends it to every node.
"""

from __future__ import annotations

from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.describe_failures import (
    AWAITS_CONSENT,
    HOLES_ARE_SERVED,
    IS_BEING_EXAMINED,
    READERS_WAIT,
    DescribeFailuresRequest,
    DescribeFailuresResponse,
    EpochStart,
    FailurePlace,
    NotableLog,
    UnreadableOffsets,
)
from raftkafka.replication.partition import Partition
from raftkafka.storage.damage.lost_end import lost_aborts
from raftkafka.storage.partition_log import PartitionLog


def handle(services: Services, request: DescribeFailuresRequest, context: RequestContext, respond: Respond) -> None:
    """Responds with the errors, the most frequent first."""
    failures = services.failures
    places = [FailurePlace(place=each.place, count=each.count, last_error=each.last_error) for each in failures.by_frequency()]
    respond(DescribeFailuresResponse(count=failures.count, places=places, logs=_notable_logs(services)))


def _notable_logs(services: Services) -> list[NotableLog]:
    """Describes the online logs that are damaged, or have no leader."""
    found = []
    for key in services.log_reporter.notable_keys():
        partition = services.replicas.partition(key)
        if partition is None or partition.log.offline_reason is not None:
            continue
        report = services.log_reporter.report(key)
        holes = [
            UnreadableOffsets(start_offset=max(hole.start_offset, report.start_offset), end_offset=hole.end_offset)
            for hole in partition.log.damage.unaccepted_holes
        ]
        lacked = () if partition.refetch is None else partition.refetch.lacked_by_leader
        found.append(
            NotableLog(
                topic_id=key.topic_id,
                partition=key.partition,
                start_offset=report.start_offset,
                end_offset=report.end_offset,
                last_epoch=report.last_epoch,
                expected_end_offset=report.expected_end_offset,
                expected_last_epoch=report.expected_last_epoch,
                recent_epochs=[EpochStart(epoch=epoch, start_offset=start_offset) for epoch, start_offset in report.recent_epochs],
                holes=holes,
                lacked_by_leader=[UnreadableOffsets(start_offset=each.start, end_offset=each.stop) for each in lacked],
                availability=_availability(services, partition),
                open_transaction_offsets=_open_transaction_offsets(partition.log),
            )
        )
    return found


def _availability(services: Services, partition: Partition) -> int:
    if partition.log.damage.needs_examination:
        return IS_BEING_EXAMINED
    if partition.refetch is not None and partition.refetch.awaits_consent:
        return AWAITS_CONSENT
    return HOLES_ARE_SERVED if services.replicas.serves_holes(partition) else READERS_WAIT


def _open_transaction_offsets(log: PartitionLog) -> list[int]:
    ended = {aborted.producer_id for aborted in lost_aborts(log)}
    return [first_offset for producer_id, first_offset in log.producers.open_transactions() if producer_id not in ended]
