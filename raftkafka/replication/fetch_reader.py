"""Serves one partition of a fetch request: checks the leader epoch, divergence and offset range, then reads records.

Rules
- A request with a different leader epoch is fenced (KIP-320).
- The pair (fetch offset, last fetched epoch) must match this log (KIP-595). Otherwise the response carries the diverging epoch and no
  records, and the leader does not update the follower's progress.
- A follower reads up to the log end offset, and only from the leader. A consumer reads up to the high watermark, or up to the last stable
  offset with read_committed.
- A leader whose session with the controller has expired still serves its committed records. It redirects a consumer that has read them all,
  because a new leader may have more.
- A follower serves consumers up to its own high watermark (KIP-392). Above it the response is OFFSET_NOT_AVAILABLE, because the leader may
  have more.
- A follower gets the leader's `deleted_end_offset` as the log start offset, so that it keeps the records that only the leader has lost.
  If the leader starts later than that, `snapshot_id` has the offset at which it starts, as it does in KRaft.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_TOPIC_ID, NodeId, PartitionKey, TopicId
from raftkafka.protocol.fetch_codec import FetchPartition, FetchPartitionResult
from raftkafka.replication.damaged_reads import describe_hole, follower_read_offset, read_for_consumer
from raftkafka.replication.fetch_context import FetchContext, FetchedPartition
from raftkafka.replication.partition import NO_REPLICA, Leader, Partition
from raftkafka.replication.preferred_replica import preferred_read_replica
from raftkafka.replication.replicas import LEADER_HINT_ERRORS, Replicas
from raftkafka.storage.record_batch import NO_EPOCH

READ_COMMITTED = 1
SESSION_EXPIRED = "this broker's session with the controller has expired, so another broker may be the leader"


def find_partition(replicas: Replicas, fetched: FetchedPartition) -> Partition:
    """Returns the hosted partition that a fetch identifies by topic id or name. Raises `ApiError` if there is none."""
    if fetched.context.uses_topic_ids:
        partition = replicas.by_key.get(fetched.key)
        return partition if partition is not None else replicas.find(fetched.key)
    topic_id = replicas.topic_id(fetched.request.topic or "")
    return replicas.find(PartitionKey(topic_id, fetched.request.partition))


def record_follower_progress(replicas: Replicas, fetched: FetchedPartition, now_ms: int) -> Leader | None:
    """Records a follower's progress from its fetch offset, and returns the leader state.

    Returns None and records nothing if the fetch is rejected or the follower's log diverges.

    Late or repeated copy: A fetch counts only for its topic id and in its leader epoch, even if this broker is the leader again. It does
    not count once a newer process of the follower has fetched. Otherwise it reports an offset that the follower had reached, and the high
    watermark never moves back. A copy that opens a fetch session ends the follower's current session, and the follower opens another.
    """
    context, requested = fetched.context, fetched.request
    try:
        partition = find_partition(replicas, fetched)
        leader = _check(partition, context, requested)
        if leader is None:
            return None
        log, last_epoch = partition.log, requested.last_fetched_epoch
        if last_epoch != log.epochs.latest_epoch:  # In the latest epoch, a log can diverge only after this log's end.
            if not log.epochs.agrees_with(last_epoch, requested.fetch_offset - 1):
                log.verify_batch(requested.fetch_offset - 1)  # The follower may have got a corrupt leader epoch from this log.
            if not replicas.unsafe_ignore_divergence and diverging_epoch(replicas, partition, context, requested) is not None:
                return None
        _check_bounds(partition, requested.fetch_offset)
    except ApiError:
        return None
    progress = leader.followers.get(NodeId(context.replica_id))
    if progress is None:
        return None
    if requested.log_start_offset == NO_REPLICA:  # Such a fetch must not count, even if the replica has been added again since.
        if last_epoch >= 0:
            progress.compared_broker_epoch = context.replica_epoch
        return None
    # The follower has restarted since it sent this fetch, and may have lost the records that it reports.
    if 0 <= context.replica_epoch < progress.broker_epoch:
        return None
    if requested.fetch_offset == progress.log_end_offset < progress.last_fetch_leader_end:
        # The follower has not appended the batch that it could have received last time. It may have rejected it as corrupt.
        try:
            log.verify_batch(requested.fetch_offset)
        except ApiError:
            return None
    progress.record_fetch(requested.fetch_offset, leader_end_offset=log.log_end_offset, now_ms=now_ms)
    if progress.log_start_offset != requested.log_start_offset:
        progress.log_start_offset = requested.log_start_offset
        partition.note_peer_start(requested.log_start_offset)
    progress.broker_epoch = context.replica_epoch
    return leader


def has_whole_log(fetched: FetchedPartition) -> bool:
    """Returns whether the follower already has the whole log, so that a read would find nothing new. Its progress must have
    been recorded.
    """
    partition, requested = fetched.partition, fetched.request
    return (
        partition is not None
        and requested.fetch_offset == partition.log.log_end_offset
        and requested.log_start_offset >= partition.log.deleted_end_offset
    )


def read(replicas: Replicas, fetched: FetchedPartition, *, max_bytes: int, at_least_one_batch: bool) -> FetchPartitionResult:
    """Returns the result for one partition: at most `max_bytes` of records, or one larger batch if `at_least_one_batch` is set."""
    context, requested = fetched.context, fetched.request
    result = FetchPartitionResult(requested.topic, requested.topic_id, requested.partition)
    partition: Partition | None = None
    try:
        partition = find_partition(replicas, fetched)
        if fetched.partition is not partition:
            fetched.watch(partition)
        _read(replicas, partition, context, requested, result, min(max_bytes, requested.partition_max_bytes), at_least_one_batch)
    except ApiError as error:
        if partition is None:
            fetched.watch(None)
        _reject(replicas, context, requested, partition, result, error.code)
    return result


def _read(
    replicas: Replicas,
    partition: Partition,
    context: FetchContext,
    requested: FetchPartition,
    result: FetchPartitionResult,
    max_bytes: int,
    at_least_one_batch: bool,
) -> None:
    leader = _check(partition, context, requested)
    log, offset = partition.log, requested.fetch_offset
    high_watermark = partition.high_watermark
    may_be_deposed = replicas.has_lost_session and not context.is_follower and leader is not None and replicas.may_be_replaced(partition)
    if offset > log.log_end_offset and (may_be_deposed or _is_out_of_sync(replicas, partition)):
        # OFFSET_OUT_OF_RANGE would make the consumer reset its position, although the leader may have committed that offset.
        raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, f"this replica of {partition} may lack committed records")
    diverging = None if replicas.unsafe_ignore_divergence else diverging_epoch(replicas, partition, context, requested)
    if diverging is None:
        _check_bounds(partition, offset)
    result.high_watermark = high_watermark
    result.log_start_offset = log.deleted_end_offset if context.is_follower else log.log_start_offset
    result.last_stable_offset = log.last_stable_offset(high_watermark)
    if diverging is not None:
        result.diverging_epoch = diverging
        return
    throttled = False
    if context.is_follower:
        if log.log_start_offset > log.deleted_end_offset:
            result.snapshot_id = (log.log_start_offset, NO_EPOCH)
        end_offset = log.log_end_offset
        throttle = replicas.throttle
        throttled = throttle.limits_leader and is_throttled(replicas, partition, context.replica_id)
        if throttled:
            max_bytes = min(max_bytes, throttle.leader.available(throttle.now_ms) - throttle.read_bytes)
            if max_bytes <= 0:
                return
    else:
        if leader is None and offset > high_watermark:
            raise ApiError(
                ErrorCode.OFFSET_NOT_AVAILABLE, f"offset {offset} is above this follower's high watermark {high_watermark} for {partition}"
            )
        if leader is not None and context.rack_id:
            result.preferred_read_replica = preferred_read_replica(replicas, leader, rack=context.rack_id, fetch_offset=offset)
            if result.preferred_read_replica != -1:
                return
        stops_at_lso = context.isolation_level == READ_COMMITTED and not replicas.unsafe_read_past_lso
        end_offset = result.last_stable_offset if stops_at_lso else high_watermark
        if replicas.unsafe_serve_uncommitted:
            end_offset = log.log_end_offset
    if may_be_deposed and offset >= end_offset and _redirects_idle_consumer(replicas):
        raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, SESSION_EXPIRED)
    if offset >= end_offset or (max_bytes <= 0 and not at_least_one_batch):
        if context.isolation_level == READ_COMMITTED:
            result.aborted_transactions = []
        return
    if log.damage.holes and not context.is_follower:
        batches = read_for_consumer(
            replicas, partition, offset, end_offset=end_offset, max_bytes=max_bytes, at_least_one_batch=at_least_one_batch
        )
    elif log.damage.holes and describe_hole(replicas, partition, offset, context.replica_id, result):
        return
    else:
        start_offset = follower_read_offset(log, offset) if log.damage.holes else offset
        # A follower that catches up gets batches that may have been on disk for long, and it cannot verify their offsets and epochs.
        is_catching_up = context.is_follower and leader is not None and context.replica_id not in leader.isr
        batches = log.read(
            start_offset, max_bytes=max_bytes, end_offset=end_offset, at_least_one_batch=at_least_one_batch, verify_all=is_catching_up
        )
    result.records = batches.records
    result.records_size = batches.size_bytes
    if throttled:
        replicas.throttle.read_bytes += batches.size_bytes
    if context.isolation_level == READ_COMMITTED:
        result.aborted_transactions = [
            (aborted.producer_id, aborted.first_offset) for aborted in log.aborted_transactions(offset, batches.next_offset)
        ]


def _is_out_of_sync(replicas: Replicas, partition: Partition) -> bool:
    """Returns whether this broker is a follower outside the ISR. A repair may have truncated records that it had served."""
    registration = replicas.image.partition(partition.key)
    return partition.leader is None and (registration is None or replicas.node_id not in registration.isr)


def _redirects_idle_consumer(replicas: Replicas) -> bool:
    """Returns whether a leader without a session makes a consumer at the end of the log refresh its metadata.

    A broker that seems to be the last survivor usually responds normally, so that consumers can tell that they have read everything. But it
    may only be behind a firewall, so for one second in four it still sends them to look for another leader.
    """
    return not replicas.quorum_seems_down or replicas.throttle.now_ms // 1_000 % 4 == 0


def is_throttled(replicas: Replicas, partition: Partition, replica_id: int) -> bool:
    """Returns whether the leader's throttle applies to this follower: the follower is outside the ISR and the replica is throttled."""
    leader = partition.leader
    return leader is not None and replica_id not in leader.isr and replicas.throttle.covers_leader(partition.topic, partition.key.partition)


