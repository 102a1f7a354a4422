"""Share group anomalies: values that were never delivered, and values that were redelivered after being accepted."""

from __future__ import annotations

from typing import Any

from tests.jepsen_like.checker.build import Script

MS = 1_000_000


def shared(*values: int, **options: Any) -> Script:
    """Returns a history in which these values were sent to the shared key `x`, and read by a consumer outside the share group."""
    script = Script(shared=["x"], held_ms=100, **options)
    script.send(0, *enumerate(values))
    return script.poll(1, *enumerate(values))


def test_delivered_and_accepted_values_are_valid() -> None:
    script = shared(7, 8).op(2, "take", {}, {"x": [[0, 7], [1, 8]]}).op(2, "accept", {"x": [0, 1]}, {"x": [0, 1]})
    assert script.kinds() == set()


def test_undelivered_value_is_not_taken() -> None:
    assert shared(7, 8).op(2, "take", {}, {"x": [[0, 7]]}).kinds() == {"not-taken"}


def test_accepted_value_may_not_be_redelivered_after_the_lock_duration() -> None:
    script = shared(7).op(2, "take", {}, {"x": [[0, 7]]}).op(2, "accept", {"x": [0]}, {"x": [0]})
    script.op(3, "take", {}, {"x": [[0, 7]]})
    assert script.kinds() == set()  # it may have been in the buffer of process 3
    script.now_ns += 200 * MS
    assert script.op(3, "take", {}, {"x": [[0, 7]]}).kinds() == {"taken-again"}


def test_unaccepted_value_may_be_redelivered() -> None:
    script = shared(7).op(2, "take", {}, {"x": [[0, 7]]})
    script.now_ns += 200 * MS
    assert script.op(3, "take", {}, {"x": [[0, 7]]}).kinds() == set()


def test_history_without_a_share_group_has_no_share_anomalies() -> None:
    assert Script().send(0, (0, 7)).poll(1, (0, 7)).kinds() == set()
