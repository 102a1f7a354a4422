"""A gap in a producer's sequence covers every batch in flight behind the rejected one."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from tests.broker.one_node import OneNode
from tests.broker.records import produce
from tests.replication.world import batch


@pytest.mark.parametrize("like_kafka", ["false", "true"])
def test_injected_gap_covers_all_later_batches_in_flight(like_kafka: str) -> None:
    node = OneNode(like_kafka=like_kafka)
    topic_id = node.create_topic("orders")
    batches = [batch("a", producer_id=7, producer_epoch=0, base_sequence=sequence) for sequence in range(3)]
    node.node.components.replicas.sequence_gaps.add(topic_id, 0, batches[0], ErrorCode.NOT_ENOUGH_REPLICAS)
    assert [produce(node, "orders", each).error_code for each in batches[1:]] == [ErrorCode.NOT_ENOUGH_REPLICAS] * 2
    assert [produce(node, "orders", each).base_offset for each in batches] == [0, 1, 2]
