"""Tests load balancing on real brokers.

A skewed load is balanced without client errors, and a restarted broker gets its preferred leaderships back. How fast that happens, and that
leaders do not oscillate, is tested in virtual time in `tests/controller/test_balancer.py`.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable

import pytest
from confluent_kafka.admin import AdminClient, ConfigResource

from raftkafka.cluster.balance_demo.reasons import fetch_balance
from raftkafka.cluster.balance_demo.run import BYTES_PER_SECOND, LIMIT, TOPIC, create_topic_with_one_leader, shifted, start_skewed_load
from raftkafka.cluster.balance_demo.sampler import WINDOW, LoadSampler, Sample, peak_to_mean
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.protocol.messages.balance_cluster import BalanceClusterResponse
from tests.cluster.real_cluster import RealCluster

pytestmark = [pytest.mark.cluster, pytest.mark.slow]


@pytest.mark.long
def test_skewed_load_is_balanced_and_every_move_is_reported(balancing_cluster: Callable[..., RealCluster]) -> None:
    """Broker 1 leads all 24 partitions, and two of them have 40 % of the load. Later the load shifts to the partitions of one broker."""
    cluster = balancing_cluster()
    create_topic_with_one_leader(cluster.bootstrap)
    load = start_skewed_load(cluster.bootstrap, TOPIC)
    sampler = LoadSampler(cluster.bootstrap, TOPIC, load)
    try:
        wait_until(lambda: _is_balanced_by_moves(sampler.samples), what="a balanced load")
        shift_s = sampler.now_s
        load.rates = shifted(load.rates, sampler.leaders)
        wait_until(lambda: _is_balanced_by_moves(sampler.between(shift_s)), what="a balanced load after the shift")
        balance = wait_until(lambda: _settled_report(cluster), what="a report of balanced loads that lists the logged moves")
        sampler.stop()
        assert (load.verdict(), load.errors) == ([], [])
    finally:
        sampler.stop()
        load.stop()
    assert all("MB/s" in move.reason for move in balance.recent)


@pytest.mark.long
def test_replicas_move_when_leader_moves_cannot_balance_the_load(balancing_cluster: Callable[..., RealCluster]) -> None:
    """Each partition has one replica, on broker 1. The balancer moves replicas one at a time under a throttle, then removes
    the throttle.
    """
    cluster = balancing_cluster()
    create_topic_with_one_leader(cluster.bootstrap, partitions=12, replicas=[1])
    load = start_skewed_load(cluster.bootstrap, TOPIC, partitions=12, bytes_per_second=2 * BYTES_PER_SECOND)
    sampler = LoadSampler(cluster.bootstrap, TOPIC, load)
    try:
        wait_until(
            lambda: len(sampler.samples) > 6 and peak_to_mean(sampler.samples[-6:]) < LIMIT,
            what="balanced by replicas",
        )
        wait_until(lambda: not _throttles(cluster), what="no throttle is left")
        balance = fetch_balance(cluster.bootstrap)
        sampler.stop()
        assert (load.verdict(), load.errors) == ([], [])
    finally:
        sampler.stop()
        load.stop()
    assert {move.kind for move in balance.recent if move.topic == TOPIC} == {"replica"}
    print(f"balanced after {sampler.samples[-1].at_s:.1f} s by {len(balance.recent)} moves")


def test_preferred_leaders_are_elected_when_their_broker_returns(balancing_cluster: Callable[..., RealCluster]) -> None:
    """All leaderships move back at once, without waiting for a periodic check."""
    cluster = balancing_cluster(settings={"leader.imbalance.check.interval.seconds": "3600"})
    cluster.create_topic("homes", partitions=30, replicas=3, config={"min.insync.replicas": "2"})
    cluster.kill(2)
    wait_until(lambda: _leaders(cluster, "homes").get(2, 0) == 0, what="broker 2 leads no partition")
    cluster.start(2)
    wait_until(lambda: _leaders(cluster, "homes").get(2) == 10, what="broker 2 has its preferred leaderships")
    lines = [line for node_id in cluster.node_ids for line in cluster.log_of(node_id).splitlines() if " leader-moved " in line]
    assert len(lines) == 10 and all("target=2" in line for line in lines), lines


def _is_balanced_by_moves(samples: list[Sample]) -> bool:
    """Whether leaders have moved, and the load was balanced in the latest samples."""
    return any(sample.moved for sample in samples[:-WINDOW]) and 1 <= peak_to_mean(samples[-WINDOW:]) <= LIMIT


def _settled_report(cluster: RealCluster) -> BalanceClusterResponse | None:
    """Returns the controller's report if it shows balanced loads, and the same moves as the controller's log."""
    balance = fetch_balance(cluster.bootstrap)
    loads = [each.load for each in balance.brokers]
    reported = Counter(move.partition for move in balance.recent if move.topic == TOPIC)
    is_balanced = balance.settled and 0 < max(loads) <= LIMIT * sum(loads) / len(loads)
    return balance if is_balanced and reported == _logged_moves(cluster) else None


def _throttles(cluster: RealCluster) -> list[str]:
    """Returns the names of the replication throttle configs that are set on the brokers and the topic."""
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    resources = [ConfigResource(ConfigResource.Type.BROKER, str(node_id)) for node_id in cluster.node_ids]
    resources.append(ConfigResource(ConfigResource.Type.TOPIC, TOPIC))
    found = [entry for resource in resources for entry in admin.describe_configs([resource])[resource].result(TIMEOUT_S).values()]
    return [entry.name for entry in found if ".replication.throttled." in entry.name and not entry.is_default]


def _leaders(cluster: RealCluster, topic: str) -> Counter[int]:
    view = cluster.view()
    return Counter(each.leader_id for each in view.partitions if each.topic == topic) if view is not None else Counter()


def _logged_moves(cluster: RealCluster) -> Counter[int]:
    """Returns how often the active controller has moved the leader of each partition since it was elected."""
    text = cluster.log_of(cluster.controller_id()).rpartition(" controller-active ")[2]
    return Counter(int(number) for number in re.findall(rf" leader-moved partition={TOPIC}-(\d+) ", text))
