"""The broker lifecycle, driven by the controller's responses: registration, heartbeats, shutdown and unregistration."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import DirectoryId, NodeId, PartitionKey, TopicId
from raftkafka.broker.membership.adaptive_timeout import AdaptiveTimeout
from raftkafka.broker.membership.lifecycle import BrokerLifecycle, BrokerState, LifecycleSettings
from raftkafka.broker.quorum.control_frames import ControlRequest
from raftkafka.broker.quorum.controller_channel import ControllerChannel
from raftkafka.config.broker import BrokerSettings
from raftkafka.metadata.control_messages import BrokerHeartbeat, BrokerHeartbeatReply, RegisterBroker, RegisterBrokerReply
from tests.broker.sessions import three_node_session


@attrs.define(eq=False)
class LifecycleHarness:
    """A broker with epoch 5. The test supplies the controller's responses."""

    sent: list[tuple[int, ControlRequest]] = attrs.field(factory=list)
    channel: ControllerChannel = attrs.field(init=False)
    lifecycle: BrokerLifecycle = attrs.field(init=False)
    previous_broker_epoch: int = -1
    is_copy: bool = False
    ready: bool = True
    lost: bool = False
    incomplete: list[PartitionKey] = attrs.field(factory=list)
    controller_timeout_ms: int = 0

    def __attrs_post_init__(self) -> None:
        settings = LifecycleSettings(
            node_id=NodeId(1),
            cluster_id="c",
            incarnation_id=bytes(16),
            listeners=(),
            rack=None,
            directories=(DirectoryId(b"a" * 16),),
            previous_broker_epoch=self.previous_broker_epoch,
            is_copy=self.is_copy,
            earlier_incarnation_ids=(b"e" * 16,),
            config=BrokerSettings(broker_heartbeat_interval_ms=500),
        )
        self.channel = ControllerChannel(send=self._send)
        self.channel.controller_changed(NodeId(2))
        self.lifecycle = BrokerLifecycle(
            lambda: settings,
            self.channel,
            applied_offset=lambda: 9,
            ready=lambda: self.ready,
            lost=lambda: self.lost,
            incomplete=lambda: self.incomplete,
            session=three_node_session(),
            timeout=AdaptiveTimeout(3_000),
        )
        self.lifecycle.start(0)
        self.lifecycle.tick(0)
        self.respond(RegisterBrokerReply(broker_epoch=5, session_timeout_ms=self.controller_timeout_ms))
        self.lifecycle.tick(1)
        self.respond(BrokerHeartbeatReply(is_caught_up=True, is_fenced=not self.ready, session_timeout_ms=self.controller_timeout_ms))

    def _send(self, controller: NodeId, correlation_id: int, request: ControlRequest) -> bool:
        self.sent.append((correlation_id, request))
        return True

    def respond(self, reply: RegisterBrokerReply | BrokerHeartbeatReply) -> None:
        self.channel.reply(self.sent[-1][0], reply, 0)

    def stop_at(self, now_ms: int) -> BrokerHeartbeat:
        self.lifecycle.begin_shutdown(now_ms)
        self.lifecycle.tick(now_ms)
        request = self.sent[-1][1]
        assert isinstance(request, BrokerHeartbeat)
        return request


def test_shutdown_waits_for_the_controller() -> None:
    broker = LifecycleHarness()
    assert broker.stop_at(100).want_shutdown
    broker.respond(BrokerHeartbeatReply(is_caught_up=True, is_fenced=False))
    assert broker.lifecycle.state is BrokerState.PENDING_CONTROLLED_SHUTDOWN
    broker.lifecycle.tick(1_000)
    broker.respond(BrokerHeartbeatReply(is_caught_up=True, is_fenced=False, should_shutdown=True))
    assert broker.lifecycle.state is BrokerState.STOPPED


def test_unregistered_broker_shuts_down_at_once() -> None:
    broker = LifecycleHarness()
    broker.stop_at(100)
    broker.respond(BrokerHeartbeatReply(error=ErrorCode.BROKER_ID_NOT_REGISTERED))
    assert broker.lifecycle.state is BrokerState.STOPPED


