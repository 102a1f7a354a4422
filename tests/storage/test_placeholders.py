"""A replica with the batches that release 0.6.0 sends for a hole is damaged, however it has got them."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ApiError
from raftkafka.storage.record_batch import build_batch, read_header, with_header
from tests.storage.log_world import LogWorld


def with_placeholder() -> LogWorld:
    world = LogWorld()
    world.append(b"a")
    header = read_header(build_batch([], base_offset=1, leader_epoch=0, base_sequence=-2))
    world.log.append_as_follower(with_header(b"", header._replace(last_offset_delta=0)))
    world.append(b"b")
    return world


def test_follower_that_appends_a_placeholder_is_damaged() -> None:
    assert with_placeholder().log.damage.may_be_damaged


def test_leader_finds_a_stored_placeholder_before_a_follower_gets_it() -> None:
    """Otherwise the follower would wait for a repair from a leader that counts as intact."""
    log = with_placeholder().log
    log.damage.needs_examination = False  # An earlier process has stored it without noticing.
    with pytest.raises(ApiError):
        log.read(0, max_bytes=10_000, verify_all=True)
    assert log.damage.may_be_damaged
