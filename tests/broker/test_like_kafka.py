"""What a single node does differently with `like.kafka`."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NodeId
from raftkafka.broker.config.like_kafka import KAFKA_DEFAULTS
from raftkafka.broker.config.loader import config_from_properties
from raftkafka.controller.sessions import BrokerSessions
from raftkafka.metadata.config_defs import BROKER_DEFS
from raftkafka.metadata.image import MetadataImage
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tests.broker.one_node import PROPERTIES, OneNode


def test_defaults_are_those_of_apache_kafka_and_explicit_values_win() -> None:
    assert all(BROKER_DEFS[key].kafka_default == value for key, value in KAFKA_DEFAULTS.items())
    given = {key: value for key, value in PROPERTIES.items() if key not in KAFKA_DEFAULTS}
    config = config_from_properties({**given, "like.kafka": "true", "broker.heartbeat.interval.ms": "500"})
    assert (config.broker_session_timeout_ms, config.broker_heartbeat_interval_ms) == (9_000, 500)


@pytest.mark.parametrize(("is_periodic", "deadline_ms"), [(False, 9_100), (True, 10_125)])
def test_periodic_check_notices_an_expired_session_later(is_periodic: bool, deadline_ms: int) -> None:
    sessions = BrokerSessions(9_000, is_checked_periodically=is_periodic)
    sessions.registered(NodeId(1), 0, MetadataImage(cluster_id=""), 100)
    assert sessions.next_deadline_ms([NodeId(1)]) == deadline_ms


@pytest.mark.slow
@pytest.mark.parametrize(
    ("like_kafka", "first", "interval_ms"), [("false", ErrorCode.NONE, 100), ("true", ErrorCode.COORDINATOR_NOT_AVAILABLE, 5_000)]
)
def test_first_group_waits_for_its_coordinator_and_its_next_heartbeat(like_kafka: str, first: ErrorCode, interval_ms: int) -> None:
    node = OneNode(like_kafka=like_kafka)
    node.create_topic("t")
    assert node.request(FindCoordinatorRequest(key="g"), FindCoordinatorResponse, version=3).error_code == first
    node.run(1_000)
    join = ConsumerGroupHeartbeatRequest(
        group_id="g", member_id="m", member_epoch=0, rebalance_timeout_ms=1_000, subscribed_topic_names=["t"], topic_partitions=[]
    )
    assert node.request(join, ConsumerGroupHeartbeatResponse, version=1).heartbeat_interval_ms == interval_ms
