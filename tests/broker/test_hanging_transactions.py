"""A partition leader aborts a late transaction only on proof that no coordinator owns it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.coordinator.timers import Instant
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.find_transaction_owners import FindTransactionOwnersRequest, FindTransactionOwnersResponse
from raftkafka.replication.markers import MarkerService
from raftkafka.replication.partition import Partition
from raftkafka.storage.record_batch import ControlType, Record, build_batch
from raftkafka.transaction.coordinator import TransactionCoordinator
from tests.broker.one_node import START_MS, OneNode
from tests.broker.test_transactions import Client

Done = Callable[[FindTransactionOwnersResponse | None], None]

LATE_MS = 2_000
"""After this time a transaction has been checked several times."""


def orders(node: OneNode) -> Partition:
    (partition,) = [each for each in node.node.components.replicas.hosted.values() if each.topic == "orders"]
    return partition


def append_unverified(node: OneNode, *, sequence: int = 0) -> None:
    batch = build_batch([Record(0, START_MS, None, b"v")], producer_id=999, producer_epoch=3, base_sequence=sequence, is_transactional=True)
    node.node.components.replicas.append_local(orders(node).key, batch, wall_ms=START_MS, now_ms=node.now_ms)


def node_with_hanging_transaction(*, has_coordinator: bool = True) -> OneNode:
    node = OneNode(transaction_max_timeout_ms="400", transaction_state_log_num_partitions="2")
    node.create_topic("orders")
    if has_coordinator:
        node.request(FindCoordinatorRequest(key_type=1, coordinator_keys=["t"]), FindCoordinatorResponse, version=4)
    append_unverified(node)
    return node


def is_open(node: OneNode) -> bool:
    return bool(orders(node).log.producers.open_transactions())


def events(node: OneNode) -> list[str]:
    return [each.kind for each in node.observed if each.kind in ("late-transaction", "hanging-transaction-aborted")]


@pytest.fixture
def requests(monkeypatch: pytest.MonkeyPatch) -> list[Done]:
    """Holds the coordinator's responses. The test sends each one by calling a callback in this list."""
    held: list[Done] = []

    def hold(_: TransactionCoordinator, request: FindTransactionOwnersRequest, done: Done, instant: Instant) -> None:
        held.append(done)

    monkeypatch.setattr(TransactionCoordinator, "find_owners", hold)
    return held


def test_transaction_that_no_coordinator_owns_is_aborted() -> None:
    node = node_with_hanging_transaction()
    node.run(LATE_MS)
    assert not is_open(node)
    assert events(node) == ["hanging-transaction-aborted"]


@pytest.mark.slow
@pytest.mark.parametrize("has_own_epoch", [True, False])
def test_committed_transaction_whose_marker_is_delayed_is_not_aborted(has_own_epoch: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    client = Client(has_own_epoch=has_own_epoch, transaction_max_timeout_ms="60000", transaction_state_log_num_partitions="1")
    append = MarkerService.append

    def reject_commits(service: MarkerService, *arguments: Any, **marker: Any) -> Any:
        if marker["control_type"] is ControlType.COMMIT:
            raise ApiError(ErrorCode.NOT_ENOUGH_REPLICAS)
        return append(service, *arguments, **marker)

    monkeypatch.setattr(MarkerService, "append", reject_commits)
    assert (client.add(), client.send(), client.end()) == (0, 0, 0)
    client.cluster.run(130_000)
    assert client.stable == (0, 1)
    monkeypatch.undo()
    client.cluster.run(1_000)
    assert client.stable == (2, 2)
    assert events(client.cluster) == ["late-transaction"]


@pytest.mark.slow
def test_transaction_is_aborted_if_its_producer_has_moved_on_to_other_partitions() -> None:
    client = Client(
        has_own_epoch=False,
        transaction_max_timeout_ms="60000",
        transaction_partition_verification_enable="false",
        transaction_state_log_num_partitions="1",
    )
    client.cluster.create_topic("clicks")
    assert client.send() == 0
    client.cluster.run(70_000)
    assert client.add("clicks") == 0
    client.cluster.run(45_000)
    assert client.stable == (2, 2)
    assert client.end() == 0


def test_transaction_is_reported_and_left_open_while_there_is_no_coordinator() -> None:
    node = node_with_hanging_transaction(has_coordinator=False)
    node.run(LATE_MS)
    assert is_open(node)
    assert events(node) == ["late-transaction"]


@pytest.mark.parametrize(
    "code",
    [None, ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.CLUSTER_AUTHORIZATION_FAILED],
    ids=lambda code: "no response" if code is None else code.name,
)
def test_error_or_missing_response_is_no_proof(code: ErrorCode | None, requests: list[Done]) -> None:
    """The case without a response stands for a broker of an older release, which closes the connection."""
    node = node_with_hanging_transaction()
    for _ in range(3):
        node.run(LATE_MS // 2)
        requests.pop()(None if code is None else FindTransactionOwnersResponse(error_code=code))
    node.run(LATE_MS // 2)
    assert is_open(node)
    assert events(node) == ["late-transaction"]
    requests.pop()(FindTransactionOwnersResponse())
    node.run(1)
    assert not is_open(node)


def test_proof_is_discarded_if_the_producer_has_appended_since_the_request(requests: list[Done]) -> None:
    node = node_with_hanging_transaction()
    node.run(LATE_MS)
    (respond,) = requests
    append_unverified(node, sequence=1)
    respond(FindTransactionOwnersResponse())
    node.run(LATE_MS)
    assert is_open(node)
