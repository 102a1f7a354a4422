"""The trial of each remedy. Every consumer in a trial belongs to a new group, unless the trial says otherwise.

On a slow machine, a request or a session can time out in any trial. A producer then writes a record twice, or a consumer reads it twice.
Only a trial whose remedy prevents that may reject it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from jepsen_like.application.libraries import INSTANCE_PLACEHOLDER
from jepsen_like.application.observations import Send
from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from tests.advice.bench import VALUES, Bench, Job, Steps, Trial, values_in

ALWAYS_RESET = ("kafka-go", "kafkajs", "spring", "kafka-streams", "kafka-connect")
"""Their advice only chooses where a consumer continues after a reset."""
COMMIT_EACH_RECORD = ("kafka-go", "kafkajs", "spring")
"""Their advice does without a revoke callback."""
SILENCE_MS = 28_000
"""Shorter than the usual request timeout of 30 s."""
TIMEOUT_ERRORS = (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.REQUEST_TIMED_OUT)
"""What a consumer gets after its session has expired, or after the coordinator could not replicate its commit in time."""


def without_repeats(values: Sequence[str]) -> list[str]:
    return list(dict.fromkeys(values))


def assert_delivered(job: Job) -> None:
    assert (job.errors, set(job.output)) == ("", set(VALUES))


def assert_delivered_once(job: Job) -> None:
    assert (job.errors, job.output) == ("", VALUES)


def assert_consumed(job: Job) -> None:
    assert (job.errors, without_repeats(job.values), job.committed) == ("", VALUES, len(VALUES))


def attempts_for_first_value(job: Job) -> list[Send]:
    return [send for send in job.sends if VALUES[0] in values_in(send)]


def acks_all(bench: Bench) -> Steps:
    job = bench.job("produce", from_defaults=True)
    yield
    assert_delivered(job)
    assert {send.acks for send in job.sends} == {-1}


def idempotence(bench: Bench) -> Steps:
    """The broker stores the first batch, but its response is lost."""
    job = bench.job("produce")
    bench.cluster.drop_response("Produce", client=job.producer_id)
    yield
    assert_delivered_once(job)
    assert job.sends[0].has_failed


def retry_longer(bench: Bench) -> Steps:
    """More attempts fail than any library with a limit makes by default."""
    job = bench.job("produce")
    bench.cluster.inject_error("Produce", "NOT_ENOUGH_REPLICAS", client=job.producer_id, times=11)
    yield
    assert_delivered(job)
    assert sum(send.error == ErrorCode.NOT_ENOUGH_REPLICAS for send in job.sends) >= 11


def commit_next_offset(bench: Bench) -> Steps:
    job = bench.job("consume")
    yield
    assert_consumed(job)


def commit_after_processing(bench: Bench) -> Steps:
    """The second consumer fetches five records, fails at the third, and closes."""
    healthy = bench.job("consume")
    failing = bench.job("consume", values=["0", "1", "poison", "3", "4"])
    yield
    assert_consumed(healthy)
    assert "poison" in failing.errors
    assert failing.committed <= 2


def flush_before_commit(bench: Bench) -> Steps:
    """The broker rejects all output of the second job."""
    healthy = bench.job("copy")
    failing = bench.job("copy")
    bench.cluster.inject_error("Produce", "INVALID_RECORD", client=failing.producer_id)
    yield
    assert_delivered(healthy)
    if bench.library != "kafka-connect":  # A source has no group.
        assert healthy.committed == len(VALUES)
    assert failing.errors
    assert {send.error for send in failing.sends} >= {ErrorCode.INVALID_RECORD}
    assert failing.committed == 0


def commit_on_revoke(bench: Bench) -> Steps:
    """A heartbeat starts a rebalance. The later ones are for a consumer that was too slow to process its records before the first."""
    job = bench.job("revoke")
    for heartbeats in (2, 6, 14, 30):
        bench.cluster.inject_error("Heartbeat", "REBALANCE_IN_PROGRESS", client=job.consumer_id, times=1, skip=heartbeats)
    yield
    assert_consumed(job)
    rebalances = sum(request.error == ErrorCode.REBALANCE_IN_PROGRESS for request in job.requests(ApiKey.HEARTBEAT))
    if bench.library in COMMIT_EACH_RECORD:
        assert {commit.offset for commit in job.commits} == {1, 2, 3, 4, 5}
        allowed_repeats = rebalances  # A rebalance can come between a record and its commit.
    else:
        assert rebalances > 0
        allowed_repeats = 0
    if not any(request.error in TIMEOUT_ERRORS for request in job.requests(ApiKey.HEARTBEAT, ApiKey.OFFSET_COMMIT)):
        assert len(job.values) <= len(VALUES) + allowed_repeats


def no_offset_reset(bench: Bench) -> Steps:
    """The second group has committed an offset whose record was deleted."""
    new = bench.job("consume", from_defaults=True)
    behind = bench.job("consume", from_defaults=True)
    bench.leave_behind(behind, committed=1, log_start_offset=3)
    yield
    assert_consumed(new)
    if bench.library in ALWAYS_RESET:
        assert (behind.errors, without_repeats(behind.values)) == ("", ["3", "4"])
    else:
        assert re.search("out.?of.?range|outside the range", behind.errors, re.IGNORECASE)
        assert behind.values == []


def stable_membership(bench: Bench) -> Steps:
    """The response to JoinGroup takes almost the advised session, as it does when the group waits for a member that has crashed."""
    job = bench.job("consume")
    advised = " ".join(setting for settings in bench.advice.settings.values() for setting in settings)
    session_ms = 1000 * int(re.findall(r"session.?timeout\D*(\d+?)(?:000\b| \* time.Second)", advised, re.IGNORECASE)[0])
    bench.cluster.delay_responses("JoinGroup", ms=session_ms - 1000, client=job.consumer_id, times=1)
    yield
    assert_consumed(job)
    # The session may expire right after the response, so the consumer may join again then, even on a new connection.
    delayed, *later = job.requests(ApiKey.JOIN_GROUP)
    assert delayed.responded_s is not None, "the consumer gave up its JoinGroup request"
    assert all(request.at_s >= delayed.responded_s for request in later), "the consumer repeated its JoinGroup request"
    traits = bench.session.seen.traits[job.consumer_id]
    assert traits["session timeout"] == {f"{session_ms} ms"}
    assert ("static membership" in traits) == (INSTANCE_PLACEHOLDER in advised)


def close_consumer(bench: Bench) -> Steps:
    job = bench.job("consume")
    yield
    assert_consumed(job)
    assert job.requests(ApiKey.LEAVE_GROUP)


def backoff(bench: Bench) -> Steps:
    producing = bench.job("produce")
    consuming = bench.job("consume")
    bench.cluster.inject_error("Produce", "NOT_ENOUGH_REPLICAS", client=producing.producer_id, times=1)
    yield
    assert_delivered(producing)
    assert_consumed(consuming)
    rejected, retry, *_ = attempts_for_first_value(producing)
    assert retry.at_s - rejected.at_s > 0.07, "100 ms, less the jitter"


def notice_leader(bench: Bench) -> Steps:
    """A broker is silent after the first Produce and the first Fetch request."""
    producing = bench.job("produce")
    consuming = bench.job("consume")
    bench.cluster.delay_responses("Produce", ms=SILENCE_MS, client=producing.producer_id, times=1)
    bench.cluster.delay_responses("Fetch", ms=SILENCE_MS, client=consuming.consumer_id, times=1)
    yield
    assert_delivered(producing)
    assert_consumed(consuming)
    assert len(attempts_for_first_value(producing)) > 1, "the producer waited for the silent broker"
    delayed, following, *_ = consuming.requests(ApiKey.FETCH)
    assert delayed.responded_s is None or following.at_s < delayed.responded_s, "the consumer waited for the silent broker"


def retry_errors(bench: Bench) -> Steps:
    """Leaders move, and the first consumer loses its membership at its first commit.

    The other consumers meet what a slow machine can cause in any trial, and show that the drivers survive it: SyncGroup takes longer than a
    poll, and the commit of the last record fails.
    """
    producing = bench.job("produce")
    consuming = bench.job("consume")
    joining_slowly = bench.job("consume")
    rebalancing = bench.job("consume", values=VALUES[-1:])
    bench.cluster.inject_error("Produce", "NOT_LEADER_OR_FOLLOWER", client=producing.producer_id, times=4)
    bench.cluster.inject_error("Fetch", "NOT_LEADER_OR_FOLLOWER", client=consuming.consumer_id, times=1)
    bench.cluster.inject_error("OffsetCommit", "UNKNOWN_MEMBER_ID", client=consuming.consumer_id, times=1)
    bench.cluster.delay_responses("SyncGroup", ms=3000, client=joining_slowly.consumer_id, times=2)
    bench.cluster.inject_error("OffsetCommit", "REBALANCE_IN_PROGRESS", client=rebalancing.consumer_id, times=1)
    yield
    assert_delivered(producing)
    assert_consumed(consuming)
    assert consuming.requests(ApiKey.OFFSET_COMMIT)[0].error == ErrorCode.UNKNOWN_MEMBER_ID
    assert_consumed(joining_slowly)
    assert (rebalancing.errors, rebalancing.committed) == ("", 1)


def rewind_after_abort(bench: Bench) -> Steps:
    job = bench.job("transact")
    yield
    assert_delivered_once(job)
    assert job.committed == len(VALUES)
    # Kafka Streams may abort before it has sent its first batch.
    assert any(map(bench.session.logs.is_aborted, job.sends)) or len(job.values) > len(VALUES)


def offsets_in_transaction(bench: Bench) -> Steps:
    job = bench.job("transact")
    yield
    assert_delivered_once(job)
    assert all(send.header.is_transactional for send in job.sends)
    if bench.library == "kafka-connect":  # A source writes its offsets to a topic.
        sends = [send for send in bench.session.seen.sends if send.partition.topic.endswith("-worker-offset")]
        assert any(send.header.producer_id == job.sends[0].header.producer_id for send in sends)
    else:
        assert job.committed == len(VALUES)
        assert all(commit.is_transactional for commit in job.commits)


def read_committed(bench: Bench) -> Steps:
    job = bench.job("consume", values=[])
    bench.feed_aborted(job, "9")
    bench.feed(job, VALUES)
    yield
    assert (job.errors, without_repeats(job.values)) == ("", VALUES)


def keep_order(bench: Bench) -> Steps:
    """The first batch must be retried while the later ones are ready to be sent."""
    job = bench.job("produce")
    bench.cluster.inject_error("Produce", "NOT_ENOUGH_REPLICAS", client=job.producer_id, times=1)
    yield
    assert (job.errors, without_repeats(job.output)) == ("", VALUES)
    assert job.sends[0].error == ErrorCode.NOT_ENOUGH_REPLICAS


def replication_factor(bench: Bench) -> Steps:
    """The default of the cluster is one replica."""
    job = bench.job("create")
    yield
    assert job.errors == ""
    leaderships = bench.session.seen.leaderships
    assert {leader.replicas for leader in leaderships if leader.partition.topic.startswith(f"{job.name}-new")} == {3}


def close_idle_connections(bench: Bench) -> Steps:
    """tests/cluster/test_coordinator_moves.py kills the group coordinator under a producer with the same settings."""
    job = bench.job("produce")
    yield
    assert_delivered(job)


TRIALS: Mapping[str, Trial] = {
    trial.__name__.replace("_", "-"): trial
    for trial in (
        acks_all,
        idempotence,
        retry_longer,
        commit_next_offset,
        commit_after_processing,
        flush_before_commit,
        commit_on_revoke,
        no_offset_reset,
        stable_membership,
        close_consumer,
        backoff,
        notice_leader,
        retry_errors,
        rewind_after_abort,
        offsets_in_transaction,
        read_committed,
        keep_order,
        replication_factor,
        close_idle_connections,
    )
}
"""The trial of each remedy, by the remedy's name."""
