"""The life of a broker in the cluster: register, be unfenced, send heartbeats, leave in an orderly way.

Invariants
- A process registers once (one incarnation) and keeps its broker epoch until it ends; only a restart changes it.
- It asks to be unfenced only when its logs are open and it has applied the metadata up to its own registration (KIP-631): a fenced broker
  leads nothing.
- At a clean stop it asks for a controlled shutdown and leaves when the controller says that it leads nothing any more, or after a deadline.

- It registers before its logs are open. When they turn out to have lost something it takes back, before it is unfenced, that it has all of
  what the process before it had.
- A process that nobody registers within `initial.broker.registration.timeout.ms` ends: whoever started it should know.
- `session` says whether a controller may have moved this broker's leaderships; the node is woken whenever its state changes.
- Each heartbeat asks for the session timeout that recent delays call for (`broker.adaptive_timeout`).

Sources: KIP-631 (registration, heartbeats), KIP-966 (previous broker epoch), KIP-841 (shutting down brokers stay out of the ISR).
"""

from __future__ import annotations

import enum
from collections.abc import Callable
from typing import Protocol

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import DirectoryId, NodeId
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import Observed, observed
from raftkafka.broker.membership.adaptive_timeout import AdaptiveTimeout
from raftkafka.broker.membership.session import ControllerSession, SessionState
from raftkafka.broker.quorum.control_frames import ControlReply
from raftkafka.broker.quorum.controller_channel import ControllerChannel
from raftkafka.metadata.control_messages import (
    BrokerHeartbeat,
    BrokerHeartbeatReply,
    ListenerEndpoint,
    RegisterBroker,
    RegisterBrokerReply,
)
from raftkafka.raft.config import RaftConfig
from raftkafka.replication.traffic import CountedTraffic, TrafficMeter

REGISTRATION_RETRY_MS = 50
SHUTDOWN_HEARTBEAT_MS = 20
LAPSED_HEARTBEAT_MS = 10
"""How soon the next heartbeat follows a response that has not ended a lapse: client requests are waiting."""
LATE_SESSIONS = 3
"""Responses may fail to renew the session for this many session timeouts before the broker asks to be fenced. They are usually late
because the nodes are busy with leader changes, and more leader changes would keep them busy."""
MAX_RENEWALS = 8
"""So many heartbeats may be under way beside the first one."""

_QUORUM_HEARTBEAT_MS = RaftConfig().heartbeat_interval_ms

_SESSION_EVENTS = {SessionState.VALID: "session-regained", SessionState.LAPSED: "session-lost", SessionState.EXPIRED: "session-expired"}


class BrokerState(enum.Enum):
    """Kafka's broker states as far as they can be told apart here."""

    STARTING = "starting"
    RECOVERY = "recovery"
    RUNNING = "running"
    PENDING_CONTROLLED_SHUTDOWN = "pending-controlled-shutdown"
    STOPPED = "stopped"


@attrs.frozen(kw_only=True)
class LifecycleSettings:
    """Who registers, and how often it speaks (milliseconds)."""

    node_id: NodeId
    cluster_id: str
    incarnation_id: bytes
    listeners: tuple[ListenerEndpoint, ...]
    rack: str | None
    directories: tuple[DirectoryId, ...]
    previous_broker_epoch: int
    heartbeat_interval_ms: int
    registration_timeout_ms: int = 60_000
    controlled_shutdown: bool = True
    shutdown_timeout_ms: int = 10_000


class Traffic(Protocol):
    """What the replicas have counted, as heartbeats tell it (`replication.traffic`)."""

    def take(self, now_ms: int) -> CountedTraffic: ...

    def acknowledged(self) -> None: ...


