"""A console stops by itself when the files of its cluster are deleted."""

from types import SimpleNamespace

import pytest
import trio

from raftkafka.console.server import _stop_when_cluster_is_deleted


@pytest.mark.parametrize(("missing_from_s", "missing_until_s", "stops"), [(10, 60, True), (11, 13, False), (60, 60, False)])
async def test_the_console_stops_only_if_its_cluster_stays_deleted(autojump_clock, missing_from_s, missing_until_s, stops):
    target = SimpleNamespace(name="dev", layout=lambda: None if missing_from_s <= trio.current_time() < missing_until_s else object())
    ended = trio.Event()
    with trio.move_on_at(missing_from_s + 7):
        await _stop_when_cluster_is_deleted(target, ended)
    assert ended.is_set() == stops
