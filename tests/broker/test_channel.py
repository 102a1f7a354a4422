"""The controller channel completes every request exactly once, even if the controller changes."""

from __future__ import annotations

import random
from unittest.mock import Mock

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_NODE, DirectoryId, NodeId
from raftkafka.broker.components import Ports, build_components
from raftkafka.broker.config.loader import config_from_properties
from raftkafka.broker.coordinators.producer_ids import ProducerIds
from raftkafka.broker.quorum.control_frames import ControlReply, ControlRequest
from raftkafka.broker.quorum.controller_channel import RETRY_BACKOFF_MS, ControllerChannel
from raftkafka.metadata.control_messages import AllocateProducerIds, AllocateProducerIdsReply
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.directories.meta_properties import MetaProperties
from tests.broker.one_node import CLUSTER_ID, PROPERTIES

REQUEST = AllocateProducerIds(node_id=NodeId(1), broker_epoch=1)
REPLY = AllocateProducerIdsReply(first_producer_id=0, count=10)


class Net:
    """Records the requests that the channel sends. Sending fails while `reachable` is false."""

    def __init__(self) -> None:
        self.sent: list[tuple[NodeId, int]] = []
        self.reachable = True
        self.responses: list[ControlReply | None] = []
        self.channel = ControllerChannel(send=self.send)

    def send(self, to: NodeId, correlation_id: int, request: ControlRequest) -> bool:
        if self.reachable:
            self.sent.append((to, correlation_id))
        return self.reachable

    def send_request(self, *, repeatable: bool = True) -> None:
        self.channel.request(REQUEST, self.responses.append, deadline_ms=1000, repeatable=repeatable)


def test_a_request_waits_until_there_is_a_controller() -> None:
    net = Net()
    net.send_request()
    assert net.sent == []
    net.channel.controller_changed(NodeId(2))
    net.channel.reply(net.sent[0][1], REPLY, 0)
    assert net.responses == [REPLY]


def test_request_is_retried_after_not_controller() -> None:
    net = Net()
    net.channel.controller_changed(NodeId(2))
    net.send_request()
    net.channel.reply(net.sent[0][1], AllocateProducerIdsReply(error=ErrorCode.NOT_CONTROLLER), 100)
    net.channel.tick(100 + RETRY_BACKOFF_MS)
    assert [to for to, _ in net.sent] == [2, 2]
    assert net.responses == []


def test_repeatable_request_is_resent_to_the_new_controller() -> None:
    net = Net()
    net.channel.controller_changed(NodeId(2))
    net.send_request()
    net.channel.controller_changed(NO_NODE)
    net.channel.controller_changed(NodeId(3))
    assert [to for to, _ in net.sent] == [2, 3]
    net.channel.reply(net.sent[0][1], REPLY, 0)
    net.channel.reply(net.sent[1][1], REPLY, 0)
    assert net.responses == [REPLY], "the second response must be ignored"


def test_non_repeatable_request_fails_when_the_controller_changes() -> None:
    """The old controller may have applied the request, so a retry could return a wrong error."""
    net = Net()
    net.channel.controller_changed(NodeId(2))
    net.send_request(repeatable=False)
    net.channel.controller_changed(NodeId(3))
    assert net.responses == [None]
    assert [to for to, _ in net.sent] == [2]


def test_unsent_request_is_sent_when_a_connection_opens() -> None:
    net = Net()
    net.reachable = False
    net.channel.controller_changed(NodeId(2))
    net.send_request()
    net.reachable = True
    net.channel.connection_opened()
    assert [to for to, _ in net.sent] == [2]


def test_request_is_retried_after_connection_loss() -> None:
    net = Net()
    net.channel.controller_changed(NodeId(2))
    net.send_request()
    net.channel.connection_lost(NodeId(2), 50)
    net.channel.tick(50 + RETRY_BACKOFF_MS)
    assert [to for to, _ in net.sent] == [2, 2]


def test_request_fails_at_its_deadline() -> None:
    net = Net()
    net.send_request()
    assert net.channel.next_deadline_ms() == 1000
    net.channel.tick(1000)
    assert net.responses == [None]
    net.channel.controller_changed(NodeId(2))
    assert net.sent == []


def test_requests_for_clients_fail_at_once_on_an_isolated_broker() -> None:
    """The client can use another broker. The broker's own requests keep waiting."""
    net = Net()
    net.send_request()
    net.channel.request(REQUEST, net.responses.append, deadline_ms=1000, for_client=True)
    assert net.responses == []
    net.channel.session_changed(is_lost=True)
    assert net.responses == [None]
    net.channel.request(REQUEST, net.responses.append, deadline_ms=1000, for_client=True)
    assert net.responses == [None, None]
    net.channel.session_changed(is_lost=False)
    net.channel.request(REQUEST, net.responses.append, deadline_ms=1000, for_client=True)
    assert net.responses == [None, None]


def test_two_processes_of_a_node_do_not_use_the_same_correlation_ids() -> None:
    """Otherwise the new process could mistake a response to the killed process for a response to its own request."""
    used: list[set[int]] = []
    for seed in range(4):
        sent: set[int] = set()
        used.append(sent)
        ports = Ports(
            emit=lambda effect: None,
            schedule_flush=lambda connection: None,
            send_control=lambda to, correlation_id, request, sent=sent: sent.add(correlation_id) is None,  # type: ignore[misc]
            peer_restarted=Mock(),
            peer_unreachable=Mock(),
            peer_connected=Mock(),
            muted=Mock(),
            clock=lambda: 0,
        )
        meta = MetaProperties(node_id=NodeId(1), directory_id=DirectoryId(b"d" * 16), cluster_id=CLUSTER_ID)
        components = build_components(
            config=config_from_properties(PROPERTIES), disk=SimDisk(), rng=random.Random(seed), meta=meta, ports=ports
        )
        components.channel.controller_changed(NodeId(2))
        for _ in range(100):
            components.channel.request(REQUEST, lambda reply: None, deadline_ms=1000)
    assert len(set.union(*used)) == 400


def test_next_producer_id_block_is_requested_when_one_is_not_enough() -> None:
    net = Net()
    net.channel.controller_changed(NodeId(2))
    ids: list[int | ApiError] = []
    producer_ids = ProducerIds(net.channel, node_id=NodeId(1), broker_epoch=lambda: 1)
    for _ in range(3):
        producer_ids.allocate(ids.append, 0)
    for first in (0, 2):
        net.channel.reply(net.sent[-1][1], AllocateProducerIdsReply(first_producer_id=first, count=2), 0)
    assert ids == [0, 1, 2]
    assert len(net.sent) == 2
