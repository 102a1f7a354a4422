"""BalanceCluster reports the load of each broker and the moves that the next balancing round would make. `execute` runs that round now.

The active controller responds from its in-memory load reports. A requested round plans the same moves as an automatic one. It does not wait
for the imbalance to persist, and it runs even if `auto.leader.rebalance.enable` is false.
"""

from __future__ import annotations

import json
from collections import Counter

from raftkafka.base.texts import translations_of
from raftkafka.controller.balancing.balancer import Balancer
from raftkafka.controller.balancing.load_balance import LoadedPartition
from raftkafka.controller.balancing.load_view import LoadView
from raftkafka.controller.balancing.round import BalanceRound, PlannedMove
from raftkafka.controller.decision import Decision
from raftkafka.metadata.brokers import BrokerRegistration
from raftkafka.metadata.image import MetadataImage
from raftkafka.protocol.messages.balance_cluster import (
    BalanceClusterBroker,
    BalanceClusterMove,
    BalanceClusterPartition,
    BalanceClusterRecentMove,
    BalanceClusterRequest,
    BalanceClusterResponse,
)

MAX_PARTITIONS = 100
"""The response lists at most this many partitions, highest load first."""


def decide_balance(image: MetadataImage, request: BalanceClusterRequest, balancer: Balancer, now_ms: int) -> Decision:
    """Handles BalanceCluster. The response to an executed round waits until all live brokers know the new leaders, or until the timeout."""
    if not request.execute:
        view, plan = balancer.plan(image, now_ms)
        return Decision(reply=_response(view, plan, balancer, now_ms))
    view, plan, decision = balancer.execute(image, now_ms)
    return Decision(reply=_response(view, plan, balancer, now_ms), records=decision.records, observed=decision.observed)


def _response(view: LoadView, plan: BalanceRound, balancer: Balancer, now_ms: int) -> BalanceClusterResponse:
    hottest = sorted(view.partitions, key=lambda each: (-each.load.of_leader(len(each.replicas)), each.key))[:MAX_PARTITIONS]
    moves = [_move(each) for each in plan.moves]
    recent = [_recent(each.move, now_ms - each.at_ms) for each in reversed(balancer.recent)]
    texts = [plan.verdict, *(each.reason for each in moves), *(each.reason for each in recent)]
    return BalanceClusterResponse(
        error_code=0,
        error_message=None,
        strategy=balancer.strategy.value,
        settled=view.has_enough_reports,
        verdict=plan.verdict,
        brokers=_brokers(view, plan),
        moves=moves,
        partitions=[_partition(each, view, balancer, now_ms) for each in hottest],
        recent=recent,
        translations=json.dumps([translations_of(text) for text in texts], ensure_ascii=False).encode(),
    )


def _brokers(view: LoadView, plan: BalanceRound) -> list[BalanceClusterBroker]:
    """Returns a row for each registered broker. The load of an inactive broker is unknown, and is reported as 0."""
    image = view.image
    leaders = Counter(partition.leader for _, partition in image.topics.partitions())
    replicas = Counter(replica for _, partition in image.topics.partitions() for replica in partition.replicas)
    traffic = {node_id: [0.0, 0.0, 0.0] for node_id in image.brokers}
    for each in view.partitions:
        if each.leader in traffic:
            for index, value in enumerate((each.load.bytes_in, each.load.bytes_out, each.load.requests)):
                traffic[each.leader][index] += value
    return [
        BalanceClusterBroker(
            broker_id=node_id,
            rack=broker.rack,
            state=_state(broker),
            leaders=leaders[node_id],
            replicas=replicas[node_id],
            bytes_in=round(traffic[node_id][0]),
            bytes_out=round(traffic[node_id][1]),
            requests=round(traffic[node_id][2]),
            load=round(plan.before.get(node_id, 0.0)),
            load_after=round(plan.after.get(node_id, 0.0)),
        )
        for node_id, broker in image.brokers.items()
    ]


def _state(broker: BrokerRegistration) -> str:
    if broker.fenced:
        return "fenced"
    return "shutting_down" if broker.in_controlled_shutdown else "active"


def _move(move: PlannedMove) -> BalanceClusterMove:
    return BalanceClusterMove(
        topic=move.topic,
        partition=move.key.partition,
        kind=move.kind.value,
        source=move.source,
        target=move.target,
        replicas_after=list(move.replicas_after),
        reason=move.why,
    )


def _recent(move: PlannedMove, age_ms: int) -> BalanceClusterRecentMove:
    return BalanceClusterRecentMove(
        age_ms=age_ms,
        topic=move.topic,
        partition=move.key.partition,
        kind=move.kind.value,
        source=move.source,
        target=move.target,
        reason=move.why,
    )


def _partition(each: LoadedPartition, view: LoadView, balancer: Balancer, now_ms: int) -> BalanceClusterPartition:
    partition = view.image.partition(each.key)
    assert partition is not None
    return BalanceClusterPartition(
        topic=view.topic_name(each.key),
        partition=each.key.partition,
        leader=each.leader,
        replicas=list(each.replicas),
        isr=list(partition.isr),
        bytes_in=round(each.load.bytes_in),
        bytes_out=round(each.load.bytes_out),
        requests=round(each.load.requests),
        size=view.size_of(each.key),
        resting_ms=balancer.remaining_cooldown_ms(each.key, now_ms),
    )