class BrokerLifecycle:
    """Registers through the channel, then sends heartbeats with what it has applied. It wants to be fenced until the node is `ready`."""

    def __init__(
        self,
        settings: Callable[[], LifecycleSettings],
        channel: ControllerChannel,
        *,
        applied_offset: Callable[[], int],
        ready: Callable[[], bool],
        session: ControllerSession,
        timeout: AdaptiveTimeout,
        lost: Callable[[], bool] = lambda: False,
        unreported_failures: Callable[[], tuple[DirectoryId, ...]] = tuple,
        followed_epoch: Callable[[], int] = lambda: -1,
        traffic: Traffic | None = None,
    ) -> None:
        self.state = BrokerState.STARTING
        self.broker_epoch = -1
        self.fenced = self._last_reply_said_fenced = True
        self.outputs: list[Observed] = []
        self.failure: str | None = None
        """Why the process must end: no controller took its registration in time."""
        self.session = session
        self._timeout = timeout
        self._sent_ms = 0
        """When the request under way was sent."""
        self._requested_timeout_ms = 0
        """The session timeout that it asked for."""
        self._registration_deadline_ms = NEVER_MS
        self._read_settings = settings
        self._ready = ready
        self._lost = lost
        self._followed_epoch = followed_epoch
        self._claimed_clean_shutdown = False
        """Whether the controller may believe that this broker still has all that the process before it had."""
        self._channel = channel
        self._applied_offset = applied_offset
        self._unreported_failures = unreported_failures
        self._traffic: Traffic = traffic or TrafficMeter()
        self._registering = False
        self._heartbeat_in_flight = False
        self._renewals_in_flight = 0
        self._non_renewing_replies_ms: tuple[int, int] | None = None
        """When the first and the last response arrived that did not end the current lapse."""
        self._next_renewal_ms = NEVER_MS
        self._next_action_ms = NEVER_MS
        self._shutdown_deadline_ms = NEVER_MS
        self._now_ms = 0

    @property
    def shutting_down(self) -> bool:
        return self.state in (BrokerState.PENDING_CONTROLLED_SHUTDOWN, BrokerState.STOPPED)

    @property
    def must_retract_clean_shutdown(self) -> bool:
        """Whether the controller may believe that nothing is lost, though the logs say otherwise: it hears that next."""
        return self._claimed_clean_shutdown and self._lost()

    def start(self, now_ms: int) -> None:
        """Begins to register; the settings are taken now, since the disk tells some of them."""
        self._settings = self._read_settings()
        self._next_action_ms = now_ms
        self._registration_deadline_ms = now_ms + self._settings.registration_timeout_ms

    def metadata_applied(self, now_ms: int) -> None:
        """New metadata was applied: a fenced broker asks at once whether it may serve, a leaving one whether it may go."""
        self.session.metadata_applied()
        if self.broker_epoch >= 0 and (self.fenced or self.shutting_down) and not self._heartbeat_in_flight:
            self._next_action_ms = min(self._next_action_ms, now_ms)

    def heartbeat_now(self, now_ms: int) -> None:
        """There is something that the controller should hear of at once: a log directory has failed."""
        if self.broker_epoch >= 0 and not self._heartbeat_in_flight:
            self._next_action_ms = min(self._next_action_ms, now_ms)

    def revoke_session(self, now_ms: int) -> None:
        """A controller may be about to fence this broker without waiting for its session to time out."""
        self.session.revoke(now_ms)
        self.heartbeat_now(now_ms)

    def stalled(self, duration_ms: int) -> None:
        """This process did not run for `duration_ms`. The controller is not blamed for that time."""
        self.session.stalled(duration_ms)
        self._registration_deadline_ms += duration_ms
        if self._non_renewing_replies_ms is not None:
            first_ms, last_ms = self._non_renewing_replies_ms
            self._non_renewing_replies_ms = (first_ms + duration_ms, last_ms)

    def begin_shutdown(self, now_ms: int) -> None:
        """Asks the controller to move leaders away; `state` becomes STOPPED when the process may end."""
        if self.shutting_down:
            return
        if self.broker_epoch < 0 or not self._settings.controlled_shutdown:
            self._stop("never-registered" if self.broker_epoch < 0 else "controlled shutdown is off")
            return
        self.state = BrokerState.PENDING_CONTROLLED_SHUTDOWN
        self.outputs.append(observed("controlled-shutdown-began", broker_epoch=self.broker_epoch))
        self._shutdown_deadline_ms = now_ms + self._settings.shutdown_timeout_ms
        self._next_action_ms = now_ms

    def next_deadline_ms(self) -> int:
        if self.state is BrokerState.STOPPED:
            return NEVER_MS
        return min(self._next_action_ms, self._next_renewal_ms, self._shutdown_deadline_ms, self.session.next_deadline_ms())

    def tick(self, now_ms: int) -> None:
        self._now_ms = now_ms
        if self.state is BrokerState.STOPPED:
            return
        self.check_session(now_ms)
        if now_ms >= self._shutdown_deadline_ms:
            self._stop("the controller did not let go in time")
            return
        if now_ms >= self._next_renewal_ms:
            self._renew(now_ms)
        if now_ms < self._next_action_ms:
            return
        self._next_action_ms = NEVER_MS
        if self.broker_epoch < 0 and now_ms >= self._registration_deadline_ms:
            self.failure = f"no controller took the registration within {self._settings.registration_timeout_ms} ms"
        elif self.broker_epoch < 0 or self.must_retract_clean_shutdown:
            self._register(now_ms)
        elif not self._heartbeat_in_flight:
            self._heartbeat(now_ms)

    @property
    def is_awaited_by_controller(self) -> bool:
        """Whether the controller waits for this broker before it confirms a change, as far as is known here.

        The controller stops waiting as soon as it reads a request to shut down, which is before this broker gets the response.
        """
        return not self._last_reply_said_fenced and not self.session.has_unapplied_fencing and not self.shutting_down

    def _wants_fence(self, timeout_ms: int) -> bool:
        """Whether the logs are not open yet, or the controller's responses keep coming without renewing the session. The controller then
        takes this broker for alive although it serves no client. A broker that gets no responses at all stops sending heartbeats by itself,
        because it soon knows no controller.
        """
        first_ms, last_ms = self._non_renewing_replies_ms or (0, 0)
        return not self._ready() or last_ms - first_ms >= LATE_SESSIONS * timeout_ms

    def check_session(self, now_ms: int) -> None:
        """Brings the state of the session up to date, and reports a change."""
        self._now_ms = now_ms
        before = self.session.state
        self.session.advance(now_ms)
        state = self.session.state
        if state is before:
            return
        if state is SessionState.VALID:
            self._non_renewing_replies_ms = None
        self._channel.session_changed(is_lost=state is SessionState.EXPIRED)
        self.outputs.append(observed(_SESSION_EVENTS[state], broker_epoch=self.broker_epoch))

    def _register(self, now_ms: int) -> None:
        if self._registering:
            return
        self._registering = True
        self._sent_ms = now_ms
        settings = self._settings
        nothing_lost = settings.previous_broker_epoch >= 0 and not self._lost()
        self._claimed_clean_shutdown = self._claimed_clean_shutdown or nothing_lost
        request = RegisterBroker(
            node_id=settings.node_id,
            cluster_id=settings.cluster_id,
            incarnation_id=settings.incarnation_id,
            listeners=settings.listeners,
            rack=settings.rack,
            directories=settings.directories,
            previous_broker_epoch=settings.previous_broker_epoch if nothing_lost else -1,
        )
        deadline_ms = min(now_ms + self._timeout.timeout_ms(now_ms), self._registration_deadline_ms)
        self._channel.request(request, lambda reply: self._registered(reply, nothing_lost), deadline_ms=deadline_ms, is_timed=True)

    def _registered(self, reply: ControlReply | None, nothing_lost: bool) -> None:
        self._registering = False
        if self.state is BrokerState.STOPPED:
            return
        if not isinstance(reply, RegisterBrokerReply) or reply.error != ErrorCode.NONE:
            if isinstance(reply, RegisterBrokerReply):
                self.outputs.append(observed("registration-refused", error=reply.error.name, message=reply.message))
            self._next_action_ms = self._now_ms + REGISTRATION_RETRY_MS
            return
        self.broker_epoch = reply.broker_epoch
        self._claimed_clean_shutdown = nothing_lost
        self.state = BrokerState.RECOVERY
        self.session.registered(self._sent_ms)
        self.outputs.append(observed("registered", broker_epoch=reply.broker_epoch))
        self._next_action_ms = self._now_ms

    def _heartbeat(self, now_ms: int) -> None:
        self._heartbeat_in_flight = True
        self._sent_ms = now_ms
        self._next_renewal_ms = now_ms + self._settings.heartbeat_interval_ms
        counted = self._traffic.take(now_ms)
        timeout_ms = self._requested_timeout_ms = self._timeout.timeout_ms(now_ms)
        request = BrokerHeartbeat(
            node_id=self._settings.node_id,
            broker_epoch=self.broker_epoch,
            applied_offset=self._applied_offset(),
            want_fence=self._wants_fence(timeout_ms),
            followed_epoch=self._followed_epoch(),
            want_shutdown=self.state is BrokerState.PENDING_CONTROLLED_SHUTDOWN,
            offline_directories=self._unreported_failures(),
            interval_ms=counted.interval_ms,
            traffic=counted.traffic,
            rest=counted.rest,
            wanted_timeout_ms=timeout_ms if timeout_ms > self._timeout.minimum_ms else 0,
        )
        self._channel.request(request, self._on_heartbeat_reply, deadline_ms=now_ms + timeout_ms, is_timed=not request.want_shutdown)

    def _renew(self, now_ms: int) -> None:
        """Another heartbeat while one is under way, which only renews the session: on a slow network that would end before each answer."""
        self._next_renewal_ms = NEVER_MS
        if not self._heartbeat_in_flight or self.state is not BrokerState.RUNNING:
            return
        # The renewals that may be in flight together must span a whole lease.
        self._next_renewal_ms = now_ms + max(self._settings.heartbeat_interval_ms, self.session.timeout_ms // (MAX_RENEWALS + 2))
        if self._renewals_in_flight >= MAX_RENEWALS:
            return
        self._renewals_in_flight += 1
        timeout_ms = self._timeout.timeout_ms(now_ms)
        request = BrokerHeartbeat(
            node_id=self._settings.node_id,
            broker_epoch=self.broker_epoch,
            applied_offset=self._applied_offset(),
            want_fence=self._wants_fence(timeout_ms),
            followed_epoch=self._followed_epoch(),
            wanted_timeout_ms=timeout_ms if timeout_ms > self._timeout.minimum_ms else 0,
        )

        def renewed(reply: ControlReply | None) -> None:
            self._renewals_in_flight -= 1
            if isinstance(reply, BrokerHeartbeatReply) and reply.error == ErrorCode.NONE and self.state is not BrokerState.STOPPED:
                self._renewed(reply, sent_ms=now_ms, requested_ms=timeout_ms)

        self._channel.request(request, renewed, deadline_ms=now_ms + timeout_ms, is_timed=True)

    def _renewed(self, reply: BrokerHeartbeatReply, *, sent_ms: int, requested_ms: int) -> None:
        """The lease is no longer than this broker asked for: the next controller may be configured with a shorter timeout than this one."""
        self._last_reply_said_fenced = reply.is_fenced
        # A quorum that is slow to confirm the controller uses up the lease just as a slow response does.
        self._timeout.observe(reply.quorum_silence_ms - _QUORUM_HEARTBEAT_MS, self._now_ms)
        timeout_ms = min(reply.session_timeout_ms or self._timeout.minimum_ms, requested_ms)
        self.session.answered(sent_ms - reply.quorum_silence_ms, timeout_ms=timeout_ms, fencing_offset=reply.fencing_offset)
        if self.session.is_lost(self._now_ms):
            first_ms, _ = self._non_renewing_replies_ms or (self._now_ms, 0)
            self._non_renewing_replies_ms = (first_ms, self._now_ms)

    def _on_heartbeat_reply(self, reply: ControlReply | None) -> None:
        self._heartbeat_in_flight = False
        self._next_renewal_ms = NEVER_MS
        if self.state is BrokerState.STOPPED:
            return
        self._next_action_ms = self._now_ms + self._settings.heartbeat_interval_ms
        if not isinstance(reply, BrokerHeartbeatReply):
            self._next_action_ms = self._now_ms + REGISTRATION_RETRY_MS
            return
        if reply.error == ErrorCode.BROKER_ID_NOT_REGISTERED:
            self._next_action_ms = self._now_ms + REGISTRATION_RETRY_MS
            if self.state is BrokerState.PENDING_CONTROLLED_SHUTDOWN:
                self._stop("it was unregistered")
            return
        if reply.error != ErrorCode.NONE:
            self.outputs.append(observed("heartbeat-refused", error=reply.error.name))
            return
        self._renewed(reply, sent_ms=self._sent_ms, requested_ms=self._requested_timeout_ms)
        self._traffic.acknowledged()
        if self._unreported_failures():
            self._next_action_ms = self._now_ms + REGISTRATION_RETRY_MS
        self._update_fenced(reply.is_fenced)
        if self.session.state is SessionState.LAPSED and self.session.is_lost(self._now_ms):
            self._next_action_ms = min(self._next_action_ms, self._now_ms + LAPSED_HEARTBEAT_MS)
        if self.state is BrokerState.PENDING_CONTROLLED_SHUTDOWN:
            if reply.should_shutdown:
                self._stop("the controller let go")
            else:
                self._next_action_ms = self._now_ms + SHUTDOWN_HEARTBEAT_MS

    def _update_fenced(self, fenced: bool) -> None:
        if fenced != self.fenced:
            self.fenced = fenced
            self.outputs.append(observed("fenced" if fenced else "unfenced", broker_epoch=self.broker_epoch))
        if not fenced and self.state is BrokerState.RECOVERY:
            self.state = BrokerState.RUNNING
            self._claimed_clean_shutdown = False  # what is lost from now on is lost by this process
        if fenced and not self.shutting_down and self._ready():
            self._next_action_ms = min(self._next_action_ms, self._now_ms + REGISTRATION_RETRY_MS)

    def _stop(self, why: str) -> None:
        self.state = BrokerState.STOPPED
        self.session.stop_waiting()
        self.outputs.append(observed("broker-stopped", why=why))
