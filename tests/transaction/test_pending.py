"""The responses while a transition waits for its commit, or markers are being written. The expected codes follow Apache Kafka's source."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import attrs
import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.coordinator.timers import Instant
from raftkafka.protocol.messages.describe_transactions import DescribeTransactionsRequest
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from raftkafka.protocol.messages.list_transactions import ListTransactionsRequest
from raftkafka.transaction.transitions import Decision
from raftkafka.transaction.values import LAST_CLIENT_EPOCH, Producer, TransactionStatus
from tests.transaction.world import CLICKS, ORDERS, World

NONE, CONCURRENT, FENCED = ErrorCode.NONE, ErrorCode.CONCURRENT_TRANSACTIONS, ErrorCode.PRODUCER_FENCED
MAPPING = ErrorCode.INVALID_PRODUCER_ID_MAPPING
PRODUCERS = [Producer(7, 0), Producer(7, 1), Producer(7, 5), Producer(8, 0)]
"""The producer of the open transaction, its next epoch, a wrong epoch and a wrong id."""


def with_open_transaction(**settings: Any) -> World:
    world = World(**settings)
    assert world.init() == PRODUCERS[0]
    world.add(PRODUCERS[0], ORDERS)
    return world


def at_the_last_epoch(world: World) -> Producer:
    shard = world.coordinator.active_shard(0, world.epoch)
    assert shard is not None
    last = attrs.evolve(world.transaction, producer_epoch=LAST_CLIENT_EPOCH)
    shard.write("t", Decision(transaction=last), lambda *_: None, Instant(*world.time))
    return last.producer


def init(world: World, producer: Producer) -> list[int]:
    codes: list[int] = []
    request = InitProducerIdRequest(
        transactional_id="t", transaction_timeout_ms=1_000, producer_id=producer.producer_id, producer_epoch=producer.epoch
    )
    world.coordinator.init_producer_id(request, lambda response: codes.append(response.error_code), *world.time)
    return codes


def verify(world: World, producer: Producer) -> list[int]:
    codes: list[int] = []
    now_ms, wall_ms = world.time
    world.coordinator.verify_partitions(
        "t", producer, [ORDERS], done=lambda each: codes.extend(each.values()), now_ms=now_ms, wall_ms=wall_ms
    )
    return codes


def end(*, commits: bool, client_version: int) -> Callable[[World, Producer], list[int]]:
    return lambda world, producer: [code for code, _ in world.end(producer, commits=commits, client_version=client_version)]


REQUESTS: dict[str, Callable[[World, Producer], list[Any]]] = {
    "init": init,
    "add": lambda world, producer: world.add(producer, ORDERS, client_version=0),
    "commit 2": end(commits=True, client_version=2),
    "abort 2": end(commits=False, client_version=2),
    "commit 1": end(commits=True, client_version=0),
    "abort 1": end(commits=False, client_version=0),
    "verify": verify,
}
BEFORE_THE_COMMIT = [CONCURRENT, FENCED, FENCED, MAPPING], [NONE, FENCED, FENCED, MAPPING]
STATES: dict[str, tuple[Callable[[World], object], bool, list[ErrorCode], list[ErrorCode]]] = {
    # the transition, whether its record is committed, and the codes of EndTxn with version 1 and of verification, for each of PRODUCERS
    "adding": (lambda world: world.add(PRODUCERS[0], CLICKS), False, *BEFORE_THE_COMMIT),
    "deciding": (lambda world: world.end(PRODUCERS[0]), False, *BEFORE_THE_COMMIT),
    "fencing": (lambda world: world.init(done=lambda _: None), False, *BEFORE_THE_COMMIT),
    "markers 1": (lambda world: world.end(PRODUCERS[0], client_version=0), True, *[[CONCURRENT, FENCED, FENCED, MAPPING]] * 2),
    "markers 2": (lambda world: world.end(PRODUCERS[0]), True, *[[FENCED, CONCURRENT, FENCED, MAPPING]] * 2),
}


@pytest.mark.parametrize("state", STATES)
def test_checks_run_in_the_order_of_apache_kafka(state: str) -> None:
    transition, is_committed, old_end, verified = STATES[state]
    world = with_open_transaction(like_kafka=True)
    world.log.commits_at_once = is_committed
    transition(world)
    expected = dict.fromkeys(REQUESTS, [CONCURRENT] * 4) | {"commit 1": old_end, "abort 1": old_end, "verify": verified}
    assert {name: [code for each in PRODUCERS for code in send(world, each)] for name, send in REQUESTS.items()} == expected


def test_abort_directly_after_a_commit_waits_and_succeeds() -> None:
    world = with_open_transaction()
    ((_, following),) = world.end(PRODUCERS[0])
    aborted = world.end(following, commits=False)
    assert aborted == []
    world.write_markers()
    assert aborted == [(NONE, Producer(7, 2))]


def test_request_that_waits_during_a_failover_is_rejected_and_its_retry_succeeds() -> None:
    world = with_open_transaction()
    ((_, following),) = world.end(PRODUCERS[0])
    first = world.end(following, commits=False)
    world.fail_over()
    assert [code for code, _ in first] == [ErrorCode.NOT_COORDINATOR]
    retry = world.end(following, commits=False)
    assert [marker.transaction_result for batch in world.process_pending() for marker in batch.request().markers] == [True]
    assert retry == []
    world.write_markers()
    assert retry == [(NONE, Producer(7, 2))]


def test_requests_that_wait_for_a_commit_continue_in_order() -> None:
    world = with_open_transaction()
    world.log.commits_at_once = False
    first, second, ended = world.add(PRODUCERS[0], CLICKS), world.add(PRODUCERS[0], CLICKS), world.end(PRODUCERS[0])
    world.commit()
    assert (first, second, ended) == ([NONE], [NONE], [])
    world.commit()
    assert ended == [(NONE, Producer(7, 1))]


def test_producer_is_not_fenced_by_a_record_that_a_failover_loses() -> None:
    world = with_open_transaction()
    world.log.commits_at_once = False
    world.init(done=lambda _: None)
    added = world.add(PRODUCERS[0], CLICKS)
    world.fail_over()
    assert added == [ErrorCode.NOT_COORDINATOR]
    assert world.transaction.producer == PRODUCERS[0]


def test_next_producer_id_can_be_used_while_the_markers_of_the_last_epoch_are_written() -> None:
    world = with_open_transaction()
    ((_, following),) = world.end(at_the_last_epoch(world))
    added = world.add(following, ORDERS)
    world.write_markers()
    assert (following, added) == (Producer(8, 0), [NONE])


def test_producer_that_times_out_at_the_last_epoch_continues_with_a_new_id() -> None:
    world = with_open_transaction()
    producer = at_the_last_epoch(world)
    world.advance(80_000)
    world.write_markers()
    assert world.end(producer, commits=False) == [(NONE, Producer(8, 0))]


def test_request_of_a_leader_waits_as_long_as_apache_kafka_retries_it() -> None:
    world = with_open_transaction(like_kafka=True)
    ((_, following),) = world.end(PRODUCERS[0])
    added = world.add(following, ORDERS)
    world.advance(99)
    assert added == []
    world.advance(1)
    assert added == [CONCURRENT]


def test_decision_is_not_shown_before_it_is_committed() -> None:
    world = with_open_transaction()
    world.log.commits_at_once = False
    world.end(PRODUCERS[0])

    def shown() -> list[str]:
        responses: list[Any] = []
        world.coordinator.describe(DescribeTransactionsRequest(transactional_ids=["t"]), responses.append, *world.time)
        world.coordinator.list_transactions(ListTransactionsRequest(), responses.append, *world.time)
        return [response.transaction_states[0].transaction_state for response in responses]

    assert (world.transaction.status, shown()) == (TransactionStatus.PREPARE_COMMIT, ["Ongoing"] * 2)
    world.commit()
    assert shown() == ["PrepareCommit"] * 2
