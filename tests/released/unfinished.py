"""Continues what the clients of format version 2 left unfinished: open transactions, a consumer group and a share group.

These checks change the cluster, so they run once for each unpacked archive.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping, Sequence

from confluent_kafka import Consumer, Message, Producer, ShareConsumer
from confluent_kafka.admin import AdminClient

from raftkafka.cluster.waiting import TIMEOUT_S, poll_until, wait_until
from raftkafka.protocol.messages.end_txn import EndTxnRequest
from raftkafka.tools.librdkafka.clients import records_of
from tests.released.requests import TRANSACTION, coordinator_request, describe_transaction
from tests.released.version2 import committed_offsets, read_values

_TRANSACTION_TIMEOUT_S = (2**31 - 1) / 1000
"""The longest transaction timeout that the protocol allows: about 25 days."""
_QUIET_S = 0.5


def finish_transactions(bootstrap: str, transactions: Mapping[str, Sequence[int]]) -> None:
    """Commits or fences each open transaction, given as (producer id, epoch, start time in seconds), and checks the outcome.

    Once a transaction's timeout has passed, the coordinator may have aborted it. Either outcome is then correct, if it is atomic.
    """
    for name, (producer_id, epoch, start_s) in transactions.items():
        has_timed_out = time.time() > start_s + _TRANSACTION_TIMEOUT_S
        if not has_timed_out:
            state = describe_transaction(bootstrap, name)
            assert (state.transaction_state, state.producer_id, state.producer_epoch) == ("Ongoing", producer_id, epoch), name
            assert read_values(bootstrap, name, "read_committed") == [], f"{name} no longer holds back the last stable offset"
        is_fenced = name == "open-to-fence"
        if is_fenced:
            Producer({"bootstrap.servers": bootstrap, "transactional.id": name}).init_transactions(TIMEOUT_S)
        commit = EndTxnRequest(transactional_id=name, producer_id=producer_id, producer_epoch=epoch, committed=True)
        error_code = coordinator_request(bootstrap, TRANSACTION, name, commit, version=5 if name == "open-890" else 3).error_code
        if is_fenced or not has_timed_out:
            assert bool(error_code) == is_fenced, f"the commit of {name} returned error code {error_code}"
        _check_outcome(bootstrap, name, is_committed=not error_code)


def resume_consumer_group(bootstrap: str) -> None:
    """Checks that a new member of the group `readers` starts at the committed offsets."""
    consumer = Consumer(
        {"bootstrap.servers": bootstrap, "group.id": "readers", "group.protocol": "consumer", "auto.offset.reset": "earliest"}
    )
    try:
        consumer.subscribe(["feed"])
        expected = [(0, offset) for offset in range(20, 50)] + [(1, offset) for offset in range(45, 50)]
        assert _received(lambda: records_of(consumer, consumer.consume(100, _QUIET_S)), at_least=len(expected)) == expected
    finally:
        consumer.close()


def resume_share_group(bootstrap: str) -> None:
    """Checks that the group `workers` gets the released and the unacknowledged records, and no accepted or rejected one."""
    consumer = ShareConsumer({"bootstrap.servers": bootstrap, "group.id": "workers"})
    try:
        consumer.subscribe(["jobs"])
        expected = [(0, offset) for offset in (*range(25, 40), *range(50, 100))]
        assert _received(lambda: consumer.poll(_QUIET_S), at_least=len(expected)) == expected
    finally:
        consumer.close()


def _check_outcome(bootstrap: str, name: str, *, is_committed: bool) -> None:
    # The record "behind" follows the transaction in the log, so it becomes readable when the marker is written.
    values = wait_until(lambda: read_values(bootstrap, name, "read_committed"), what=f"the marker of {name}")
    assert values == ["behind", *(f"open-{number}" for number in range(6) if is_committed)], name
    admin = AdminClient({"bootstrap.servers": bootstrap})
    offsets = {"feed-0": 33} if is_committed and name != "open-890" else {}
    wait_until(lambda: committed_offsets(admin, name) == offsets, what=f"group {name} has the offsets {offsets}")


def _received(poll: Callable[[], Iterable[Message]], *, at_least: int) -> list[tuple[int, int]]:
    """Polls until enough records have come and a poll is empty. Returns their partitions and offsets, sorted."""
    received: list[tuple[int, int]] = []

    def is_complete() -> bool:
        batch = [(message.partition(), message.offset()) for message in poll() if message.error() is None]
        received.extend(batch)
        return not batch and len(received) >= at_least

    poll_until(is_complete, timeout_s=TIMEOUT_S, interval_s=0)
    return sorted(received)
