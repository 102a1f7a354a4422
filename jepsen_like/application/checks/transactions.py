"""Finds aborted input that was never processed again, offsets that were committed outside a transaction, and reads of aborted records."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterator, Sequence
from itertools import pairwise

import attrs

from jepsen_like.application import kinds, thresholds
from jepsen_like.application.activity import between
from jepsen_like.application.checks.members import rebalance_times
from jepsen_like.application.findings import Incident, described, fault_during
from jepsen_like.application.logs import Logs, Offsets, merged
from jepsen_like.application.observations import Commit, Delivery, Observations, Partition, Send, grouped
from raftkafka.protocol.api_keys import ApiKey

# Reads of aborted records


def check_aborted_reads(seen: Observations, logs: Logs) -> Iterator[Incident]:
    """Finds the aborted records that a consumer received. A read_committed consumer fetches them too, but its library drops them."""
    aborted = grouped((send for send in seen.sends if logs.is_aborted(send)), lambda send: send.partition)
    uncommitted_reads = [delivery for delivery in seen.deliveries if not delivery.is_read_committed]
    for (client, partition), deliveries in grouped(uncommitted_reads, lambda delivery: (delivery.client, delivery.partition)).items():
        fetched_spans = merged((delivery.start_offset, delivery.end_offset) for delivery in deliveries)
        for send in aborted[partition]:
            offsets = Offsets([send])
            count = sum(offsets.count(start_offset, end_offset) for start_offset, end_offset in fetched_spans)
            if not count:
                continue
            marker = logs.marker_of(send)
            assert marker is not None
            yield Incident(
                kind=kinds.ABORTED_DELIVERED,
                client=client,
                fault=fault_during(seen.faults, marker.at_s, marker.at_s),
                at_s=marker.at_s,
                count=count,
                example=f"It fetched offset {send.offset} of {partition}{described(send.records())}, "
                f"whose transaction was aborted at {seen.when(marker.at_s)}.",
            )


# Input of aborted transactions


@attrs.frozen(kw_only=True)
class _Abort:
    """The batches that one producer lost between two of its commits, and the second commit."""

    sends: Sequence[Send]
    next_commit: Commit

    @property
    def begin_s(self) -> float:
        return self.sends[0].at_s

    @property
    def end_s(self) -> float:
        return self.next_commit.at_s


def check_aborted_input(seen: Observations, logs: Logs, *, except_topics: Collection[str]) -> Iterator[Incident]:
    """Finds the aborts after which a processor continued without processing their input again.

    A correct processor fetches the input again, or sends the same output or the same offsets again.
    """
    rebalances = rebalance_times(seen)
    rewinds = _rewinds(seen)
    transactional_sends = [send for send in seen.sends if send.header.is_transactional and send.partition.topic not in except_topics]
    transactional_commits = [commit for commit in logs.commits if commit.is_transactional]
    sends_by_producer = grouped(transactional_sends, lambda send: send.header.producer_id)
    # `logs.commits` has only the commits that took effect. The attempts also include those of aborted transactions.
    attempts_by_producer = grouped(seen.commits, lambda commit: commit.producer_id)
    for producer_id, commits in grouped(transactional_commits, lambda commit: commit.producer_id).items():
        sends = sends_by_producer[producer_id]
        input_topics = {commit.partition.topic for commit in commits}
        rewinds_s = [delivery.at_s for delivery in rewinds if delivery.partition.topic in input_topics]
        stored_values = _StoredValues(logs, sends)
        for abort in _aborts(logs, sends, commits):
            if _may_have_rewound(seen, abort, rewinds_s=rewinds_s, rebalances_s=rebalances.get(abort.next_commit.group, [])):
                continue
            if _has_same_offsets_again(abort, attempts=attempts_by_producer[producer_id], commits=commits):
                continue
            if not stored_values.has_output_of(abort):
                yield _skipped_input(seen, abort)


def _aborts(logs: Logs, sends: Sequence[Send], commits: Sequence[Commit]) -> Iterator[_Abort]:
    """Yields the aborts of one producer that a commit has followed."""
    commit_times = [commit.at_s for commit in commits]
    for next_index, aborted in grouped(_lost_batches(logs, sends), lambda send: bisect_right(commit_times, send.at_s)).items():
        if next_index < len(commits):
            yield _Abort(sends=aborted, next_commit=commits[next_index])


def _lost_batches(logs: Logs, sends: Sequence[Send]) -> Iterator[Send]:
    """Yields the batches of one producer that show that its transaction at that time was aborted.

    A batch that was rejected and never appended has no marker, but its transaction cannot have committed either. If its epoch is outdated,
    it belongs to an earlier transaction: a paused broker reads its requests long after the producer has given up on them.
    """
    appended_checksums = {send.header.crc for send in sends if send.offset is not None}
    latest_epoch = -1
    for send in sends:
        latest_epoch = max(latest_epoch, send.header.producer_epoch)
        is_rejected = send.error and send.header.crc not in appended_checksums
        if logs.is_aborted(send) or (is_rejected and send.header.producer_epoch == latest_epoch):
            yield send


def _rewinds(seen: Observations) -> list[Delivery]:
    """Returns the deliveries of offsets that the client had fetched before."""
    rewinds = []
    for deliveries in grouped(seen.deliveries, lambda delivery: (delivery.client, delivery.partition)).values():
        for before, after in pairwise(deliveries):
            if after.start_offset < before.end_offset:
                rewinds.append(after)
    return rewinds


def _may_have_rewound(seen: Observations, abort: _Abort, *, rewinds_s: Sequence[float], rebalances_s: Sequence[float]) -> bool:
    """Whether the consumer fetched its input again, or a restart or a rebalance may have made it do so."""
    if seen.process_of(abort.sends[0].client, abort.begin_s) is not seen.process_of(abort.next_commit.client, abort.end_s):
        return True
    # The records of a transaction may leave the producer's queue just after the rebalance that aborts it.
    earliest_rebalance_s = abort.begin_s - thresholds.REQUEST_GAP_S
    if any(earliest_rebalance_s <= rebalance_s <= abort.end_s for rebalance_s in rebalances_s):
        return True
    return any(abort.begin_s <= rewind_s <= abort.end_s for rewind_s in rewinds_s)


def _has_same_offsets_again(abort: _Abort, *, attempts: Sequence[Commit], commits: Sequence[Commit]) -> bool:
    """Whether the next commit has all the offsets that the aborted transactions tried to commit, so that it repeats them."""
    in_abort = between(attempts, abort.begin_s, abort.end_s)
    tried = {(attempt.partition, attempt.offset) for attempt in in_abort if attempt.at_s < abort.end_s}
    committed = {(commit.partition, commit.offset) for commit in between(commits, abort.end_s, abort.end_s)}
    return bool(tried) and tried <= committed


class _StoredValues:
    """When one producer last stored each value. It decodes each batch at most once, and only when an abort needs that."""

    def __init__(self, logs: Logs, sends: Sequence[Send]) -> None:
        self._undecoded = [send for send in sends if logs.is_stored(send)]
        self._stored_s: dict[int, float] = {}

    def has_output_of(self, abort: _Abort) -> bool:
        """Whether the producer later stored any of the values that it had lost."""
        while self._undecoded and self._undecoded[-1].at_s > abort.begin_s:
            stored = self._undecoded.pop()
            for value in _value_hashes(stored):
                self._stored_s.setdefault(value, stored.at_s)
        return any(self._stored_s.get(value, abort.begin_s) > abort.begin_s for send in abort.sends for value in _value_hashes(send))


def _value_hashes(send: Send) -> set[int]:
    return {hash(record.value) for record in send.records()}


def _skipped_input(seen: Observations, abort: _Abort) -> Incident:
    first = abort.sends[0]
    commit = abort.next_commit
    return Incident(
        kind=kinds.ABORTED_INPUT_SKIPPED,
        client=first.client,
        fault=fault_during(seen.faults, abort.begin_s, abort.end_s),
        at_s=commit.at_s,
        example=f"At {seen.when(first.at_s)}, it sent a record for {first.partition}{described(first.records())} in a transaction "
        f"that was aborted. It neither fetched the input again nor sent that record again, and at {seen.when(commit.at_s)} it committed "
        f"offset {commit.offset} of {commit.partition}.",
    )


# Commits outside transactions


def check_commits_outside(seen: Observations, logs: Logs, *, pipeline: tuple[str, Collection[str]] | None) -> Iterator[Incident]:
    """Finds plain commits of a group whose input becomes transactional output. `pipeline` holds the input topic and the output topics.

    An application may also have a transactional producer and an unrelated consumer. So the two count as one only if the group commits in
    transactions too, if the user has named both topics, or if the transactions and the commits alternate.
    """
    transactional_topics = {send.partition.topic for send in seen.sends if send.header.is_transactional}
    named_input = None
    if pipeline is not None:
        input_topic, output_topics = pipeline
        if not transactional_topics.isdisjoint(output_topics):
            named_input = input_topic
    for group_commits in grouped(logs.commits, lambda commit: commit.group).values():
        uses_transactions = any(commit.is_transactional for commit in group_commits)
        for client, commits in grouped(_advancing_plain_commits(logs, group_commits), lambda commit: commit.client).items():
            read_topics = {commit.partition.topic for commit in commits}
            writes_other_topics = bool(transactional_topics - read_topics)
            if uses_transactions or named_input in read_topics or (writes_other_topics and _alternates(seen, client, commits)):
                for commit in commits:
                    yield _commit_outside(seen, commit, transactional_topics)


def _advancing_plain_commits(logs: Logs, commits: Sequence[Commit]) -> Iterator[Commit]:
    """Yields the commits of members, outside transactions, that cover more records than the commit before."""
    committed: dict[Partition, int] = {}
    for commit in commits:
        # The first commit of a partition may only set where to start.
        previous_offset = committed.get(commit.partition, commit.offset)
        committed[commit.partition] = commit.offset
        is_plain = commit.is_member and not commit.is_transactional
        if is_plain and logs.offsets(commit.partition).count(previous_offset, commit.offset):
            yield commit


def _alternates(seen: Observations, client: str, commits: Sequence[Commit]) -> bool:
    """Whether a client's commits and the transactions of its instance take turns, as they do if one loop makes both."""
    instance = seen.identity(client).instance
    transaction_ends = (request for request in seen.requests if request.api_key == ApiKey.END_TXN)
    transactions_s = [request.at_s for request in transaction_ends if request.connection.instance == instance]
    if len(transactions_s) < thresholds.MIN_TRANSACTIONS:
        return False
    commits_s = {commit.at_s for commit in commits}
    # A turn is the time between two transactions.
    turns_with_a_commit = len({bisect_left(transactions_s, commit_s) for commit_s in commits_s})
    commits_in_most_turns = turns_with_a_commit >= thresholds.ALTERNATING_SHARE * len(transactions_s)
    return commits_in_most_turns and len(commits_s) <= thresholds.MAX_COMMITS_PER_TRANSACTION * turns_with_a_commit


def _commit_outside(seen: Observations, commit: Commit, transactional_topics: Collection[str]) -> Incident:
    example = (
        f"At {seen.when(commit.at_s)}, it committed offset {commit.offset} of {commit.partition} for group {commit.group} with "
        f"an OffsetCommit request, although it writes to {', '.join(sorted(transactional_topics))} in transactions."
    )
    return Incident(kind=kinds.COMMIT_OUTSIDE_TRANSACTION, client=commit.client, fault=None, at_s=commit.at_s, example=example)
