"""The broker's lifecycle: registration, unfencing, heartbeats and controlled shutdown.

Invariants
- A process (one incarnation) registers once and keeps its broker epoch until it exits. Only a restart changes the epoch.
- The broker asks to be unfenced only when its logs are open and it has applied the metadata up to its own registration (KIP-631).
  A fenced broker leads no partition.
- In a graceful shutdown, the broker requests a controlled shutdown. It stops when the controller confirms that it leads no partition,
  or after a deadline.
- The broker registers before its logs are open, and may claim a clean shutdown then. If recovery finds that data was lost, the broker
  retracts that claim before it is unfenced. If it has proved its other logs complete, it retracts the claim only for the incomplete ones.
- A process that is not registered within `initial.broker.registration.timeout.ms` exits, so that the operator notices.
- `session` tells whether a controller may have moved this broker's leaderships. The node is woken whenever the session state changes.
- Each heartbeat requests a session timeout that allows for recent delays (`broker.membership.adaptive_timeout`).
- An idle broker sends one heartbeat per round of the metadata quorum (`broker.membership.idle_mode`), or soon after a round is missed.

Sources: KIP-631 (registration, heartbeats), KIP-966 (previous broker epoch), KIP-841 (brokers that are shutting down stay out of the ISR).
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Collection
from typing import Protocol

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import DirectoryId, NodeId, PartitionKey, TopicId
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.broker.membership.adaptive_timeout import AdaptiveTimeout
from raftkafka.broker.membership.session import ControllerSession, SessionState
from raftkafka.broker.quorum.control_frames import ControlReply
from raftkafka.broker.quorum.controller_channel import ControllerChannel
from raftkafka.config.broker import BrokerSettings
from raftkafka.metadata.control_messages import (
    BrokerHeartbeat,
    BrokerHeartbeatReply,
    ListenerEndpoint,
    LogReport,
    RegisterBroker,
    RegisterBrokerReply,
)
from raftkafka.raft.config import HEARTBEAT_INTERVAL_MS, IDLE_HEARTBEAT_INTERVAL_MS
from raftkafka.replication.traffic import CountedTraffic, TrafficMeter

REGISTRATION_RETRY_MS = 50
SHUTDOWN_HEARTBEAT_MS = 20
LAPSED_HEARTBEAT_MS = 10
"""The delay before the next heartbeat when a response has not ended a session lapse. It is short because client requests are waiting."""
LATE_SESSIONS = 3
"""Responses may fail to renew the session for this many session timeouts before the broker asks to be fenced. They are usually late
because the nodes are busy with leader changes, and more leader changes would keep them busy."""
MAX_RENEWALS = 8
"""The maximum number of extra heartbeats that may be in flight in addition to the regular one."""
MISSED_ROUND_MS = 50
"""How long an idle broker waits for an overdue round of the metadata quorum before it sends its heartbeat anyway."""

_SESSION_EVENTS = {SessionState.VALID: "session-regained", SessionState.LAPSED: "session-lost", SessionState.EXPIRED: "session-expired"}


class BrokerState(enum.Enum):
    """The subset of Apache Kafka's broker states that this broker distinguishes."""

    STARTING = "starting"
    RECOVERY = "recovery"
    RUNNING = "running"
    PENDING_CONTROLLED_SHUTDOWN = "pending-controlled-shutdown"
    STOPPED = "stopped"


@attrs.frozen(kw_only=True)
class LifecycleSettings:
    """The identity with which the broker registers, and its intervals and timeouts."""

    node_id: NodeId
    cluster_id: str
    incarnation_id: bytes
    listeners: tuple[ListenerEndpoint, ...]
    rack: str | None
    directories: tuple[DirectoryId, ...]
    previous_broker_epoch: int
    config: BrokerSettings
    is_copy: bool = False
    earlier_incarnation_ids: tuple[bytes, ...] | None = None
    shutdown_timeout_ms: int = 10_000


class Traffic(Protocol):
    """The source of the partition traffic that heartbeats report (`replication.traffic`)."""

    def take(self, now_ms: int) -> CountedTraffic: ...

    def acknowledged(self) -> None: ...