def _check(partition: Partition, context: FetchContext, requested: FetchPartition) -> Leader | None:
    """Checks the leader epoch and this broker's role. Returns the leader state, or None if this broker serves a consumer as a follower."""
    if partition.log.offline_reason is not None or requested.current_leader_epoch != partition.leader_epoch:
        partition.require_online()
        partition.check_leader_epoch(requested.current_leader_epoch)
    leader = partition.leader
    if leader is None:
        # The stored high watermark may cover the uncommitted records of a restored directory.
        if context.allow_follower and partition.leader_id >= 0 and not partition.log.damage.is_unconfirmed:
            return None
        raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, f"this broker is not the leader of {partition}")
    if context.is_follower and context.replica_id not in leader.followers and requested.log_start_offset != NO_REPLICA:
        raise ApiError(
            ErrorCode.UNKNOWN_LEADER_EPOCH, f"broker {context.replica_id} is not a replica of {partition} in this leader's metadata"
        )
    return leader


def diverging_epoch(replicas: Replicas, partition: Partition, context: FetchContext, requested: FetchPartition) -> tuple[int, int] | None:
    """Returns None if the fetcher's log is a prefix of this log.

    Otherwise returns (epoch, end offset) for the largest epoch in this log that is not above the fetcher's last fetched epoch. The fetcher
    uses that pair to find its truncation point.
    """
    last_fetched_epoch = requested.last_fetched_epoch
    log = partition.log
    if last_fetched_epoch < 0 or (last_fetched_epoch == log.epochs.latest_epoch and requested.fetch_offset <= log.log_end_offset):
        return None
    epoch, end_offset = log.epochs.end_offset_for(last_fetched_epoch)
    if epoch < 0:
        raise ApiError(ErrorCode.OFFSET_OUT_OF_RANGE, f"leader epoch {last_fetched_epoch} is unknown to {partition}")
    gap = log.damage.restoration_gap_at(end_offset)
    if gap is not None and gap.end_offset == requested.fetch_offset <= requested.high_watermark:
        return None  # This log has only guessed the epochs of the gap, so they cannot contradict the committed records that fill it.
    if context.is_follower and log.epochs.epoch_at(end_offset - 1) < 0:
        # Compaction may have left a gap before the first known epoch. Nothing shows that the follower's records there were committed.
        end_offset = min(end_offset, log.log_start_offset)
        progress = None if partition.leader is None else partition.leader.followers.get(NodeId(context.replica_id))
        has_uncommitted_tail = requested.high_watermark < requested.fetch_offset == end_offset
        # Committed records diverge only after an unclean election. The follower would keep those that this log has lost, but not deleted.
        registration = replicas.image.partition(partition.key)
        is_eligible = registration is not None and registration.is_eligible(NodeId(context.replica_id))
        may_have_missed_election = end_offset < requested.high_watermark or (end_offset == requested.high_watermark and not is_eligible)
        keeps_given_up_records = log.deleted_end_offset < end_offset and may_have_missed_election
        # An earlier process of the follower may have had other files.
        was_verified = progress is not None and progress.broker_epoch == context.replica_epoch and progress.log_end_offset >= end_offset
        was_compared_for_repair = progress is not None and progress.compared_broker_epoch == context.replica_epoch
        if (has_uncommitted_tail or keeps_given_up_records) and not (was_verified or was_compared_for_repair):
            # The follower must restart its log before its fetches count. Otherwise it could be elected with records that diverge.
            raise ApiError(ErrorCode.OFFSET_OUT_OF_RANGE, f"{partition} has deleted the records that would verify the follower's log")
    return (epoch, end_offset) if epoch < last_fetched_epoch or end_offset < requested.fetch_offset else None