def test_unregistered_broker_keeps_running_until_stopped() -> None:
    broker = LifecycleHarness()
    broker.lifecycle.tick(600)
    broker.respond(BrokerHeartbeatReply(error=ErrorCode.BROKER_ID_NOT_REGISTERED))
    assert broker.lifecycle.state is BrokerState.RUNNING


def test_lapsed_session_wakes_the_node_and_is_logged_once() -> None:
    broker = LifecycleHarness()
    broker.lifecycle.outputs.clear()
    while broker.lifecycle.next_deadline_ms() < 3_000:
        now_ms = broker.lifecycle.next_deadline_ms()
        broker.lifecycle.tick(now_ms)
        if broker.lifecycle.outputs:
            break
    assert [output.kind for output in broker.lifecycle.outputs] == ["session-lost"]
    assert now_ms == 2_401, "four fifths of the session after the last successful heartbeat, at 1 ms"
    assert broker.lifecycle.session.is_lost(now_ms)
    broker.lifecycle.tick(2_500)
    assert len(broker.lifecycle.outputs) == 1


def test_quorum_silence_shortens_the_lease() -> None:
    """A deposed controller responds until it notices that it has lost its majority. Its successor's session timer has already started."""
    broker = LifecycleHarness()
    broker.lifecycle.tick(1_000)
    broker.respond(BrokerHeartbeatReply(is_caught_up=True, is_fenced=False, quorum_silence_ms=900))
    assert broker.lifecycle.session.deadline_ms == 2_500


def test_broker_whose_logs_are_not_open_registers_and_wants_to_be_fenced() -> None:
    broker = LifecycleHarness(ready=False)
    request = broker.sent[-1][1]
    assert isinstance(request, BrokerHeartbeat)
    assert request.want_fence


def test_broker_retracts_its_clean_shutdown_when_log_recovery_finds_a_loss() -> None:
    broker = LifecycleHarness(previous_broker_epoch=3, ready=False)
    (first,) = [request for _, request in broker.sent if isinstance(request, RegisterBroker)]
    assert first.previous_broker_epoch == 3
    broker.ready = broker.lost = True
    broker.lifecycle.tick(1_000)
    again = broker.sent[-1][1]
    assert isinstance(again, RegisterBroker)
    assert (again.previous_broker_epoch, again.incarnation_id) == (-1, first.incarnation_id)
    broker.respond(RegisterBrokerReply(broker_epoch=5))
    broker.lifecycle.tick(1_001)
    assert isinstance(broker.sent[-1][1], BrokerHeartbeat)


def test_broker_retracts_its_clean_shutdown_for_each_incomplete_log_before_its_next_heartbeat() -> None:
    first, second = (PartitionKey(TopicId(b"t" * 16), index) for index in range(2))
    broker = LifecycleHarness(previous_broker_epoch=3, ready=False)
    broker.incomplete.append(first)
    broker.lifecycle.tick(1_000)
    broker.incomplete.append(second)  # The broker finds this log while the request is in flight.
    broker.respond(RegisterBrokerReply(broker_epoch=5))
    broker.lifecycle.tick(1_001)
    broker.respond(RegisterBrokerReply(broker_epoch=5))
    broker.lost = True
    broker.lifecycle.tick(1_002)
    broker.respond(RegisterBrokerReply(broker_epoch=5))
    claims = [(request.previous_broker_epoch, request.incomplete_partitions) for _, request in broker.sent[-3:]]
    assert claims == [(-1, (first,)), (-1, (first, second)), (-1, ())]
    broker.lifecycle.tick(1_003)
    assert isinstance(broker.sent[-1][1], BrokerHeartbeat)


def test_shutdown_continues_after_a_retraction() -> None:
    broker = LifecycleHarness(previous_broker_epoch=3, ready=False)
    broker.lost = True
    broker.lifecycle.begin_shutdown(100)
    broker.lifecycle.tick(100)
    broker.respond(RegisterBrokerReply(broker_epoch=5))
    broker.lifecycle.tick(101)
    assert broker.sent[-1][1].want_shutdown


