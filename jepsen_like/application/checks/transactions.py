"""Finds aborted input that was never processed again, offsets that were committed outside a transaction, and reads of aborted records."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterator, Sequence
from itertools import pairwise

from jepsen_like.application import kinds
from jepsen_like.application.checks.members import rebalance_times
from jepsen_like.application.findings import Incident, described, fault_during
from jepsen_like.application.logs import Logs, Offsets, merged
from jepsen_like.application.observations import Commit, Delivery, Observations, Partition, Send, grouped
from raftkafka.protocol.api_keys import ApiKey

MIN_TRANSACTIONS = 10
ALTERNATING_SHARE = 0.85
"""If this share of all transactions and commits alternate, they come from one loop."""


def check_aborted_reads(seen: Observations, logs: Logs) -> Iterator[Incident]:
    """A read_committed consumer fetches aborted records too, but its library drops them."""
    aborted = grouped((each for each in seen.sends if logs.is_aborted(each)), lambda each: each.partition)
    reads = (each for each in seen.deliveries if not each.is_read_committed and each.partition in aborted)
    for (client, partition), deliveries in grouped(reads, lambda each: (each.client, each.partition)).items():
        spans = merged((each.start_offset, each.end_offset) for each in deliveries)
        for send in aborted[partition]:
            if count := sum(Offsets([send]).count(*span) for span in spans):
                marker = logs.marker_of(send)
                assert marker is not None
                yield Incident(
                    kind=kinds.ABORTED_DELIVERED,
                    client=client,
                    fault=fault_during(seen.faults, marker.at_s, marker.at_s),
                    count=count,
                    example=f"It fetched offset {send.offset} of {partition}{described(send.records())}, "
                    f"whose transaction was aborted at {seen.when(marker.at_s)}.",
                )


def check_aborted_input(seen: Observations, logs: Logs, *, except_topics: Collection[str]) -> Iterator[Incident]:
    """After an abort, a correct processor fetches the input again, or sends the same output or the same offsets again.

    A rebalance rewinds the partitions that it moves, so an abort that coincides with one is not judged.
    """
    rebalances, rewinds = rebalance_times(seen), _rewinds(seen)
    transactional = (each for each in seen.sends if each.header.is_transactional and each.partition.topic not in except_topics)
    sends = grouped(transactional, lambda each: each.header.producer_id)
    attempted = grouped(seen.commits, lambda each: each.producer_id)
    for producer_id, commits in grouped((each for each in logs.commits if each.is_transactional), lambda each: each.producer_id).items():
        topics = {each.partition.topic for each in commits}
        for aborted, commit in _aborts(logs, sends[producer_id], commits):
            first = aborted[0]
            begin_s, end_s = first.at_s, commit.at_s
            tried = {(each.partition, each.offset) for each in attempted[producer_id] if begin_s <= each.at_s < end_s}
            if (
                seen.process_of(first.client, begin_s) is not seen.process_of(commit.client, end_s)
                or any(begin_s - 1 <= at_s <= end_s for at_s in rebalances.get(commit.group, ()))
                or any(begin_s <= each.at_s <= end_s and each.partition.topic in topics for each in rewinds)
                or (tried and tried <= {(each.partition, each.offset) for each in commits if each.at_s == end_s})
                or _is_sent_again(aborted, [each for each in sends[producer_id] if each.at_s > begin_s and logs.is_stored(each)])
            ):
                continue
            yield Incident(
                kind=kinds.ABORTED_INPUT_SKIPPED,
                client=first.client,
                fault=fault_during(seen.faults, begin_s, end_s),
                example=f"At {seen.when(begin_s)}, it sent a record for {first.partition}{described(first.records())} in a transaction "
                f"that was aborted. It neither fetched the input again nor sent that record again, and at {seen.when(end_s)} it committed "
                f"offset {commit.offset} of {commit.partition}.",
            )


def _aborts(logs: Logs, sends: Sequence[Send], commits: Sequence[Commit]) -> Iterator[tuple[list[Send], Commit]]:
    """Yields the batches that one producer lost between two of its commits, with the second commit.

    A batch that was rejected and never appended has no marker, but its transaction cannot have committed either.
    """
    appended = {each.header.crc for each in sends if each.offset is not None}
    lost = (each for each in sends if logs.is_aborted(each) or (each.error and each.header.crc not in appended))
    for index, aborted in grouped(lost, lambda send: bisect_right(commits, send.at_s, key=lambda each: each.at_s)).items():
        if index < len(commits):
            yield aborted, commits[index]


def _rewinds(seen: Observations) -> list[Delivery]:
    """Returns the deliveries of offsets that the client had fetched before."""
    streams = grouped(seen.deliveries, lambda each: (each.client, each.partition)).values()
    return [after for own in streams for before, after in pairwise(own) if after.start_offset < before.end_offset]


def _is_sent_again(aborted: Sequence[Send], later: Sequence[Send]) -> bool:
    values = {hash(record.value) for send in aborted for record in send.records()}
    return any(hash(record.value) in values for send in later for record in send.records())


def check_commits_outside(seen: Observations, logs: Logs, *, pipeline: tuple[str, str | None] | None) -> Iterator[Incident]:
    """Finds plain commits of a group whose input becomes transactional output. `pipeline` holds the input and the output topic.

    An application may also have a transactional producer and an unrelated consumer. So the two count as one only if the group commits in
    transactions too, if the user has named both topics, or if the transactions and the commits alternate.
    """
    produced = {each.partition.topic for each in seen.sends if each.header.is_transactional}
    ends_s = grouped((each for each in seen.requests if each.api_key == ApiKey.END_TXN), lambda each: each.connection.instance)
    for group, commits in grouped(logs.commits, lambda each: each.group).items():
        is_mixed = any(each.is_transactional for each in commits)
        plain = list(_advancing_plain_commits(logs, commits))
        for client, own in grouped(plain, lambda each: each.client).items():
            topics = {each.partition.topic for each in own}
            is_named = pipeline is not None and pipeline[0] in topics and pipeline[1] in produced
            transactions_s = [each.at_s for each in ends_s[seen.identity(client).instance]]
            if is_mixed or is_named or (produced - topics and _alternate(transactions_s, sorted({each.at_s for each in own}))):
                for each in own:
                    example = f"At {seen.when(each.at_s)}, it committed offset {each.offset} of {each.partition} for group {group} with "
                    example += f"an OffsetCommit request, although it writes to {', '.join(sorted(produced))} in transactions."
                    yield Incident(kind=kinds.COMMIT_OUTSIDE_TRANSACTION, client=client, fault=None, example=example)


def _advancing_plain_commits(logs: Logs, commits: Sequence[Commit]) -> Iterator[Commit]:
    """Leaves out the commits of tools, and those that only set where to start or repeat an earlier commit."""
    committed: dict[Partition, int] = {}
    for each in commits:
        before = committed.get(each.partition, each.offset)
        if not each.is_transactional and each.is_member and logs.offsets(each.partition).count(before, each.offset):
            yield each
        committed[each.partition] = each.offset


def _alternate(transactions_s: Sequence[float], commits_s: Sequence[float]) -> bool:
    if len(transactions_s) < MIN_TRANSACTIONS:
        return False
    gaps = {bisect_left(transactions_s, at_s) for at_s in commits_s}
    return len(gaps) >= ALTERNATING_SHARE * len(transactions_s) and len(gaps) >= len(commits_s) / 3
