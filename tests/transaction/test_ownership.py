"""FindTransactionOwners at the coordinator: a response without an error must list every partition that still gets a marker."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ApiError, DiskError, ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.coordinator.records import CoordinatorRecord, encode_batches
from raftkafka.coordinator.timers import Instant
from raftkafka.protocol.messages.find_transaction_owners import FindTransactionOwnersRequest, FindTransactionOwnersResponse
from raftkafka.transaction.records import transaction_record
from raftkafka.transaction.values import LAST_CLIENT_EPOCH, Producer, Transaction
from tests.coordinator.fake_log import FakeLog
from tests.transaction.world import CLICKS, ORDERS, World


def find(world: World, producer: Producer, state_partitions: tuple[int, ...] = (0,)) -> list[FindTransactionOwnersResponse]:
    """Sends the request, and returns a list that receives the response."""
    responses: list[FindTransactionOwnersResponse] = []
    request = FindTransactionOwnersRequest(state_partitions=list(state_partitions), producer_ids=[producer.producer_id])
    world.coordinator.find_owners(request, responses.append, Instant(*world.time))
    return responses


def owned(responses: list[FindTransactionOwnersResponse]) -> list[TopicPartition]:
    (response,) = responses
    assert response.error_code == ErrorCode.NONE
    return [TopicPartition(each.topic, each.partition) for each in response.owned]


def errors(responses: list[FindTransactionOwnersResponse]) -> list[int]:
    return [response.error_code for response in responses]


def log_with(*records: CoordinatorRecord) -> FakeLog:
    log = FakeLog()
    for batch, _ in encode_batches(records, wall_ms=0):
        log.append(0, batch, 0)
    return log


@pytest.mark.parametrize("client_version", [0, 2])
@pytest.mark.parametrize("commits", [True, False])
def test_transaction_owns_its_partitions_until_all_markers_are_written(client_version: int, commits: bool) -> None:
    world = World()
    producer = world.init()
    assert owned(find(world, producer)) == []
    world.add(producer, ORDERS, CLICKS, client_version=client_version)
    assert owned(find(world, producer)) == [ORDERS, CLICKS]
    assert owned(find(world, Producer(producer.producer_id + 1, 0))) == []
    world.end(producer, commits=commits, client_version=client_version)
    assert owned(find(world, producer)) == [ORDERS, CLICKS]
    world.fail_over()
    assert owned(find(world, producer)) == [ORDERS, CLICKS]
    world.write_markers()
    assert owned(find(world, producer)) == []


def test_commit_that_uses_up_the_epochs_still_owns_the_partitions_of_the_old_producer_id() -> None:
    last = Transaction(producer_id=3, producer_epoch=LAST_CLIENT_EPOCH, timeout_ms=60_000, update_ms=0)
    world = World(log_with(transaction_record("t", last, cluster_version=2)))
    world.add(last.producer, ORDERS)
    ((_, successor),) = world.end(last.producer)
    assert successor.producer_id != last.producer_id
    assert owned(find(world, last.producer)) == [ORDERS]


def test_response_waits_until_the_state_is_committed() -> None:
    world = World()
    producer = world.init()
    world.add(producer, ORDERS)
    world.log.commits_at_once = False
    world.end(producer)
    responses = find(world, producer)
    assert not responses
    world.commit()
    assert owned(responses) == [ORDERS]


def test_deposed_coordinator_that_does_not_know_it_gives_no_proof() -> None:
    """Its state is fully committed and its session is valid, but its followers no longer fetch from it."""
    world = World()
    producer = world.init()
    world.log.commits_at_once = False
    responses = find(world, producer)
    world.advance(10_000)
    assert errors(responses) == [ErrorCode.COORDINATOR_NOT_AVAILABLE]


def test_coordinator_that_resigns_before_the_barrier_is_committed_gives_no_proof() -> None:
    world = World()
    producer = world.init()
    world.log.commits_at_once = False
    responses = find(world, producer)
    world.fail_over()
    assert errors(responses) == [ErrorCode.NOT_COORDINATOR]


def test_one_partition_that_is_led_elsewhere_fails_the_whole_request() -> None:
    world = World()
    assert errors(find(world, world.init(), (0, 1))) == [ErrorCode.NOT_COORDINATOR]


def test_request_without_partitions_is_rejected() -> None:
    assert errors(find(World(), Producer(7, 0), ())) == [ErrorCode.INVALID_REQUEST]


def test_coordinator_that_is_loading_gives_no_proof() -> None:
    world = World()
    producer = world.init()
    world.coordinator.resigned(0, *world.time)
    world.coordinator.elected(0, 2, *world.time)
    assert errors(find(world, producer)) == [ErrorCode.COORDINATOR_LOAD_IN_PROGRESS]


def test_coordinator_that_failed_to_load_gives_no_proof() -> None:
    world = World()
    producer = world.init()
    world.log.read_error = DiskError("a segment", "input/output error")
    world.fail_over()
    assert errors(find(world, producer)) == [ErrorCode.NOT_COORDINATOR]


def test_coordinator_below_min_isr_gives_no_proof() -> None:
    world = World()
    producer = world.init()
    world.log.refusal = ApiError(ErrorCode.NOT_ENOUGH_REPLICAS)
    assert errors(find(world, producer)) == [ErrorCode.COORDINATOR_NOT_AVAILABLE]


def test_coordinator_with_a_record_that_it_cannot_decode_gives_no_proof() -> None:
    key = transaction_record("t", None, cluster_version=2).key
    world = World(log_with(CoordinatorRecord(key, b"\x00")))
    assert errors(find(world, Producer(7, 0))) == [ErrorCode.CORRUPT_MESSAGE]


def test_barrier_leaves_no_transactional_id_behind() -> None:
    world = World()
    find(world, world.init())
    world.fail_over()
    shard = world.coordinator.active_shard(0, world.epoch)
    assert shard is not None
    assert (list(shard.state.transactions), shard.state.unreadable_count) == (["t"], 0)
