"""Timers, compared with a simple model that checks every timer on each run."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from raftkafka.base.never import NEVER_MS
from raftkafka.coordinator.timers import Instant, Timers


def test_action_runs_once_at_its_deadline() -> None:
    ran: list[int] = []
    timers = Timers()
    timers.schedule("a", 10, lambda instant: ran.append(instant.now_ms))
    timers.run_due(Instant(9, 0))
    assert ran == []
    assert timers.next_deadline_ms() == 10
    timers.run_due(Instant(12, 0))
    timers.run_due(Instant(20, 0))
    assert ran == [12]
    assert timers.next_deadline_ms() == NEVER_MS


def test_action_may_schedule_itself_again() -> None:
    ran: list[int] = []
    timers = Timers()

    def again(instant: Instant) -> None:
        ran.append(instant.now_ms)
        timers.schedule("a", instant.now_ms + 5, again)

    timers.schedule("a", 5, again)
    for now_ms in range(21):
        timers.run_due(Instant(now_ms, 0))
    assert ran == [5, 10, 15, 20]


def test_owner_is_notified_of_earlier_deadlines() -> None:
    moved: list[int] = []
    timers = Timers(moved.append)
    timers.schedule("a", 10, lambda instant: None)
    timers.schedule("a", 30, lambda instant: None)
    timers.schedule("a", 5, lambda instant: None)
    assert moved == [10, 5]


Step = tuple[str, str, int]


@given(
    st.lists(st.tuples(st.sampled_from(["schedule", "schedule", "cancel", "run"]), st.sampled_from("abc"), st.integers(0, 30)), max_size=40)
)
def test_timers_match_the_model(steps: list[Step]) -> None:
    timers, model = Timers(), dict[str, int]()
    ran: list[str] = []
    now_ms = 0
    for what, key, value in steps:
        match what:
            case "schedule":
                model[key] = now_ms + value
                timers.schedule(key, now_ms + value, lambda instant, key=key: ran.append(key))  # type: ignore[misc]
            case "cancel":
                model.pop(key, None)
                timers.cancel(key)
            case _:
                now_ms += value
                due = {key for key, deadline_ms in model.items() if deadline_ms <= now_ms}
                ran.clear()
                timers.run_due(Instant(now_ms, 0))
                assert len(ran) == len(due)
                assert set(ran) == due
                model = {key: deadline_ms for key, deadline_ms in model.items() if key not in due}
        assert timers.next_deadline_ms() <= min(model.values(), default=NEVER_MS)
        assert len(timers) == len(model)


def test_cancelled_timers_do_not_pile_up_until_their_deadlines() -> None:
    """A client chooses its rebalance timeout, which may be weeks."""
    timers, ran = Timers(), []
    timers.schedule("postponed", 10, lambda _: ran.append("too early"))
    timers.schedule("postponed", 30, lambda _: ran.append("postponed"))
    timers.schedule("kept", 20, lambda _: ran.append("kept"))
    for member in range(10_000):
        timers.schedule(member, 2**31, lambda _: ran.append("cancelled"))
        timers.cancel(member)
    assert len(timers._heap) < 1_000
    timers.run_due(Instant(25, 0))
    timers.run_due(Instant(2**31, 0))
    assert ran == ["kept", "postponed"]
