"""A replica with the batches that release 0.6.0 sends for a hole is damaged, however it has got them."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ApiError
from raftkafka.storage.damage.markers import marker_of
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import HEADER_SIZE, ControlType, build_batch, read_header, with_header
from tests.storage.log_world import LogWorld


@pytest.fixture(params=["empty batch", "marker"])
def log(request: pytest.FixtureRequest) -> PartitionLog:
    world = LogWorld()
    world.append(b"a")
    batch = build_batch([]) if request.param == "empty batch" else marker_of(7, ControlType.COMMIT, world.log.producers)
    header = read_header(batch)._replace(base_offset=1, last_offset_delta=0, partition_leader_epoch=0, base_sequence=-2)
    world.log.append_as_follower(with_header(batch[HEADER_SIZE:], header))
    world.append(b"b")
    return world.log


def test_follower_that_appends_a_placeholder_is_damaged(log: PartitionLog) -> None:
    assert log.damage.may_be_damaged


def test_leader_finds_a_stored_placeholder_before_a_follower_gets_it(log: PartitionLog) -> None:
    """Otherwise the follower would wait for a repair from a leader that counts as intact."""
    log.damage.needs_examination = False  # An earlier process has stored it without noticing.
    with pytest.raises(ApiError):
        log.read(0, max_bytes=10_000, verify_all=True)
    assert log.damage.may_be_damaged
