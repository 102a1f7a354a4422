"""A leader whose session has expired redirects producers, unless a retry could duplicate their records."""

from __future__ import annotations

from raftkafka.base.errors import ErrorCode
from raftkafka.simulation.components.replication.world import KEY, SETTLE_MS, World, batch


def isolated_leader_world() -> World:
    """Returns a cluster in which broker 1 leads and is partitioned from its followers."""
    world = World()
    world.create_topic()
    world.produce(1, "a")
    world.advance(SETTLE_MS)
    world.partition_network((1, 2), (1, 3))
    return world


def lose_session(world: World, *, is_lost: bool = True) -> None:
    manager = world[1].manager
    manager.session_expired = lambda now_ms: is_lost
    manager.tick(world.now_ms, world.now_ms)
    world.process_pending(world[1])


def test_produce_is_rejected_before_the_append() -> None:
    """The error has no leader hint, because this broker's metadata names only itself."""
    world = isolated_leader_world()
    lose_session(world)
    for acks in (-1, 1):
        rejected = world.produce(1, "b", acks=acks).produced
        assert (rejected.error_code, rejected.current_leader) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, None)
    assert world[1].values() == ["a"]
    assert world[1].manager.may_be_replaced(KEY)


def test_waiting_idempotent_batch_times_out_and_is_not_duplicated() -> None:
    world = isolated_leader_world()
    records = batch("b", producer_id=7, producer_epoch=0, base_sequence=0)
    waiting = world.produce(1, records=bytearray(records))
    lose_session(world)
    assert waiting.produced.error_code == ErrorCode.REQUEST_TIMED_OUT
    lose_session(world, is_lost=False)
    again = world.produce(1, records=bytearray(records))
    world.heal()
    world.advance(SETTLE_MS)
    assert (again.produced.error_code, again.produced.base_offset) == (0, 1)
    assert world[1].values() == ["a", "b"]


def test_waiting_non_idempotent_batch_keeps_waiting() -> None:
    world = World()
    world.create_topic()
    world.advance(SETTLE_MS)
    world.blocked |= {(2, 1), (3, 1)}
    waiting = world.produce(1, "a")
    world.run()
    lose_session(world)
    assert waiting.times == 0
    world.elect(2)
    world.heal()
    world.advance(SETTLE_MS)
    assert waiting.produced.error_code == 0
    assert world[2].values() == ["a"]


def test_leader_accepts_records_as_soon_as_its_session_is_valid_again() -> None:
    world = isolated_leader_world()
    lose_session(world)
    world.heal()
    world[1].manager.session_expired = lambda now_ms: False
    response = world.produce(1, "b")
    world.run()
    assert response.produced.error_code == 0


def test_only_isr_member_keeps_serving() -> None:
    world = World(nodes=1)
    world.create_topic(1)
    lose_session(world)
    assert world.produce(1, "b").produced.error_code == 0
    assert not world[1].manager.may_be_replaced(KEY)


def test_consumer_reads_committed_records_and_is_then_redirected() -> None:
    world = isolated_leader_world()
    waiting = world.consume(1, 1, max_wait_ms=100)
    lose_session(world)
    assert world.consume(1, 0).result.records_size > 0
    rejected = world.consume(1, 1).result
    assert (rejected.error_code, rejected.current_leader) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, None)
    world.advance(150)
    assert waiting.result.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
