"""A damaged follower notices each of its records that the leader does not show."""

from __future__ import annotations

import pytest

from raftkafka.protocol.fetch_codec import FetchPartitionResult
from raftkafka.replication.refetch import Refetch
from raftkafka.storage.damage.markers import covering_batches, marker_of
from raftkafka.storage.record_batch import ControlType, build_end_transaction_marker, patch_offset_and_epoch
from tests.storage.log_world import SMALL, LogWorld


@pytest.mark.parametrize("is_compacted", [False, True], ids=["dense", "compacted"])
def test_marker_of_the_leader_does_not_replace_a_record(is_compacted: bool) -> None:
    """A leader gives the markers that its holes have lost an offset there, at which a follower may have a record."""
    world = LogWorld(SMALL)
    world.append(b"last copy")
    if is_compacted:
        world.log.note_gaps()
    marker = bytearray(
        build_end_transaction_marker(producer_id=7, producer_epoch=0, control_type=ControlType.COMMIT, coordinator_epoch=0, timestamp=1_000)
    )
    patch_offset_and_epoch(marker, 0, base_offset=0, leader_epoch=0)
    result = FetchPartitionResult(None, None, 0)
    result.records = [bytes(marker)]
    refetch = Refetch(start_offset=0, next_offset=0)
    refetch.advance(world.log, result)
    assert refetch.lacked_by_leader == [range(1)]


@pytest.mark.parametrize(("shown_producer_id", "lacked"), [(7, []), (8, [range(1)]), (None, [range(1)])])
def test_only_a_marker_of_the_same_producer_replaces_a_marker(shown_producer_id: int | None, lacked: list[range]) -> None:
    """Without the follower's commit marker, the producer's next abort would also abort the committed records."""
    world = LogWorld(SMALL)
    world.end_transaction(ControlType.COMMIT, producer_id=7)
    markers = {} if shown_producer_id is None else {0: marker_of(shown_producer_id, ControlType.COMMIT, world.log.producers)}
    result = FetchPartitionResult(None, None, 0)
    result.records = [covering_batches(markers, world.log.epochs, start_offset=0, end_offset=1)]
    refetch = Refetch(start_offset=0, next_offset=0)
    refetch.advance(world.log, result)
    assert refetch.lacked_by_leader == lacked
