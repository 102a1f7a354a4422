"""Named fault plans for the usual cases. `plans.scenario_plan` returns their steps."""

from __future__ import annotations

from collections.abc import Mapping

import attrs

from raftkafka.faults.kinds import Runtime, kinds_of
from raftkafka.faults.parser import parse_fault


@attrs.frozen
class Scenario:
    """A description, and a plan in the format of `plans`."""

    summary: str
    plan: str


SCENARIOS: Mapping[str, Scenario] = {
    "rolling-restart": Scenario("an upgrade: every node restarts gracefully, one at a time", "1000 ms +6000 rolling-restart all"),
    "leader-crash": Scenario(
        "a partition leader crashes before its followers have its last records, and returns", "1000 ms +4000 kill-with-lag leader"
    ),
    "leader-isolation": Scenario(
        "a partition leader is isolated from the other nodes, but not from clients", "1000 ms +5000 isolate leader"
    ),
    "leader-flapping": Scenario("the leaders of all partitions change three times a second", "1000 ms +5000 flap-leader all"),
    "leaderless-partitions": Scenario(
        "a partition, and then a whole topic, has no leader while the brokers respond",
        """
        1000 ms +5000 offline-partition leader
        8000 ms +5000 offline-topic leader
        """,
    ),
    "metadata-lag": Scenario(
        "a broker responds with outdated leaders, and then as if the topics did not exist",
        """
        1000 ms +4000 stale-metadata follower
        7000 ms +3000 incomplete-metadata any
        """,
    ),
    "new-address": Scenario("a leader returns with the same id on another port, and later on its own", "1000 ms +10000 change-port leader"),
    "follower-loss": Scenario(
        "a follower restarts, and then a follower loses its replica to a reassignment",
        """
        1000 ms +3000 stop follower
        6000 ms +3000 reassign-follower follower
        """,
    ),
    "log-truncation": Scenario(
        "an unclean election loses records, and the log grows again before consumers return", "1000 ms +20000 truncate-and-regrow leader"
    ),
    "controller-crash": Scenario("the active controller crashes, and returns", "1000 ms +4000 kill controller"),
    "coordinator-crash": Scenario(
        "a group coordinator crashes, and then a transaction coordinator if there is one",
        """
        1000 ms +3000 kill group-coordinator
        6000 ms +3000 kill transaction-coordinator
        """,
    ),
    "zone-outage": Scenario("all nodes of one zone crash together, and return", "1000 ms +8000 kill zone"),
    "cluster-crash": Scenario("all nodes crash at once, and return", "1000 ms +2000 kill-all all"),
    "disk-failure": Scenario(
        "a leader's disk gets slow, then full, and then a leader loses its logs",
        """
        1000 ms +3000 slow-disk leader
        5000 ms +2000 disk-full leader
        9000 ms +1000 wipe leader
        """,
    ),
    "flaky-client-network": Scenario(
        "clients see delays, lost responses, connection resets and an unreachable leader",
        """
        1000 ms +2000 delay-clients all
        4000 ms +2000 drop-response all times=5
        7000 ms +500 drop-client-connections all
        8000 ms +3000 isolate-clients leader
        """,
    ),
}


def catalogue() -> dict[str, list[dict[str, str]]]:
    """Returns the kinds of fault and the scenarios, for the console and the HTTP API."""
    return {
        "kinds": [
            {"name": name, "summary": kind.summary, "example": str(parse_fault(name))} for name, kind in kinds_of(Runtime.REAL).items()
        ],
        "scenarios": [{"name": name, "summary": scenario.summary} for name, scenario in SCENARIOS.items()],
    }
