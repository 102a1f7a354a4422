"""The transaction coordinator: the order of commits, markers and responses, and recovery after a failover."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_NODE, NodeId
from raftkafka.protocol.messages.describe_transactions import DescribeTransactionsRequest, DescribeTransactionsResponse
from raftkafka.protocol.messages.list_transactions import ListTransactionsRequest, ListTransactionsResponse
from raftkafka.transaction.values import Producer, TransactionStatus
from tests.coordinator.fake_log import FakeLog
from tests.transaction.world import CLICKS, ORDERS, World


def test_markers_are_sent_only_after_the_decision_is_committed() -> None:
    world = World()
    producer = world.init()
    world.add(producer, ORDERS, CLICKS)
    world.log.commits_at_once = False
    responses = world.end(producer)
    assert (responses, world.process_pending()) == ([], [])
    world.commit()
    assert responses == [(ErrorCode.NONE, Producer(producer.producer_id, 1))]
    assert {batch.node_id for batch in world.process_pending()} == {1, 2}
    world.write_markers()
    assert world.transaction.status is TransactionStatus.COMPLETE_COMMIT


def test_new_coordinator_completes_only_committed_decisions() -> None:
    world = World()
    producer = world.init()
    world.add(producer, ORDERS)
    world.log.commits_at_once = False
    world.end(producer)
    world.fail_over()
    assert world.transaction.status is TransactionStatus.ONGOING
    world.end(producer)
    world.commit()
    world.fail_over()
    world.commit()
    assert [marker.transaction_result for batch in world.process_pending() for marker in batch.request().markers] == [True]
    assert world.process_pending()[0].request().markers[0].coordinator_epoch == 3


def test_new_coordinator_sends_markers_only_after_it_has_committed_the_decision_itself() -> None:
    """Another replica may hold the record that completes the transaction, and could still be elected."""
    world = World()
    producer = world.init()
    world.add(producer, ORDERS, client_version=0)
    world.end(producer, client_version=0)
    decision = world.transaction
    world.log.commits_at_once = False
    world.fail_over()
    world.advance(60_000)
    assert world.process_pending() == []
    world.commit()
    assert [batch.node_id for batch in world.process_pending()] == [1]
    assert world.transaction == decision


def test_new_coordinator_retries_a_decision_that_it_could_not_append() -> None:
    world = World()
    producer = world.init()
    world.add(producer, ORDERS, client_version=0)
    world.end(producer, client_version=0)
    world.log.refusal = ApiError(ErrorCode.NOT_ENOUGH_REPLICAS)
    world.fail_over()
    world.advance(1_000)
    assert world.process_pending() == []
    world.log.refusal = None
    world.advance(1_000)
    world.write_markers()
    assert world.transaction.status is TransactionStatus.COMPLETE_COMMIT


def test_transaction_completes_if_its_markers_are_written_while_the_shard_starts(monkeypatch: pytest.MonkeyPatch) -> None:
    """A shard with many ids starts over several steps, and completes no transaction until it is active."""
    monkeypatch.setattr("raftkafka.base.scheduler.BUDGET_US", 1)
    world = World()
    producer = world.init()
    world.add(producer, ORDERS)
    world.end(producer)
    world.fail_over(writes_markers_while_starting=True)
    world.process_pending()
    assert world.transaction.status is TransactionStatus.COMPLETE_COMMIT


def test_next_transaction_waits_for_the_previous_one() -> None:
    world = World()
    producer = world.init()
    world.add(producer, ORDERS)
    ((_, following),) = world.end(producer)
    codes = world.add(following, ORDERS)
    assert codes == []
    world.write_markers()
    assert codes == [ErrorCode.NONE]


def test_long_wait_for_the_previous_transaction_gets_concurrent_transactions() -> None:
    world = World()
    producer = world.init()
    world.add(producer, ORDERS)
    ((_, following),) = world.end(producer)
    codes = world.add(following, ORDERS)
    world.advance(600)
    assert codes == [ErrorCode.CONCURRENT_TRANSACTIONS]


def test_init_producer_id_waits_for_the_abort_of_the_open_transaction() -> None:
    world = World()
    old = world.init()
    world.add(old, ORDERS)
    responses: list[object] = []
    world.init(done=responses.append)
    assert responses == []
    world.write_markers()
    assert [(each.producer_id, each.producer_epoch) for each in responses] == [(old.producer_id, 2)]  # type: ignore[attr-defined]
    assert world.add(old, ORDERS) == [ErrorCode.PRODUCER_FENCED]


def test_kafka_9666_log_outage_uses_up_only_one_epoch() -> None:
    world = World()
    first = world.init()
    world.log.commits_at_once = False
    for _ in range(5):
        world.init(done=lambda response: None)
        world.advance(6_000)
    world.log.refusal = ApiError(ErrorCode.NOT_ENOUGH_REPLICAS)
    world.commit()
    with pytest.raises(ApiError) as error:
        world.init()
    assert error.value.code is ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert world.transaction.producer_epoch == first.epoch + 1


def test_marker_follows_leader_changes_and_is_retried() -> None:
    world = World()
    producer = world.init()
    world.add(producer, ORDERS, CLICKS)
    world.end(producer)
    world.leaders[ORDERS] = NodeId(3)
    world.coordinator.leaders_changed()
    assert {batch.node_id for batch in world.process_pending()} == {1, 2, 3}
    world.write_markers(ErrorCode.NOT_ENOUGH_REPLICAS)
    assert world.transaction.status is TransactionStatus.PREPARE_COMMIT
    world.leaders[CLICKS] = NO_NODE
    world.advance(200)
    world.write_markers()
    assert world.transaction.status is TransactionStatus.PREPARE_COMMIT, "one partition has no leader"
    del world.leaders[CLICKS]
    world.coordinator.leaders_changed()
    world.process_pending()
    assert world.transaction.status is TransactionStatus.COMPLETE_COMMIT, "the leaderless partition was deleted"


def test_timed_out_transaction_is_aborted() -> None:
    world = World()
    producer = world.init(timeout_ms=5_000)
    world.add(producer, ORDERS)
    world.advance(4_000)
    assert world.transaction.status is TransactionStatus.ONGOING
    world.advance(20_000)
    assert world.transaction.status is TransactionStatus.PREPARE_ABORT


def test_idle_transactional_id_expires() -> None:
    world = World(transactional_id_expiration_ms=10_000, transaction_remove_expired_transaction_cleanup_interval_ms=1_000)
    producer = world.init()
    world.advance(12_000)
    assert world.add(producer, ORDERS) == [ErrorCode.INVALID_PRODUCER_ID_MAPPING]


def test_invalid_transaction_timeout_is_rejected() -> None:
    world = World(transaction_max_timeout_ms=1_000)
    for timeout_ms in (0, 1_001):
        with pytest.raises(ApiError) as error:
            world.init(timeout_ms=timeout_ms)
        assert error.value.code is ErrorCode.INVALID_TRANSACTION_TIMEOUT


def test_describe_shows_the_partitions_that_still_lack_their_marker() -> None:
    world = World(log=FakeLog())
    producer = world.init()
    world.add(producer, ORDERS, CLICKS)
    world.end(producer)
    batch = next(each for each in world.process_pending() if each.node_id == 1)
    world.sent = [batch]
    world.write_markers()
    responses: list[DescribeTransactionsResponse] = []
    world.coordinator.describe(DescribeTransactionsRequest(transactional_ids=["t", "other", ""]), responses.append, *world.time)
    described, other, nameless = responses[0].transaction_states
    assert (described.transaction_state, [topic.topic for topic in described.topics]) == ("PrepareCommit", ["clicks"])
    assert (other.error_code, nameless.error_code) == (ErrorCode.TRANSACTIONAL_ID_NOT_FOUND, ErrorCode.INVALID_REQUEST)


@pytest.mark.parametrize(
    ("request_", "found"),
    [
        (ListTransactionsRequest(), ["t"]),
        (ListTransactionsRequest(state_filters=["Ongoing", "Running"]), []),
        (ListTransactionsRequest(state_filters=["Empty"], producer_id_filters=[7]), ["t"]),
        (ListTransactionsRequest(producer_id_filters=[8]), []),
        (ListTransactionsRequest(duration_filter=1_000), ["t"]),
        (ListTransactionsRequest(transactional_id_pattern="[s-u]"), ["t"]),
        (ListTransactionsRequest(transactional_id_pattern="tt*u"), []),
    ],
)
def test_list_applies_all_filters(request_: ListTransactionsRequest, found: list[str]) -> None:
    world = World()
    world.init()
    responses: list[ListTransactionsResponse] = []
    world.coordinator.list_transactions(request_, responses.append, *world.time)
    assert [state.transactional_id for state in responses[0].transaction_states] == found
    assert responses[0].unknown_state_filters == (["Running"] if "Running" in request_.state_filters else [])


def test_invalid_pattern_is_rejected() -> None:
    responses: list[ListTransactionsResponse] = []
    world = World()
    world.coordinator.list_transactions(ListTransactionsRequest(transactional_id_pattern="("), responses.append, *world.time)
    assert responses[0].error_code == ErrorCode.INVALID_REGULAR_EXPRESSION
