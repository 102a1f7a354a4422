"""A broker process that a test plays, connected to the controller of a complete node."""

from __future__ import annotations

from typing import Any

from raftkafka.base.ids import DirectoryId, NodeId
from raftkafka.broker.quorum.control_frames import ControlMessage, Hello, RaftFrame, decode_control, encode_control
from raftkafka.metadata.brokers import BrokerRegistration
from raftkafka.metadata.control_messages import BrokerHeartbeat, ListenerEndpoint, RegisterBroker
from raftkafka.metadata.image import MetadataImage
from raftkafka.raft.messages import VoteResponse
from tests.broker.one_node import CLUSTER_ID, OneNode


def image_of(node: OneNode) -> MetadataImage:
    return node.node.components.services.image


class RemoteBroker:
    """`prepare` makes a frame as the broker would send it now, and `deliver` lets it arrive at any later time."""

    def __init__(self, node: OneNode, node_id: int, *, process: int = 0, says_hello: bool = True) -> None:
        self.node = node
        self.node_id = NodeId(node_id)
        self.incarnation_id = bytes([node_id, process]) * 8
        self.directories = tuple(DirectoryId(bytes([node_id, number]) * 8) for number in (1, 2))
        self.broker_epoch = -1
        self.connection = node.connect("CONTROLLER")
        self._correlation_id = 0
        if says_hello:
            self.say_hello()

    def say_hello(self) -> None:
        self.tell(Hello(cluster_id=CLUSTER_ID, node_id=self.node_id, incarnation_id=self.incarnation_id))

    def tell(self, message: ControlMessage) -> None:
        """Delivers a message that has no response."""
        self.node.send(self.connection, encode_control(message)[4:])

    def prepare(self, request: ControlMessage) -> bytes:
        self._correlation_id += 1
        epoch = self.node.node.components.raft.state.epoch
        return encode_control(request, correlation_id=self._correlation_id, controller_epoch=epoch)[4:]

    def deliver(self, frame: bytes) -> Any:
        """Delivers a request, and returns its response, or None if there is none yet."""
        self.node.frames(self.connection)
        self.node.send(self.connection, frame)
        self.node.run(1)
        responses = [decode_control(memoryview(each))[0] for each in self.node.frames(self.connection)]
        return responses[-1] if responses else None

    def call(self, request: ControlMessage) -> Any:
        return self.deliver(self.prepare(request))

    def register_request(self) -> RegisterBroker:
        return RegisterBroker(
            node_id=self.node_id,
            cluster_id=CLUSTER_ID,
            incarnation_id=self.incarnation_id,
            listeners=(ListenerEndpoint(name="PLAINTEXT", host="127.0.0.1", port=9100 + self.node_id),),
            directories=self.directories,
        )

    def heartbeat_request(self, *, want_fence: bool = False) -> BrokerHeartbeat:
        offset = image_of(self.node).offset
        return BrokerHeartbeat(node_id=self.node_id, broker_epoch=self.broker_epoch, applied_offset=offset, want_fence=want_fence)

    def register(self) -> RemoteBroker:
        self.broker_epoch = self.call(self.register_request()).broker_epoch
        return self

    def join(self) -> RemoteBroker:
        assert not self.register().call(self.heartbeat_request()).is_fenced
        return self

    @property
    def registration(self) -> BrokerRegistration:
        return image_of(self.node).brokers[self.node_id]

    def depose_controller(self) -> None:
        """Makes the controller resign, and waits until it is elected again. The connections stay open."""
        components = self.node.node.components
        assert components.controller is not None
        epoch = components.raft.state.epoch
        self.tell(RaftFrame(message=VoteResponse(epoch=epoch + 1, request_epoch=epoch, pre_vote=False, granted=False, directory_id=b"")))
        assert not components.controller.active
        while not components.controller.active:
            self.node.run(10)
