"""The faults of the Raft view: a dropped message and a forced election timeout."""

from __future__ import annotations

from functools import cache
from typing import Any

import attrs
import pytest

from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import load_profile
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.trace_recorder import RunRecorder
from raftkafka.simulation.world import World

pytestmark = pytest.mark.slow


@cache
def recorded(plan: str) -> tuple[dict[str, Any], int]:
    """Returns the trace of a run that passes, and the time at which its plan starts."""
    watched: list[tuple[World, RunRecorder]] = []

    def watch(world: World) -> RunRecorder:
        watched.append((world, RunRecorder(world)))
        return watched[0][1]

    result = run_seed(2, profile=attrs.evolve(load_profile("lesson"), duration_ms=700), plan=FaultPlan.parse(plan), watch=watch)
    assert not result.violations
    return watched[0][1].content(result), watched[0][0].start_us


def raft_messages(trace: dict[str, Any]) -> list[list[int]]:
    return [row for row in trace["messages"] if trace["kinds"][row[4]] == "raft"]


@pytest.mark.parametrize("is_response", [False, True])
def test_drop_message_loses_exactly_the_selected_message(is_response: bool) -> None:
    before, start_us = recorded("")
    chosen = next(row for row in raft_messages(before) if row[0] > start_us + 300_000 and bool(row[5] & 1) == is_response)
    at_ms, rest_us = divmod(chosen[0] - start_us, 1000)
    after, _ = recorded(f"{at_ms} ms +0 drop-message {before['lanes'][chosen[2]]} {before['lanes'][chosen[3]]} {rest_us}")
    lost = [row for row in raft_messages(after) if row[1] < 0 and row[0] < after["end_us"] - 10_000]
    assert [(row[0], row[2], row[3]) for row in lost] == [(chosen[0], chosen[2], chosen[3])]


def test_election_timeout_makes_each_follower_start_a_pre_vote_and_spares_the_leader() -> None:
    trace, start_us = recorded("\n".join(f"{100 * number} ms +0 election-timeout n{number}" for number in (1, 2, 3)))
    events = [(row[0], trace["lanes"][row[1]], trace["texts"][row[4]]) for row in trace["events"]]
    (leader,) = [who for _, who, text in events if text.startswith("LEADS the quorum")]
    started = [(who, round((at - start_us) / 10_000)) for at, who, text in events if at > start_us and text.startswith("starts a pre-vote")]
    assert started == [(f"n{number}", 10 * number) for number in (1, 2, 3) if f"n{number}" != leader]
