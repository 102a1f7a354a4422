"""On its fast paths, a node runs only some of its components. A component that is skipped by mistake only waits for the next heartbeat,
which no invariant detects, so these tests look for such delays directly.
"""

from __future__ import annotations

import attrs
import pytest

from raftkafka.broker.coordinators.share_groups import ShareGroups
from raftkafka.broker.node import BrokerNode
from raftkafka.simulation.profiles import load_profile
from raftkafka.simulation.run import run_seed
from tests.sweeps import with_sweep

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("profile", ["transactions", "groups+mixed", "disks+mixed", "log-dirs+mixed", "swarm+mixed"])
@pytest.mark.parametrize("seed", with_sweep([8, 25], sample=[8]))
@pytest.mark.long
def test_fast_paths_leave_no_pending_work(monkeypatch: pytest.MonkeyPatch, profile: str, seed: int) -> None:
    process_pending = BrokerNode.process_pending

    def process_twice(node, now_ms):
        effects = process_pending(node, now_ms)
        if node.components.logs.failure is None and not node.stopped:
            deadline_ms = node.next_deadline_ms()
            node.mark_dirty()
            assert process_pending(node, now_ms) == []
            # A future log that has caught up need not wake for each append.
            if node.components.logs.moves.next_deadline_ms() >= deadline_ms:
                assert max(now_ms, node.next_deadline_ms()) >= deadline_ms
        return effects

    monkeypatch.setattr(BrokerNode, "process_pending", process_twice)
    assert run_seed(seed, profile=attrs.evolve(load_profile(profile), duration_ms=5_000)).violations == ()


def test_share_coordinator_responses_carry_their_arrival_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """Timeouts and the broker's session are checked against that time."""
    send, process_pending, times, ages = ShareGroups.send_state_requests, BrokerNode.process_pending, [], []

    def timed_send(share, api, group_id, requests, on_result):
        def record_age(results, instant):
            ages.append(times[-1] - instant.now_ms)
            on_result(results, instant)

        send(share, api, group_id, requests, record_age)

    monkeypatch.setattr(ShareGroups, "send_state_requests", timed_send)
    monkeypatch.setattr(BrokerNode, "process_pending", lambda node, now_ms: times.append(now_ms) or process_pending(node, now_ms))
    run_seed(6, profile=load_profile("groups+mixed"))
    assert set(ages) == {0}
