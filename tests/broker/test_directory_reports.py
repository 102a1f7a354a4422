"""A broker reports its log directories to the controller."""

from __future__ import annotations

from collections.abc import Callable

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import DirectoryId, NodeId, PartitionKey, TopicId
from raftkafka.broker.membership.adaptive_timeout import AdaptiveTimeout
from raftkafka.broker.membership.directory_reports import DirectoryReports
from raftkafka.broker.membership.lifecycle import BrokerLifecycle
from raftkafka.broker.quorum.control_frames import ControlRequest
from raftkafka.broker.quorum.controller_channel import ControllerChannel
from raftkafka.config.topic import LogConfig
from raftkafka.metadata.control_messages import AssignReplicas, AssignReplicasReply
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import PartitionRecord, RegisterBrokerRecord, TopicRecord
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.directories.meta_properties import MetaProperties, write_meta_properties
from raftkafka.storage.log_manager import LogManager
from tests.broker.one_node import OneNode
from tests.broker.sessions import three_node_session
from tests.broker.test_log_directories import Node

KEY = PartitionKey(TopicId(b"the-topic-id-16b"), 0)
ONE = NodeId(1)
A, B, GONE = (DirectoryId(letter * 16) for letter in (b"a", b"b", b"g"))


@attrs.define(eq=False)
class ReportingBroker:
    """A broker with epoch 5 and the directories a and b. The metadata assigns its partition to a directory that no longer exists."""

    sent: list[tuple[int, AssignReplicas]] = attrs.field(factory=list)
    logs: LogManager = attrs.field(init=False)
    reports: DirectoryReports = attrs.field(init=False)
    channel: ControllerChannel = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        disk = SimDisk()
        for path, directory_id in (("a", A), ("b", B)):
            write_meta_properties(disk, path, MetaProperties(node_id=ONE, directory_id=directory_id, cluster_id="c"))
        self.logs = LogManager(disk=disk, log_dirs=["a", "b"])
        self.logs.load(0)
        self.channel = ControllerChannel(send=self._send)
        self.channel.controller_changed(NodeId(2))
        settings: Callable[[], object] = object
        lifecycle = BrokerLifecycle(
            settings,  # type: ignore[arg-type]
            self.channel,
            applied_offset=lambda: 0,
            ready=lambda: True,
            session=three_node_session(),
            timeout=AdaptiveTimeout(3_000),
        )
        lifecycle.broker_epoch = 5
        records = [
            RegisterBrokerRecord(node_id=ONE, broker_epoch=5, incarnation_id=bytes(16), endpoints=(), directories=(A, B)),
            TopicRecord(name="events", topic_id=KEY.topic_id),
            PartitionRecord(topic_id=KEY.topic_id, partition=0, replicas=(ONE,), isr=(), directories=(GONE,)),
        ]
        image, _ = MetadataImage(cluster_id="c").apply(records, 5, 1)
        self.reports = DirectoryReports(
            node_id=ONE, logs=self.logs, channel=self.channel, lifecycle=lifecycle, image=lambda: image, failure_timeout_ms=30_000
        )

    def _send(self, controller: NodeId, correlation_id: int, request: ControlRequest) -> bool:
        assert isinstance(request, AssignReplicas)
        self.sent.append((correlation_id, request))
        return True

    def respond(self, error: ErrorCode = ErrorCode.NONE) -> None:
        self.channel.reply(self.sent[-1][0], AssignReplicasReply(error=error), 0)

    def last(self) -> tuple[DirectoryId, bool]:
        (replica,) = self.sent[-1][1].replicas
        return replica.directory, replica.made_anew


def test_assignment_is_resent_until_it_is_accepted() -> None:
    broker = ReportingBroker()
    broker.logs.create(KEY, "events", LogConfig(), 0, is_new=False)
    broker.reports.process_pending(0)
    assert broker.last() == (A, True)
    broker.reports.process_pending(1)
    assert len(broker.sent) == 1  # the first report is still in flight
    broker.respond(ErrorCode.STALE_BROKER_EPOCH)
    assert broker.reports.next_deadline_ms() == 51
    broker.reports.process_pending(51)
    assert (len(broker.sent), broker.last()) == (2, (A, True))


def test_recreated_log_is_reported_once_even_if_it_moves() -> None:
    """The replica may have caught up in the meantime, and a second report would make it ineligible for leadership again."""
    broker = ReportingBroker()
    broker.logs.create(KEY, "events", LogConfig(), 0, is_new=False)
    broker.reports.process_pending(0)
    assert broker.last() == (A, True)
    broker.logs.placement.put(KEY, broker.logs.placement.directories[1])
    broker.respond()
    broker.reports.process_pending(100)
    assert broker.last() == (B, False)


def test_node_exits_if_it_cannot_report_a_failed_directory_in_time() -> None:
    """The cluster still relies on the replicas in that directory."""
    node = Node()
    node.own.components.channel._send = lambda *request: False  # the controller is unreachable
    node.disk.failing = ("b",)
    assert node.produce(node.partitions_in("b")[0]) == ErrorCode.KAFKA_STORAGE_ERROR
    node.run(29_000)
    assert node.own.components.logs.failure is None
    assert "could not be reported to the controller within 30000 ms" in run_until_it_halts(node, 2_000)


def run_until_it_halts(node: OneNode, duration_ms: int) -> str:
    try:
        node.run(duration_ms)
    except AssertionError as halt:
        return str(halt)
    return ""
