"""The rows that measure an operation on a cluster: topic creation, rebalances, leader changes and failover.

Timers and the number of round trips decide most of these, so they have no warm-up of their own.
"""

from __future__ import annotations

import signal

from raftkafka.cluster.balance_demo.run import LIMIT
from raftkafka.cluster.bench import balance, groups, measures, rebalance_storms
from raftkafka.cluster.bench.plan import Plan
from raftkafka.cluster.bench.table import Table
from raftkafka.cluster.nodes import Nodes

EQUAL_TIMEOUTS = {
    "broker.session.timeout.ms": 2000,
    "broker.heartbeat.interval.ms": 250,
    "controller.quorum.fetch.timeout.ms": 1000,
    "controller.quorum.election.timeout.ms": 500,
}
"""Short timeouts with which both systems are stable on two cores."""


def topics(table: Table, plan: Plan, cluster: Nodes) -> None:
    row = f"CreateTopics, {plan.partitions:,} partitions, until each has a record"
    table.add(row, "s", cluster.name, measures.create_many_partitions_s(cluster, partitions=plan.partitions))


def rebalances(table: Table, _plan: Plan, cluster: Nodes) -> None:
    for protocol in groups.PROTOCOLS:
        measured = groups.measure_rebalance(cluster, protocol)
        table.add(f"{protocol} group: second consumer started, until both consume", "s", cluster.name, measured.joined_s)
        row = f"{protocol} group: consumer killed, until the other has its partitions (session of {groups.SESSION_MS // 1000} s)"
        table.add(row, "s", cluster.name, measured.taken_over_s)


def rebalance_storm(table: Table, _plan: Plan, cluster: Nodes) -> None:
    """Runs only with `--crowds`, because these clients need more CPU than the brokers."""
    topic = measures.new_topic(cluster, partitions=3)
    p50, p99 = measures.latency_ms(cluster, topic, rate=rebalance_storms.RATE, seconds=rebalance_storms.SECONDS / 3)
    table.add("no rebalance: produce p50", "ms", cluster.name, p50)
    table.add("no rebalance: produce p99", "ms", cluster.name, p99)
    for name in rebalance_storms.STORMS:
        with table.attempt(cluster.name, name):
            latency = rebalance_storms.measure_storm(cluster, name)
            table.add(f"{name} start together: produce p50 meanwhile", "ms", cluster.name, latency.p50_ms)
            table.add(f"{name} start together: produce p99 meanwhile", "ms", cluster.name, latency.p99_ms)
            if latency.settled_s is not None:
                table.add(f"{name} start together, until each has its partitions", "s", cluster.name, latency.settled_s)


def leader_moves(table: Table, plan: Plan, cluster: Nodes) -> None:
    for pause_s in balance.leader_move_pauses_s(cluster, count=plan.leader_moves):
        table.add("preferred leader election, longest pause of a producer", "ms", cluster.name, 1000 * pause_s)


def skewed_load(table: Table, plan: Plan, cluster: Nodes) -> None:
    row = f"skewed load, until every broker is within {LIMIT} times the mean"
    run = balance.skewed_load(cluster, seconds=plan.skewed_s)
    if run.balanced_after_s is None:
        table.note(row, cluster.name, f"not within {plan.skewed_s:.0f} s")
    else:
        table.add(row, "s", cluster.name, run.balanced_after_s)
    table.add("skewed load, final ratio of the highest load to the mean", "", cluster.name, run.ratio)


def failover(table: Table, _plan: Plan, cluster: Nodes) -> None:
    _crashes(table, cluster, "default timeouts")
    gap_s = measures.fault_gap_s(cluster, number=signal.SIGTERM, controller_too=False)
    table.add("leader shut down gracefully, longest pause", "s", cluster.name, gap_s)


def failover_with_equal_timeouts(table: Table, _plan: Plan, cluster: Nodes) -> None:
    _crashes(table, cluster, "equal timeouts")


def rolling_restart(table: Table, _plan: Plan, cluster: Nodes) -> None:
    pause_s, errors = balance.rolling_restart_pause_s(cluster)
    table.add("rolling restart, longest pause of any partition", "s", cluster.name, pause_s)
    table.add("rolling restart, records that failed", "", cluster.name, errors)


def returning_broker(table: Table, _plan: Plan, cluster: Nodes) -> None:
    row = "broker restarted, until the preferred leaders are restored"
    table.add(row, "s", cluster.name, balance.return_to_balance_s(cluster))


def _crashes(table: Table, cluster: Nodes, timeouts: str) -> None:
    for victim, controller_too in (("leader", False), ("leader and controller", True)):
        gap_s = measures.fault_gap_s(cluster, number=signal.SIGKILL, controller_too=controller_too)
        table.add(f"{timeouts}: {victim} killed, until the next acknowledgement", "s", cluster.name, gap_s)
