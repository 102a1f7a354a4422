"""The names of release 0.2.0 keep working, with their keyword arguments."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from raftkafka.testing import AsyncCluster, Cluster, InjectedFault, Purpose
from raftkafka.testing.client_settings import ClientSettings


class FakeSupervisor:
    """Records the calls that a `Cluster` makes."""

    def __init__(self) -> None:
        self.calls: list[tuple[str, dict[str, object]]] = []

    def call(self, method: str, /, **arguments: object) -> dict[str, object]:
        self.calls.append((method, arguments))
        return {
            "number": 1,
            "kind": "",
            "needs_restore": False,
            "text": "",
            "nodes": [],
            "counter_file": "unused",
            "skip": 0,
            "times": None,
        }


Use = Callable[[Any], Any]
RULE = {"client": "billing", "times": 2, "skip": 1}
OLD_AND_NEW: dict[str, tuple[Use, Use]] = {
    "wait_until_well": (lambda c: c.wait_until_well(timeout_s=2), lambda c: c.wait_until_healthy(timeout_s=2)),
    "cut": (lambda c: c.cut(1, to=[2], one_way=True), lambda c: c.isolate(1, peers=[2], one_way=True)),
    "lead": (lambda c: c.lead(2, "orders", partition=1), lambda c: c.elect_leader(2, "orders", partition=1)),
    "refuse": (lambda c: c.refuse("Fetch", "E", carried_out=True, **RULE), lambda c: c.inject_error("Fetch", "E", execute=True, **RULE)),
    "refuse defaults": (lambda c: c.refuse("Fetch", "E"), lambda c: c.inject_error("Fetch", "E")),
    "answer_late": (lambda c: c.answer_late("Fetch", ms=5, **RULE), lambda c: c.delay_responses("Fetch", ms=5, **RULE)),
    "lose_answer": (lambda c: c.lose_answer("Fetch", carried_out=False, **RULE), lambda c: c.drop_response("Fetch", execute=False, **RULE)),
    "lose_answer defaults": (lambda c: c.lose_answer("Fetch"), lambda c: c.drop_response("Fetch")),
    "write_film": (lambda c: c.write_film(Path("a.html"), title="t"), lambda c: c.write_trace(Path("a.html"), title="t")),
}


def fake_cluster() -> tuple[Cluster, FakeSupervisor]:
    cluster, supervisor = Cluster(), FakeSupervisor()
    cluster._supervisor = supervisor
    cluster._log_paths = {1: Path("unused")}
    cluster._clients = {"": ClientSettings(bootstrap_servers="unused", properties_file="unused")}
    return cluster, supervisor


@pytest.mark.parametrize("name", OLD_AND_NEW)
async def test_old_method_makes_the_same_call_as_the_new_one(name: str) -> None:
    cluster, supervisor = fake_cluster()
    for use in OLD_AND_NEW[name]:
        use(cluster)
        await use(AsyncCluster(cluster))
    assert supervisor.calls == [supervisor.calls[0]] * 4


def test_purpose_and_withdraw_are_aliases() -> None:
    cluster, supervisor = fake_cluster()
    fault = cluster.inject_error("Fetch", "E")
    fault.withdraw()
    fault.remove()
    assert Purpose is InjectedFault and isinstance(fault, Purpose)
    assert supervisor.calls[1] == supervisor.calls[2]