def _check_bounds(partition: Partition, fetch_offset: int) -> None:
    log = partition.log
    if not log.log_start_offset <= fetch_offset <= log.log_end_offset:
        raise ApiError(
            ErrorCode.OFFSET_OUT_OF_RANGE,
            f"offset {fetch_offset} is outside the range {log.log_start_offset} to {log.log_end_offset} of {partition}",
        )


def _reject(
    replicas: Replicas,
    context: FetchContext,
    requested: FetchPartition,
    partition: Partition | None,
    result: FetchPartitionResult,
    code: ErrorCode,
) -> None:
    if code is ErrorCode.UNKNOWN_TOPIC_ID and not context.uses_topic_ids:
        code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    result.error_code = int(code)
    result.high_watermark = result.last_stable_offset = result.log_start_offset = -1
    if partition is not None and code is ErrorCode.OFFSET_OUT_OF_RANGE and context.is_follower:
        log = partition.log
        result.last_stable_offset = log.deleted_end_offset  # This tells the follower which of its own records it may delete.
        if log.log_start_offset > log.deleted_end_offset:
            # A follower of release 0.6.0 would record this start as a deletion. Without a log start offset, it only retries.
            result.snapshot_id = (log.log_start_offset, NO_EPOCH)
        else:
            result.log_start_offset = log.log_start_offset
    if code in LEADER_HINT_ERRORS:
        topic_id = TopicId(requested.topic_id or NO_TOPIC_ID) if context.uses_topic_ids else replicas.topic_id(requested.topic or "")
        result.current_leader = replicas.leader_hint(PartitionKey(topic_id, requested.partition))
