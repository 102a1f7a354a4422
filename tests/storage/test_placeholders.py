"""A replica with the batches that release 0.6.0 sends for a hole is damaged, however it has got them."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ApiError
from raftkafka.config.topic import LogConfig
from raftkafka.storage.damage.markers import marker_of
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import HEADER_SIZE, ControlType, build_batch, read_header, with_header
from tests.storage.log_world import LogWorld


def log_with(placeholder: str, *, policy: str = "delete") -> PartitionLog:
    world = LogWorld(LogConfig(cleanup_policy=(policy,)))
    world.append(b"a")
    batch = build_batch([]) if placeholder == "empty batch" else marker_of(7, ControlType.COMMIT, world.log.producers)
    header = read_header(batch)._replace(base_offset=1, last_offset_delta=0, partition_leader_epoch=0, base_sequence=-2)
    world.log.append_as_follower(with_header(batch[HEADER_SIZE:], header))
    world.append(b"b")
    return world.log


@pytest.mark.parametrize(("placeholder", "policy"), [("empty batch", "delete"), ("empty batch", "compact"), ("marker", "delete")])
def test_follower_that_appends_a_placeholder_is_damaged(placeholder: str, policy: str) -> None:
    assert log_with(placeholder, policy=policy).damage.may_be_damaged


def test_marker_that_the_cleaner_may_have_left_is_no_damage() -> None:
    log = log_with("marker", policy="compact")
    log.read(0, max_bytes=10_000, verify_all=True)
    assert not log.damage.may_be_damaged


def test_leader_finds_a_stored_placeholder_before_a_follower_gets_it() -> None:
    """Otherwise the follower would wait for a repair from a leader that counts as intact."""
    log = log_with("empty batch")
    log.damage.needs_examination = False  # An earlier process has stored it without noticing.
    with pytest.raises(ApiError):
        log.read(0, max_bytes=10_000, verify_all=True)
    assert log.damage.may_be_damaged