@attrs.define(eq=False, repr=False)
class BrokerLifecycle:
    """Registers the broker with the controller, then sends heartbeats with its applied metadata offset. The heartbeats ask the controller
    to keep the broker fenced until `ready` returns true.
    """

    _read_settings: Callable[[], LifecycleSettings]
    _channel: ControllerChannel
    session: ControllerSession
    _applied_offset: Callable[[], int]
    _ready: Callable[[], bool]
    _timeout: AdaptiveTimeout
    _lost: Callable[[], bool] = lambda: False
    _incomplete: Callable[[], Collection[PartitionKey]] = tuple
    _unreported_failures: Callable[[int], tuple[DirectoryId, ...]] = lambda broker_epoch: ()
    _log_reports: Callable[[], tuple[LogReport, ...]] = tuple
    _followed_epoch: Callable[[], int] = lambda: -1
    _traffic: Traffic = attrs.field(factory=TrafficMeter)
    _before_registration: Callable[[], None] = lambda: None
    _on_outdated_files: Callable[[], None] = lambda: None

    state: BrokerState = BrokerState.STARTING
    broker_epoch: int = -1
    fenced: bool = True
    outputs: list[ObservedEvent] = attrs.field(factory=list)
    failure: str | None = None
    """The reason why the process must exit. It is set when no controller accepts the registration in time."""
    _settings: LifecycleSettings = attrs.field(init=False)
    _last_reply_said_fenced: bool = True
    _sent_ms: int = 0
    """The time at which the request in flight was sent."""
    _requested_timeout_ms: int = 0
    """The session timeout that the heartbeat in flight requested."""
    _registration_deadline_ms: int = NEVER_MS
    _claimed_clean_shutdown: bool = False
    """Whether the controller may believe that this broker still has all the data of its previous incarnation."""
    _retracted: frozenset[tuple[TopicId, int]] = frozenset()
    """The partitions for which the controller knows that this claim is false."""
    _registering: bool = False
    _heartbeat_in_flight: bool = False
    _renewals_in_flight: int = 0
    _non_renewing_replies_ms: tuple[int, int] | None = None
    """The arrival times of the first and the last response that did not end the current lapse."""
    _next_renewal_ms: int = NEVER_MS
    _next_action_ms: int = NEVER_MS
    _shutdown_deadline_ms: int = NEVER_MS
    _idle_delay_ms: int = 0
    """The delay of the next heartbeat that the last one announced."""
    _idle_until_ms: int = 0
    """The time at which the cluster stopped being idle, or `NEVER_MS` while it is idle."""
    _now_ms: int = 0

    @property
    def is_in_service(self) -> bool:
        """Whether the broker is running, unfenced and has a valid session."""
        return self.state is BrokerState.RUNNING and not self.fenced and self.session.state is SessionState.VALID

    @property
    def shutting_down(self) -> bool:
        return self.state in (BrokerState.PENDING_CONTROLLED_SHUTDOWN, BrokerState.STOPPED)

    @property
    def must_retract_clean_shutdown(self) -> bool:
        """Whether the broker has claimed a clean shutdown although its logs lost data. It then registers again to correct the claim."""
        return self._claimed_clean_shutdown and (self._lost() or not self._retracted.issuperset(self._incomplete()))

    @property
    def _interval_ms(self) -> int:
        """The heartbeat interval. It is shorter than configured if the controller's session timeout requires that."""
        return min(self._settings.config.broker_heartbeat_interval_ms, max(1, self.session.timeout_ms // 2))

    def start(self, now_ms: int) -> None:
        """Starts the registration. The settings are read only now because some of them come from the disk."""
        self._settings = self._read_settings()
        self._next_action_ms = now_ms
        self._registration_deadline_ms = now_ms + self._settings.config.initial_broker_registration_timeout_ms

    def metadata_applied(self, now_ms: int) -> None:
        """Handles newly applied metadata. A broker that is fenced or shutting down sends a heartbeat at once, because the controller may
        now unfence it or let it stop.
        """
        self.session.metadata_applied()
        if self.broker_epoch >= 0 and (self.fenced or self.shutting_down) and not self._heartbeat_in_flight:
            self._next_action_ms = min(self._next_action_ms, now_ms)

    def heartbeat_now(self, now_ms: int) -> None:
        """Sends the next heartbeat at once, for example to report a failed log directory."""
        if self.broker_epoch >= 0 and not self._heartbeat_in_flight:
            self._next_action_ms = min(self._next_action_ms, now_ms)

    def set_idle(self, is_idle: bool, now_ms: int) -> None:
        """Switches between one heartbeat per round of the metadata quorum and the configured interval."""
        self._idle_until_ms = NEVER_MS if is_idle else now_ms
        if not is_idle and self._idle_delay_ms:
            self._idle_delay_ms = 0
            self.heartbeat_now(max(now_ms, self._sent_ms + self._interval_ms))

    def join_round(self, now_ms: int, *, delay_ms: int) -> bool:
        """Sends the next heartbeat after `delay_ms`, unless the current round has had one. Returns whether it will be sent."""
        if self._heartbeat_in_flight or now_ms < self._sent_ms + IDLE_HEARTBEAT_INTERVAL_MS // 2:
            return False
        self.heartbeat_now(now_ms + delay_ms)
        self.tick(now_ms)
        return True

    def revoke_session(self, now_ms: int) -> None:
        """Revokes the session, because a controller may be about to fence this broker without waiting for the session to time out."""
        self.session.revoke(now_ms)
        self.heartbeat_now(now_ms)

    def stalled(self, duration_ms: int) -> None:
        """Handles a pause of this process that lasted `duration_ms`. That time does not count as a delay of the controller."""
        self.session.stalled(duration_ms)
        self._registration_deadline_ms += duration_ms
        if self._non_renewing_replies_ms is not None:
            first_ms, last_ms = self._non_renewing_replies_ms
            self._non_renewing_replies_ms = (first_ms + duration_ms, last_ms)

    def begin_shutdown(self, now_ms: int) -> None:
        """Asks the controller to move this broker's leaderships away. `state` becomes STOPPED when the process may exit."""
        if self.shutting_down:
            return
        if self.broker_epoch < 0 or not self._settings.config.controlled_shutdown_enable:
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
            self._stop("the controlled shutdown timed out")
            return
        if now_ms >= self._next_renewal_ms:
            self._renew(now_ms)
        if now_ms < self._next_action_ms:
            return
        self._next_action_ms = NEVER_MS
        if self.broker_epoch < 0 and now_ms >= self._registration_deadline_ms:
            self.failure = (
                f"no controller accepted the registration within {self._settings.config.initial_broker_registration_timeout_ms} ms"
            )
        elif self.broker_epoch < 0 or self.must_retract_clean_shutdown:
            self._register(now_ms)
        elif not self._heartbeat_in_flight:
            self._heartbeat(now_ms)

    @property
    def is_awaited_by_controller(self) -> bool:
        """Whether, as far as this broker knows, the controller waits for it to apply a change before it confirms that change.

        The controller stops waiting as soon as it reads a shutdown request, which is before this broker gets the response.
        """
        return not self._last_reply_said_fenced and not self.session.has_unapplied_fencing and not self.shutting_down

    def _wants_fence(self, timeout_ms: int) -> bool:
        """Returns whether the broker should ask to be fenced: its logs are not open yet, or the controller's responses keep arriving
        without renewing the session. In the second case the controller considers the broker alive although it serves no client. A broker
        that gets no responses at all needs no such request: it soon knows no controller and stops sending heartbeats.
        """
        first_ms, last_ms = self._non_renewing_replies_ms or (0, 0)
        return not self._ready() or last_ms - first_ms >= LATE_SESSIONS * timeout_ms

    def check_session(self, now_ms: int) -> None:
        """Updates the session state, and logs an event if the state changed."""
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
        self._before_registration()
        self._sent_ms = now_ms
        settings = self._settings
        is_clean = settings.previous_broker_epoch >= 0 and not self._lost()
        self._claimed_clean_shutdown = self._claimed_clean_shutdown or is_clean
        # The first request must prove the clean shutdown with the previous epoch, so only a later one can name the exceptions.
        incomplete = tuple(self._incomplete()) if is_clean and self.broker_epoch >= 0 else ()
        request = RegisterBroker(
            node_id=settings.node_id,
            cluster_id=settings.cluster_id,
            incarnation_id=settings.incarnation_id,
            listeners=settings.listeners,
            rack=settings.rack,
            directories=settings.directories,
            previous_broker_epoch=settings.previous_broker_epoch if is_clean and not incomplete else -1,
            may_be_copy=settings.is_copy,
            earlier_incarnation_ids=settings.earlier_incarnation_ids,
            incomplete_partitions=incomplete,
        )
        deadline_ms = min(now_ms + self._timeout.timeout_ms(now_ms), self._registration_deadline_ms)
        self._channel.request(request, lambda reply: self._registered(request, reply), deadline_ms=deadline_ms, is_timed=True)

    def _registered(self, request: RegisterBroker, reply: ControlReply | None) -> None:
        self._registering = False
        if self.state is BrokerState.STOPPED:
            return
        if not isinstance(reply, RegisterBrokerReply) or reply.error != ErrorCode.NONE:
            if isinstance(reply, RegisterBrokerReply):
                self.outputs.append(observed("registration-rejected", error=reply.error.name, message=reply.message))
            self._next_action_ms = self._now_ms + REGISTRATION_RETRY_MS
            return
        if reply.has_outdated_files:
            self._on_outdated_files()
        self.broker_epoch = reply.broker_epoch
        self._retracted = frozenset(request.incomplete_partitions)
        self._claimed_clean_shutdown = request.previous_broker_epoch >= 0 or bool(self._retracted)
        self._registration_deadline_ms = NEVER_MS  # A retraction may come much later.
        if self.state is BrokerState.STARTING:  # A retraction must not end a controlled shutdown.
            self.state = BrokerState.RECOVERY
        self.session.registered(self._sent_ms, timeout_ms=reply.session_timeout_ms)
        self.outputs.append(observed("registered", broker_epoch=reply.broker_epoch))
        self._next_action_ms = self._now_ms

    def _heartbeat(self, now_ms: int) -> None:
        self._heartbeat_in_flight = True
        self._sent_ms = now_ms
        self._next_renewal_ms = now_ms + self._interval_ms
        self._idle_delay_ms = IDLE_HEARTBEAT_INTERVAL_MS - self._interval_ms if self._idle_until_ms == NEVER_MS else 0
        counted = self._traffic.take(now_ms)
        timeout_ms = self._requested_timeout_ms = self._timeout.timeout_ms(now_ms)
        request = BrokerHeartbeat(
            node_id=self._settings.node_id,
            broker_epoch=self.broker_epoch,
            applied_offset=self._applied_offset(),
            want_fence=self._wants_fence(timeout_ms),
            followed_epoch=self._followed_epoch(),
            want_shutdown=self.state is BrokerState.PENDING_CONTROLLED_SHUTDOWN,
            offline_directories=self._unreported_failures(self.broker_epoch),
            interval_ms=counted.interval_ms,
            traffic=counted.traffic,
            rest=counted.rest,
            wanted_timeout_ms=timeout_ms if timeout_ms > self._timeout.minimum_ms else 0,
            own_timeout_ms=self._timeout.minimum_ms,
            idle_delay_ms=self._idle_delay_ms,
            logs=self._log_reports() if self._ready() else (),
        )
        self._channel.request(request, self._on_heartbeat_reply, deadline_ms=now_ms + timeout_ms, is_timed=not request.want_shutdown)

    def _renew(self, now_ms: int) -> None:
        """Sends an extra heartbeat that only renews the session, while the regular one is in flight. On a slow network the session would
        otherwise lapse before each response arrives.
        """
        self._next_renewal_ms = NEVER_MS
        if not self._heartbeat_in_flight or self.state is not BrokerState.RUNNING:
            return
        # The renewals that may be in flight together must span a whole lease.
        self._next_renewal_ms = now_ms + max(self._interval_ms, self.session.timeout_ms // (MAX_RENEWALS + 2))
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
            own_timeout_ms=self._timeout.minimum_ms,
        )

        def renewed(reply: ControlReply | None) -> None:
            self._renewals_in_flight -= 1
            if isinstance(reply, BrokerHeartbeatReply) and reply.error == ErrorCode.NONE and self.state is not BrokerState.STOPPED:
                self._renewed(reply, sent_ms=now_ms, requested_ms=timeout_ms)

        self._channel.request(request, renewed, deadline_ms=now_ms + timeout_ms, is_timed=True)

    def _renewed(self, reply: BrokerHeartbeatReply, *, sent_ms: int, requested_ms: int) -> None:
        """Renews the session from a heartbeat response. The lease is longer than this broker requested only if the metadata records
        that, because the next controller may be configured with a shorter timeout than the current one.
        """
        self._last_reply_said_fenced = reply.is_fenced
        # A quorum that is slow to confirm the controller uses up the lease just as a slow response does.
        # The quorum's rounds stay long until its leader learns that this broker is no longer idle.
        was_idle = self._idle_until_ms and self._now_ms - 2 * IDLE_HEARTBEAT_INTERVAL_MS < self._idle_until_ms
        self._timeout.observe(reply.quorum_silence_ms - (IDLE_HEARTBEAT_INTERVAL_MS if was_idle else HEARTBEAT_INTERVAL_MS), self._now_ms)
        timeout_ms = min(reply.session_timeout_ms or self._timeout.minimum_ms, max(requested_ms, reply.recorded_timeout_ms))
        self.session.renew(sent_ms - reply.quorum_silence_ms, timeout_ms=timeout_ms, fencing_offset=reply.fencing_offset)
        if self.session.is_lost(self._now_ms):
            first_ms, _ = self._non_renewing_replies_ms or (self._now_ms, 0)
            self._non_renewing_replies_ms = (first_ms, self._now_ms)

    def _on_heartbeat_reply(self, reply: ControlReply | None) -> None:
        self._heartbeat_in_flight = False
        self._next_renewal_ms = NEVER_MS
        if self.state is BrokerState.STOPPED:
            return
        self._next_action_ms = self._now_ms + self._interval_ms
        if not isinstance(reply, BrokerHeartbeatReply):
            self._next_action_ms = self._now_ms + REGISTRATION_RETRY_MS
            return
        if reply.error == ErrorCode.BROKER_ID_NOT_REGISTERED:
            self._next_action_ms = self._now_ms + REGISTRATION_RETRY_MS
            if self.state is BrokerState.PENDING_CONTROLLED_SHUTDOWN:
                self._stop("the broker was unregistered")
            return
        if reply.error != ErrorCode.NONE:
            self.outputs.append(observed("heartbeat-rejected", error=reply.error.name))
            return
        self._renewed(reply, sent_ms=self._sent_ms, requested_ms=self._requested_timeout_ms)
        self._traffic.acknowledged()
        self._next_action_ms = self._now_ms + self._interval_ms  # The response may have changed the session timeout.
        if self._idle_delay_ms:
            self._next_action_ms = self._sent_ms + IDLE_HEARTBEAT_INTERVAL_MS + MISSED_ROUND_MS
        if self._unreported_failures(self.broker_epoch):
            self._next_action_ms = self._now_ms + REGISTRATION_RETRY_MS
        self._update_fenced(reply.is_fenced)
        if self.session.state is SessionState.LAPSED and self.session.is_lost(self._now_ms):
            self._next_action_ms = min(self._next_action_ms, self._now_ms + LAPSED_HEARTBEAT_MS)
        if self.state is BrokerState.PENDING_CONTROLLED_SHUTDOWN:
            if reply.should_shutdown:
                self._stop("the controlled shutdown is complete")
            else:
                self._next_action_ms = self._now_ms + SHUTDOWN_HEARTBEAT_MS

    def _update_fenced(self, fenced: bool) -> None:
        if fenced != self.fenced:
            self.fenced = fenced
            self.outputs.append(observed("fenced" if fenced else "unfenced", broker_epoch=self.broker_epoch))
        if not fenced and self.state is BrokerState.RECOVERY:
            self.state = BrokerState.RUNNING
            self._claimed_clean_shutdown = False  # Any later data loss belongs to this incarnation.
        if fenced and not self.shutting_down and self._ready():
            self._next_action_ms = min(self._next_action_ms, self._now_ms + REGISTRATION_RETRY_MS)

    def _stop(self, why: str) -> None:
        self.state = BrokerState.STOPPED
        self.session.stop_waiting()
        self.outputs.append(observed("broker-stopped", why=why))
