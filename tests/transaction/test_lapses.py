"""A lapsed broker session pauses the transaction coordinator: timeouts, markers and parked requests continue afterwards."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.transaction.values import TransactionStatus
from tests.transaction.world import ORDERS, World


def lapse(world: World, duration_ms: int, *, expired: bool = False) -> None:
    world.session.lapse(expired=expired)
    world.coordinator.tick(*world.time)
    world.advance(duration_ms)
    world.session.renew()
    world.advance(0)
    world.coordinator.tick(*world.time)
    while world.scheduler:
        world.scheduler.run(world.now_ms)


@pytest.mark.parametrize("expired", [False, True])
@pytest.mark.parametrize(("serving_ms", "lapsed_ms"), [(5_000, 1_000), (20, 180)])
def test_transaction_times_out_despite_repeated_lapses(serving_ms: int, lapsed_ms: int, expired: bool) -> None:
    world = World()
    world.add(world.init(timeout_ms=5_000), ORDERS)
    while world.now_ms < 12_000:
        world.advance(serving_ms)
        lapse(world, lapsed_ms, expired=expired)
    assert world.transaction.status is TransactionStatus.PREPARE_ABORT


@pytest.mark.parametrize(("expired", "code"), [(False, ErrorCode.NONE), (True, ErrorCode.NOT_COORDINATOR)])
def test_request_parked_behind_the_previous_transaction_gets_one_response(expired: bool, code: ErrorCode) -> None:
    world = World()
    producer = world.init()
    world.add(producer, ORDERS)
    ((_, producer),) = world.end(producer)
    parked = world.add(producer, ORDERS)
    lapse(world, 700, expired=expired)
    world.write_markers()
    world.advance(5_000)
    assert parked == [code]


def test_markers_written_during_a_lapse_complete_the_transaction_afterwards() -> None:
    world = World()
    producer = world.init()
    world.add(producer, ORDERS)
    world.end(producer)
    world.session.lapse()
    world.write_markers()
    assert world.transaction.status is TransactionStatus.PREPARE_COMMIT
    lapse(world, 100)
    assert world.process_pending() == []
    assert world.transaction.status is TransactionStatus.COMPLETE_COMMIT


def test_markers_use_the_new_epoch_when_leadership_moved_away_and_back() -> None:
    """The coordinator of epoch 2 has written a marker to the partition, which rejects epoch 1 from then on."""
    world = World()
    producer = world.init()
    world.add(producer, ORDERS)
    world.end(producer)
    world.write_markers(ErrorCode.TRANSACTION_COORDINATOR_FENCED)
    world.coordinator.elected(0, 3, *world.time)
    world.advance(100)
    assert [marker.coordinator_epoch for batch in world.process_pending() for marker in batch.request().markers] == [3]
