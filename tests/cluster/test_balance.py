"""Tests load balancing on real brokers.

A skewed load is balanced within seconds without client errors, and a restarted broker gets its preferred leaderships back.
"""

from __future__ import annotations

import re
import time
from collections import Counter
from collections.abc import Callable

import pytest
from confluent_kafka.admin import AdminClient, ConfigResource

from raftkafka.cluster.balance_demo.reasons import fetch_balance
from raftkafka.cluster.balance_demo.run import (
    BYTES_PER_SECOND,
    LIMIT,
    TOPIC,
    create_topic_with_one_leader,
    shifted,
    start_skewed_load,
)
from raftkafka.cluster.balance_demo.sampler import LoadSampler, balanced_after_s, peak_to_mean
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.protocol.messages.balance_cluster import BalanceClusterResponse
from tests.cluster.real_cluster import RealCluster

pytestmark = [pytest.mark.cluster, pytest.mark.slow]

BALANCED_S = 10.0
STEADY_S = 15.0
STABLE_TIMEOUT_S = 45.0
PREFERRED_ELECTION_TIMEOUT_S = 5.0
REPLICAS_S = 60.0


@pytest.mark.long
def test_skewed_load_is_balanced_without_oscillation(balancing_cluster: Callable[..., RealCluster]) -> None:
    """Broker 1 leads all 24 partitions, and two of them have 40 % of the load. Later the load shifts to the partitions of one broker."""
    cluster = balancing_cluster()
    create_topic_with_one_leader(cluster.bootstrap)
    load = start_skewed_load(cluster.bootstrap, TOPIC)
    sampler = LoadSampler(cluster.bootstrap, TOPIC, load)
    try:
        _wait_until(sampler, BALANCED_S + 2)
        shift_s = sampler.now_s
        load.rates = shifted(load.rates, sampler.leaders)
        _wait_until(sampler, shift_s + BALANCED_S)
        balance = wait_until(lambda: _stable_balance(cluster), timeout_s=STABLE_TIMEOUT_S, what=f"{STEADY_S} s without a load-based move")
        since_shift_ms = 1_000 * (sampler.now_s - shift_s)
        sampler.stop()
        assert (load.verdict(), load.errors) == ([], [])
    finally:
        sampler.stop()
        load.stop()
    for window in (sampler.between(0.0, shift_s), sampler.between(shift_s)):
        assert peak_to_mean(window[:3]) > LIMIT, "there was nothing to balance"
        balanced_s = balanced_after_s(window, limit=LIMIT)
        assert balanced_s is not None and balanced_s <= BALANCED_S, [(sample.at_s, sample.loads, sample.moved) for sample in window]
    followed = Counter(
        move.partition for move in balance.recent if move.age_ms < since_shift_ms and not _is_preferred_election(move.reason)
    )
    assert max(followed.values()) == 1, f"partitions moved more than once: {balance.recent}"
    loads = [each.load for each in balance.brokers]
    assert max(loads) <= LIMIT * sum(loads) / len(loads), "the loads that the controller reports are not balanced"
    seen = Counter(partition for sample in sampler.samples for partition in sample.moved)
    reported = Counter(move.partition for move in balance.recent if move.topic == TOPIC)
    assert reported == seen == _in_logs(cluster), "the report, the samples and the logs must show the same moves"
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
            timeout_s=REPLICAS_S,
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
    cluster = balancing_cluster()
    cluster.create_topic("homes", partitions=30, replicas=3, config={"min.insync.replicas": "2"})
    cluster.kill(2)
    wait_until(lambda: _leaders(cluster, "homes").get(2, 0) == 0, what="broker 2 leads no partition")
    cluster.start(2)
    began = time.monotonic()
    wait_until(
        lambda: _leaders(cluster, "homes").get(2) == 10,
        timeout_s=PREFERRED_ELECTION_TIMEOUT_S,
        what=f"broker 2 has its preferred leaderships after {PREFERRED_ELECTION_TIMEOUT_S} s",
    )
    lines = [line for node_id in cluster.node_ids for line in cluster.log_of(node_id).splitlines() if " leader-moved " in line]
    assert len(lines) == 10 and all("target=2" in line for line in lines), lines
    print(f"preferred leaders restored after {time.monotonic() - began:.2f} s")


def _stable_balance(cluster: RealCluster) -> BalanceClusterResponse | None:
    """Returns the controller's balance report if no load-based move is recent or planned, else None.

    Preferred leader elections are ignored, because they change the load very little.
    """
    balance = fetch_balance(cluster.bootstrap)
    moves = [*balance.moves, *(move for move in balance.recent if move.age_ms < 1_000 * STEADY_S)]
    return balance if balance.settled and all(_is_preferred_election(move.reason) for move in moves) else None


def _is_preferred_election(reason: str) -> bool:
    return "preferred leader" in reason


def _wait_until(sampler: LoadSampler, at_s: float) -> None:
    time.sleep(max(0.0, at_s - sampler.now_s))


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


def _in_logs(cluster: RealCluster) -> Counter[int]:
    """Returns the number of logged leader moves for each partition."""
    text = "\n".join(cluster.log_of(node_id) for node_id in cluster.node_ids)
    return Counter(int(number) for number in re.findall(rf" leader-moved partition={TOPIC}-(\d+) ", text))
