"""A broker whose port refuses connections counts as down only while it takes no part in replication."""

from __future__ import annotations

from raftkafka.base.ids import NodeId
from raftkafka.replication.unreachable_brokers import UnreachableBrokers

TWO = NodeId(2)


def test_broker_that_fetches_is_alive_until_it_falls_silent() -> None:
    brokers = UnreachableBrokers(silence_ms=1_500)
    brokers.refused(TWO, 0)
    assert TWO in brokers.down
    brokers.heard(TWO, 10)
    brokers.refused(TWO, 1_509)
    assert TWO not in brokers.down
    brokers.refused(TWO, 1_510)
    assert TWO in brokers.down