def test_retraction_may_follow_the_deadline_of_the_initial_registration() -> None:
    """The recovery of large logs can take longer than that."""
    broker = LifecycleHarness(previous_broker_epoch=3, ready=False)
    broker.lost = True
    now_ms = BrokerSettings().initial_broker_registration_timeout_ms + 1_000
    broker.lifecycle.tick(now_ms)
    broker.channel.tick(now_ms + 10)
    broker.respond(RegisterBrokerReply(broker_epoch=5))
    assert not broker.lifecycle.must_retract_clean_shutdown


def test_session_survives_round_trips_longer_than_half_the_lease() -> None:
    """A lease lasts 2,400 ms from the heartbeat and a response takes 1,500 ms, so one heartbeat at a time would leave gaps."""
    broker = LifecycleHarness()
    broker.sent.clear()
    due: list[tuple[int, int]] = []
    for now_ms in range(100, 12_000, 100):
        broker.lifecycle.tick(now_ms)
        due += [(now_ms + 1_500, correlation_id) for correlation_id, _ in broker.sent]
        broker.sent.clear()
        while due and due[0][0] <= now_ms:
            broker.channel.reply(due.pop(0)[1], BrokerHeartbeatReply(is_caught_up=True, is_fenced=False), now_ms)
        assert not broker.lifecycle.session.is_lost(now_ms), now_ms
    assert len(due) <= 4, "one every 500 ms, and no more"


def fence_requests(broker: LifecycleHarness, reply: BrokerHeartbeatReply | None) -> dict[int, bool]:
    """Returns whether each heartbeat of the first 14 s requests fencing, when every heartbeat gets this response."""
    fence_flags = {}
    for now_ms in range(100, 14_000, 100):
        broker.sent.clear()
        broker.channel.tick(now_ms)
        broker.lifecycle.tick(now_ms)
        for correlation_id, request in broker.sent:
            assert isinstance(request, BrokerHeartbeat)
            fence_flags[now_ms] = request.want_fence
            if reply is not None:
                broker.channel.reply(correlation_id, reply, now_ms)
    return fence_flags


def test_broker_asks_to_be_fenced_when_responses_keep_failing_to_renew_its_session() -> None:
    fence_flags = fence_requests(LifecycleHarness(), BrokerHeartbeatReply(is_caught_up=True, is_fenced=False, fencing_offset=1 << 63))
    first_ms = min(now_ms for now_ms, wants_fence in fence_flags.items() if wants_fence)
    assert 2_401 + 9_000 <= first_ms <= 2_401 + 10_200, "the session lapsed at 2,401 ms, and three sessions went by"


def test_broker_does_not_ask_to_be_fenced_because_the_controller_was_silent() -> None:
    """The request would reach the controller when it resumes, and fence a healthy broker."""
    fence_flags = fence_requests(LifecycleHarness(), None)
    assert max(fence_flags) > 12_000 and not any(fence_flags.values())


def test_broker_that_has_asked_to_shut_down_may_miss_a_confirmed_acl_change() -> None:
    broker = LifecycleHarness()
    assert broker.lifecycle.is_awaited_by_controller
    broker.stop_at(100)
    assert not broker.lifecycle.is_awaited_by_controller


@pytest.mark.parametrize("is_copy", [False, True])
def test_registration_has_the_evidence_that_the_files_may_be_outdated(is_copy: bool) -> None:
    request = next(request for _, request in LifecycleHarness(is_copy=is_copy).sent if isinstance(request, RegisterBroker))
    assert (request.may_be_copy, request.earlier_incarnation_ids) == (is_copy, (b"e" * 16,))


def test_shorter_timeout_of_the_controller_limits_the_first_lease_and_the_heartbeat_interval() -> None:
    lifecycle = LifecycleHarness(controller_timeout_ms=400).lifecycle
    assert (lifecycle.next_deadline_ms(), lifecycle.session.deadline_ms) == (201, 321)


@pytest.mark.parametrize(("recorded_ms", "used_ms"), [(0, 3_000), (18_000, 18_000)])
def test_longer_timeout_of_the_controller_is_used_once_it_is_recorded(recorded_ms: int, used_ms: int) -> None:
    broker = LifecycleHarness()
    broker.lifecycle.tick(600)
    broker.respond(BrokerHeartbeatReply(is_fenced=False, session_timeout_ms=18_000, recorded_timeout_ms=recorded_ms))
    assert broker.lifecycle.session.timeout_ms == used_ms
