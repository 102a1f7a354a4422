"""One Kafka node as a state machine without I/O. It takes frames, timer ticks and completed writes, and returns effects.

The runtime (`server` or `simulation`) drives it as `broker.node_port` describes. Each component is a state machine of its own:

    raft ──committed entries──▶ metadata image ──delta──▶ replicas, groups, controller
    client frames ──▶ router ──▶ handlers ──▶ replicas | groups | channel ──▶ active controller (on this node or another)

`_list_components` names every component once; `broker.component_list` explains the entries.

Invariants
- Only `process_pending` moves outputs from one component to another, so no component is ever re-entered.
- The replicas see no metadata until this broker has applied its own registration, so it never assumes an outdated leader role (KIP-631).
  The broker serves no client until it is unfenced.
- While the broker's session is lapsed, new client requests wait before they reach the router (`broker.requests.held_requests`).
- The metadata image reflects the metadata log up to its high watermark. Only the controller knows about uncommitted records.
- An event calls `mark_dirty`, so that `process_pending` runs all components and their deadlines are read again. The exceptions are the
  fast paths, which make up nearly all events. Produce requests, Fetch requests, fetch responses and replica timers run only the replicas,
  and a Raft message that only causes other Raft messages runs only Raft. Opening a connection or queueing a frame runs nothing.
"""

from __future__ import annotations

import operator
import random
from collections import deque
from collections.abc import Callable, Iterable

from raftkafka.base.disk import Disk, Persist
from raftkafka.base.effect_queue import OrderedEffectQueue
from raftkafka.base.errors import DecodeError, DiskError, PeerError
from raftkafka.base.ids import NO_NODE, NodeId
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.base.texts import phrase
from raftkafka.broker.component_list import Component, ComponentList, Stage, Timers, timers_of, wall_clock_timers_of
from raftkafka.broker.components import Components, Ports, build_components
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.broker.coordinators.transaction_bridge import TransactionBridge
from raftkafka.broker.effects import CloseConnection, Flush, Halt, LinkId, NodeEffect
from raftkafka.broker.membership.idle_mode import IdleMode
from raftkafka.broker.membership.session import SessionState
from raftkafka.broker.membership.shutdown import Shutdown, Step
from raftkafka.broker.metrics.request_counts import rounded
from raftkafka.broker.network.authentication_state import SaslState
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.quorum.control_frames import ControlMessage, ControlReply, ControlRequest, RaftFrame
from raftkafka.broker.quorum.control_links import Received
from raftkafka.broker.quorum.metadata_publisher import MetadataEffect, MetadataPublisher
from raftkafka.broker.quota.muted_connections import MutedConnections
from raftkafka.broker.replicas.damage_watch import DamageWatch
from raftkafka.broker.replicas.fetch_links import LINK_PREFIX as FETCH_LINK_PREFIX
from raftkafka.broker.replicas.fetch_links import FetchLinks
from raftkafka.broker.replicas.replica_bridge import ReplicaBridge
from raftkafka.broker.requests.early_requests import EarlyRequests
from raftkafka.broker.requests.held_requests import HeldRequests
from raftkafka.coordinator.timers import Instant
from raftkafka.metadata.control_messages import MetadataApplied
from raftkafka.raft import effects as raft_effects
from raftkafka.raft.lease import MIN_SLEEP_MS, host_woke
from raftkafka.raft.rejoining import ADVICE as REJOINING_ADVICE
from raftkafka.raft.voters import VoterSet
from raftkafka.storage.directories.meta_properties import MetaProperties

SERVING = Step.SERVING
"""A module-level alias, because the node checks the step after every event and looking up an enum member on its class is slow."""

EARLY_WAIT_MS = 1_000
"""How long after its start a broker that is still opening its logs keeps client requests waiting, before it disconnects the clients."""
OPENING_LOGS = "the broker is still opening its logs; the client should use another broker"


class BrokerNode:
    """A broker, a controller or both. `broker.node_port.NodePort` describes the contract of each method."""

    def __init__(
        self,
        *,
        config: BrokerConfig,
        disk: Disk,
        rng: random.Random,
        meta: MetaProperties,
        request_timer: Callable[[], int] | None = None,
        clock_ms: Callable[[], int] | None = None,
    ) -> None:
        """`request_timer` and `clock_ms` (the clock behind `now_ms`) measure how long work takes. The simulator omits them, because work
        takes no virtual time.
        """
        self._wall_offset_ms = 0
        self.config = config
        self._effects: list[NodeEffect] = []
        self._to_flush: list[Connection] = []
        self._local: deque[tuple[int, ControlRequest]] = deque()
        self._replies: deque[tuple[NodeId, int, ControlReply]] = deque()
        self._tokens: dict[int, tuple[str, int, int]] = {}
        """The `Persist` effects in flight, by token: the owner ("raft" or "logs"), the owner's own token, and the start time."""
        self._next_token = 1
        self._now_ms = self._started_ms = 0
        self._clock_ms = clock_ms or (lambda: self._now_ms)
        self._muted = MutedConnections(serve=self._serve_frames, unmuted=self._schedule_flush, deadline_changed=self.mark_dirty)
        self._components: Components = build_components(
            config=config,
            disk=disk,
            rng=rng,
            meta=meta,
            ports=Ports(
                emit=self._effects.append,
                schedule_flush=self._schedule_flush,
                send_control=self._send_request,
                peer_restarted=self._peer_restarted,
                peer_unreachable=self._peer_unreachable,
                peer_connected=self._peer_connected,
                muted=self._muted,
                clock=lambda: self._now_ms,
            ),
            request_timer=request_timer,
            clock_ms=clock_ms,
        )
        self._share = self._components.services.share
        self._transactions = TransactionBridge(self._components)
        self._metadata = MetadataPublisher(self._components, self._transactions)
        self._early = EarlyRequests()
        self._held = HeldRequests()
        self._session = self._components.lifecycle.session if self._components.lifecycle is not None else None
        self._session_state = SessionState.VALID
        """The session state of which the other components were last notified."""
        self._stalls = self._components.stalls
        self.idle_mode = IdleMode(
            raft=self._components.raft,
            lifecycle=self._components.lifecycle,
            replicas=self._components.replicas,
            timeout=self._components.timeout,
            heartbeat_interval_ms=config.broker_heartbeat_interval_ms,
        )
        self._fetch_links = FetchLinks(self._components.replicas, node_id=config.node_id, emit=self._effects.append)
        self._replication = ReplicaBridge(self._components, self._fetch_links, emit=self._effects.append)
        self._shutdown = Shutdown(self._components, self._effects.append)
        self._log_queue: OrderedEffectQueue[ObservedEvent] = OrderedEffectQueue()
        self._list = ComponentList(self._list_components())
        self.stopped = False
        """Whether a graceful shutdown has completed."""
        self._dirty = True
        """Whether `process_pending` must run every component."""
        self._round_made_progress = False
        self._listed_deadline_ms: int | None = None
        """The cached earliest deadline in `_list.deadlines`, or None if it must be recomputed."""

    def _list_components(self) -> list[Component]:
        """Returns an entry for every component, in the order in which their timers run."""
        components = self._components
        controller = components.controller
        host = components.controller_host
        lifecycle = components.lifecycle
        directories = components.directories

        def with_instant(process_pending: Callable[[Instant], bool]) -> Callable[[int], bool]:
            return lambda now_ms: process_pending(Instant(now_ms, now_ms + self._wall_offset_ms))

        return [
            Component(process_pending=self._process_control_messages, stage=Stage.METADATA),
            # The fast paths change the deadlines of Raft and of the replicas, so `next_deadline_ms` reads these two directly.
            Component(Timers(components.raft.tick, next_deadline_ms=None), self._process_raft, stage=Stage.METADATA),
            Component(process_pending=self._process_metadata, stage=Stage.METADATA),
            Component(timers_of(components.links)),
            Component(timers_of(components.channel)),
            Component(timers_of(components.services.suspects)),
            Component(timers_of(controller), drain=None if controller is None else controller.drain, stage=Stage.MEMBERSHIP),
            Component(timers_of(None if host is None else host.voter_changes)),
            Component(timers_of(components.voter_auto_join)),
            Component(process_pending=self.idle_mode.process_pending, stage=Stage.MEMBERSHIP),
            Component(timers_of(lifecycle), None if lifecycle is None else self._process_lifecycle, stage=Stage.MEMBERSHIP),
            Component(timers_of(directories), None if directories is None else directories.process_pending),
            # The lifecycle's deadline includes the session's.
            Component(Timers(self._apply_session_state, next_deadline_ms=None), self._release_requests, stage=Stage.REQUESTS),
            Component(wall_clock_timers_of(components.router.order)),
            Component(wall_clock_timers_of(components.logs), self._process_logs, stage=Stage.STORAGE),
            Component(Timers(components.replicas.tick, next_deadline_ms=None, uses_wall_clock=True)),
            Component(wall_clock_timers_of(components.groups), drain=components.groups.drain),
            Component(wall_clock_timers_of(components.transactions), drain=components.transactions.drain),
            Component(process_pending=with_instant(self._transactions.process_pending), stage=Stage.COORDINATORS),
            Component(wall_clock_timers_of(self._share), with_instant(self._share.process_pending), stage=Stage.COORDINATORS),
            Component(process_pending=DamageWatch(components).process_pending, stage=Stage.COORDINATORS),
            Component(timers_of(components.peers)),
            Component(timers_of(self._muted)),
            Component(wall_clock_timers_of(components.authenticator)),
            Component(Timers(components.scheduler.run, components.scheduler.next_deadline_ms)),
            # `process_pending` advances the shutdown, so its deadline only has to wake the node.
            Component(Timers(tick=None, next_deadline_ms=self._shutdown.next_deadline_ms)),
        ]

    @property
    def components(self) -> Components:
        """The node's components, for invariant checks and status pages. Callers must not modify them."""
        return self._components

    # Events

    @property
    def now_ms(self) -> int:
        """The time of the latest input."""
        return self._now_ms

    @property
    def wall_offset_ms(self) -> int:
        """The wall-clock time minus `now_ms`. A step forward is the only sign that the host has slept, so it ends this node's leases."""
        return self._wall_offset_ms

    @wall_offset_ms.setter
    def wall_offset_ms(self, offset_ms: int) -> None:
        step_ms, self._wall_offset_ms = offset_ms - self._wall_offset_ms, offset_ms
        components = self._components
        for log in (components.group_log, components.transaction_log, self._share.log):
            log.wall_offset_ms = offset_ms
        if step_ms >= MIN_SLEEP_MS and self._started_ms:
            self.mark_dirty()
            woke_ms = self._now_ms + 1  # messages that the latest input caused were sent before the sleep
            host_woke(components.raft.state, woke_ms)
            if components.lifecycle is not None:
                components.lifecycle.revoke_session(woke_ms)

    def start(self, now_ms: int, wall_ms: int) -> None:
        """Joins the metadata quorum at once and opens the logs in a background task. The broker stays fenced until the logs are open."""
        self.mark_dirty()
        self.wall_offset_ms = wall_ms - now_ms
        self._now_ms = self._started_ms = self._components.counts.started_ms = now_ms
        components = self._components
        for name in sorted(rule.value for rule in self.config.disabled_rules):
            self._effects.append(observed("rule-broken", rule=name))
        components.logs.identify()
        components.scheduler.add(components.logs.loading())
        components.raft.start(now_ms)
        components.counts.commits.seen_end_offset = components.raft.state.log.end_offset
        components.counts.started_from_snapshot = components.raft.state.snapshot is not None
        components.links.start(_addresses_of(components.raft.state.voters), now_ms)
        if components.lifecycle is not None:
            components.lifecycle.start(now_ms)

    def connection_opened(self, conn: Connection) -> None:
        """Counts the connection and, on a SASL listener, creates its authentication state."""
        self._components.counts.open_connections[conn.listener] += 1
        self._components.counts.opened_connections[conn.listener] += 1
        conn.number = self._components.counts.opened_connections[conn.listener]
        if self._components.authenticator is not None:
            self._components.authenticator.opened(conn)

    def frame_received(self, conn: Connection, frame: memoryview, now_ms: int) -> None:
        self._now_ms = now_ms
        if conn.sasl is not None and self._handle_authentication(conn, conn.sasl, frame, now_ms):
            return
        if conn.listener == self.config.controller_listener_name:
            self._received(self._components.links.connection_frame(conn, frame), now_ms)
        elif conn.is_held:
            self._held.hold(conn, frame)
        elif conn.muted:
            self._muted.hold(conn, frame)
        elif self._metadata.serving:
            session = self._session
            if session is not None and session.is_lost(now_ms) and not (conn.is_follower or session.is_expired(now_ms)):
                self.mark_dirty()
                self._held.hold(conn, frame)
                return
            is_produce_or_fetch = self._components.router.handle(conn, frame, now_ms, now_ms + self._wall_offset_ms)
            if not is_produce_or_fetch:
                self.mark_dirty()
        elif self._should_disconnect_clients(now_ms):
            raise PeerError(OPENING_LOGS)
        else:
            self._early.hold(conn, frame)

    def _handle_authentication(self, conn: Connection, sasl: SaslState, frame: memoryview, now_ms: int) -> bool:
        """Passes a frame to the authenticator, and returns whether the authenticator consumed it.

        If the frame has to wait (for example, because the broker has not loaded its users yet), this only checks that the connection may
        send it.
        """
        authenticator = self._components.authenticator
        assert authenticator is not None
        if conn.muted or conn.is_held or not (sasl.is_controller_listener or self._metadata.serving):
            authenticator.check(sasl, frame)
            return False
        if not sasl.principal or sasl.exchange is not None:
            self.mark_dirty()  # A failed authentication sets a timer for its delayed response.
        try:
            return authenticator.take(conn, sasl, frame, now_ms, now_ms + self._wall_offset_ms)
        except (DecodeError, PeerError):
            raise
        except Exception as error:
            self._components.services.failures.contain(error, part="login", peer=conn.peer)
            raise PeerError("authentication failed because of an internal error on this node") from None

    def connection_closed(self, conn: Connection, now_ms: int) -> None:
        self.mark_dirty()
        self._now_ms = now_ms
        self._components.counts.open_connections[conn.listener] -= 1
        conn.closed = True
        self._muted.closed(conn)
        self._share.connection_closed(conn, now_ms)
        node_id = self._components.links.connection_closed(conn)
        if node_id is not None:
            self._connection_lost(node_id, now_ms)
            if not self._components.links.dials(node_id):
                self._probe(node_id)

    def link_opened(self, link_id: LinkId, now_ms: int) -> None:
        self.mark_dirty()
        self._now_ms = now_ms
        if self._components.links.owns(link_id):
            self._components.links.link_opened(link_id, now_ms)
            self._components.channel.connection_opened()
        elif self._components.peers.owns(link_id):
            self._components.peers.link_opened(link_id)
        else:
            self._fetch_links.link_opened(link_id, now_ms)

    def link_frame(self, link_id: LinkId, frame: memoryview, now_ms: int) -> None:
        self._now_ms = now_ms
        if link_id.startswith(FETCH_LINK_PREFIX):
            self._fetch_links.link_frame(link_id, frame, now_ms)
            return
        if self._components.links.owns(link_id):
            self._received(self._components.links.link_frame(link_id, frame), now_ms)
        else:
            self.mark_dirty()
            self._components.peers.link_frame(link_id, frame)

    def link_closed(self, link_id: LinkId, *, refused: bool, now_ms: int) -> None:
        self.mark_dirty()
        self._now_ms = now_ms
        if self._components.peers.owns(link_id):
            self._components.peers.link_closed(link_id)
            return
        if not self._components.links.owns(link_id):
            self._fetch_links.link_closed(link_id, now_ms)
            return
        node_id = self._components.links.link_closed(link_id, refused=refused, now_ms=now_ms)
        if node_id is not None:
            self._connection_lost(node_id, now_ms)

    def persisted(self, token: int, now_ms: int) -> None:
        self.mark_dirty()
        self._now_ms = now_ms
        owner, own_token, since_ms = self._tokens.pop(token)
        if owner == "raft":
            self._components.raft.persisted(own_token, now_ms)
        else:
            self._components.counts.flushes[rounded(now_ms - since_ms)] += 1
            self._log_queue.persisted(own_token)
            self._components.logs.persisted(own_token)

    def persist_failed(self, token: int, error: DiskError, now_ms: int) -> None:
        """Takes the affected logs offline. The node halts if it cannot persist its vote or its metadata log, or if no usable log directory
        is left.
        """
        self.mark_dirty()
        owner, own_token, _ = self._tokens.pop(token)
        if owner == "logs":
            self._log_queue.persisted(own_token)
            self._components.logs.persist_failed(own_token, error)
        else:
            self._effects.append(Halt(phrase("reasons.metadata-log-failed", error=error)))

    def tick(self, now_ms: int) -> None:
        self._now_ms = now_ms
        components, wall_ms = self._components, now_ms + self._wall_offset_ms
        if now_ms > self._stalls.watch_ms:
            self._stalled(now_ms)
        self._stalls.ticked()
        if now_ms < components.raft.next_deadline_ms() and now_ms < self._earliest_listed_deadline_ms():
            components.replicas.tick(now_ms, wall_ms)
            return
        self.mark_dirty()
        components.raft.set_slack(components.timeout.extra_ms(now_ms) // 2)
        for tick, uses_wall_clock in self._list.ticks:
            if uses_wall_clock:
                tick(now_ms, wall_ms)
            else:
                tick(now_ms)

    def _stalled(self, now_ms: int) -> None:
        """Handles a call that came late because the process was paused. Components that time the silence of other nodes
        exclude the pause.
        """
        components = self._components
        self.mark_dirty()
        components.timeout.observe(self._stalls.overdue_ms(now_ms), now_ms)
        duration_ms = self._stalls.notice(now_ms)
        components.raft.stalled(duration_ms, now_ms)
        if components.controller is not None:
            components.controller.stalled(duration_ms, now_ms)
        if components.lifecycle is not None:
            components.lifecycle.stalled(duration_ms)

    def _apply_session_state(self, now_ms: int) -> bool:
        """Notifies the components of a new session state, and serves the held requests if a lapse is over. Returns whether it did either.

        The coordinators' timers run last, so that a group member whose heartbeat was held is not removed before that heartbeat is served.
        """
        components, session = self._components, self._session
        if session is None or components.lifecycle is None:
            return False
        components.lifecycle.check_session(now_ms)
        releases = bool(self._held) and (session.is_expired(now_ms) or not session.is_lost(now_ms))
        if session.state is self._session_state and not releases:
            return False
        self._session_state = session.state
        wall_ms = now_ms + self._wall_offset_ms
        components.replicas.check_session(now_ms)
        for connection, frames in self._held.release() if releases else ():
            self._schedule_flush(connection)
            self._serve_frames(connection, frames, now_ms)
        components.groups.tick(now_ms=now_ms, wall_ms=wall_ms)
        components.transactions.tick(now_ms=now_ms, wall_ms=wall_ms)
        self._share.tick(now_ms, wall_ms)
        return True

    def next_deadline_ms(self) -> int:
        components = self._components
        listed_ms = self._listed_deadline_ms or self._earliest_listed_deadline_ms()
        deadline_ms = min(listed_ms, components.raft.next_deadline_ms(), components.replicas.next_deadline_ms())
        self._stalls.expect(deadline_ms, self._now_ms)
        return deadline_ms

    def _earliest_listed_deadline_ms(self) -> int:
        """Returns the earliest deadline of the components that have no fast path. It changes only when the node is dirty."""
        if self._listed_deadline_ms is None:
            self._listed_deadline_ms = min(map(operator.call, self._list.deadlines))
        return self._listed_deadline_ms

    def begin_shutdown(self, now_ms: int) -> None:
        self.mark_dirty()
        self._shutdown.begin(now_ms)

    def process_pending(self, now_ms: int) -> list[NodeEffect]:
        """Moves outputs between the components until none is left, and returns the effects that the runtime must execute."""
        self._now_ms = now_ms
        if now_ms > self._stalls.watch_ms:
            self._stalled(now_ms)
        components, is_stopping = self._components, self._shutdown.step is not SERVING

        # The fast paths: the replicas and Raft run alone, unless they have work for another component.
        moved = self._replication.process_pending(now_ms, now_ms + self._wall_offset_ms)
        if moved or is_stopping or components.logs.has_pending_work or self._transactions.local_requests:
            self.mark_dirty()
        if not self._dirty and components.raft.has_new_input and self._process_raft(now_ms):
            self.mark_dirty()

        if self._dirty:
            self._process_all(now_ms)
        if is_stopping:
            self._advance_shutdown(now_ms)

        effects = self._effects[:]
        self._effects.clear()
        if components.logs.failure is not None:
            return [*(effect for effect in effects if isinstance(effect, ObservedEvent)), Halt(components.logs.failure)]
        if self._to_flush:
            components.services.requests.count_responses(self._to_flush, now_ms)
            for connection in self._to_flush:
                connection.flush_scheduled = False
                effects.append(Flush(connection))
                if components.router.order.schedule_next(connection, now_ms):
                    self._listed_deadline_ms = None
            self._to_flush.clear()
        return effects

    # Processing pending work

    def mark_dirty(self) -> None:
        """Makes the next `process_pending` run every component, and invalidates the cached deadline."""
        self._dirty = True
        self._listed_deadline_ms = None

    def _advance_shutdown(self, now_ms: int) -> None:
        """Takes the steps of the shutdown that need no waiting, and runs every component after each of them."""
        while self._shutdown.advance(now_ms):
            self.mark_dirty()
            self._replication.process_pending(now_ms, now_ms + self._wall_offset_ms)
            self._process_all(now_ms)
        self.stopped = self._shutdown.step is Step.STOPPED

    def _process_all(self, now_ms: int) -> None:
        """Runs every component, in as many rounds as their outputs need."""
        wall_ms = now_ms + self._wall_offset_ms
        while self._dirty:
            moved = self._process_round(now_ms)
            moved = self._replication.process_pending(now_ms, wall_ms) or moved
            self._dirty = moved or bool(self._transactions.local_requests)

    def _process_round(self, now_ms: int) -> bool:
        """Runs every component but the replicas once. Returns whether another round is needed."""
        self._round_made_progress = False
        for process_pending, drain in self._list.round:
            if process_pending is not None and process_pending(now_ms):
                self._round_made_progress = True
            if drain is not None:
                self._effects.extend(drain())
        return self._round_made_progress or bool(self._local)

    def _process_control_messages(self, now_ms: int) -> bool:
        """Serves one request that this node sent to its own controller, and delivers all replies of that controller."""
        moved = False
        if self._local:
            correlation_id, request = self._local.popleft()
            self._serve(self.config.node_id, correlation_id, request, now_ms)
            moved = True
        while self._replies:
            to, correlation_id, reply = self._replies.popleft()
            self._deliver_reply(to, correlation_id, reply, now_ms)
            moved = True
        return moved

    def _process_metadata(self, now_ms: int) -> bool:
        if not self._metadata.process_pending(now_ms):
            return False
        self._announce_applied(now_ms)
        return True

    def _release_requests(self, now_ms: int) -> bool:
        """Serves the client requests that no longer have to wait for the session or for the broker's start."""
        # After new metadata, the replicas must pass new leaderships on to the coordinators before any held request is served.
        # They do that between two rounds.
        moved = not self._round_made_progress and self._apply_session_state(now_ms)
        if not self._early:
            return moved
        if self._metadata.serving:
            self._serve_early(now_ms)
            moved = True
        elif self._should_disconnect_clients(now_ms):
            for connection, _ in self._early.take():
                self._close(connection, OPENING_LOGS)
        return moved

    def _process_logs(self, _now_ms: int) -> None:
        for log_output in self._components.logs.drain():
            self._log_queue.push(log_output)
        for log_output in self._log_queue.take():
            self._emit_mapped("logs", log_output)

    def _process_lifecycle(self, now_ms: int) -> bool:
        lifecycle = self._components.lifecycle
        assert lifecycle is not None
        moved = bool(lifecycle.outputs)
        if moved:
            self._effects.extend(lifecycle.outputs)
            lifecycle.outputs.clear()
            lifecycle.tick(now_ms)
        if lifecycle.failure is not None:
            advice = f". This node has not rejoined the quorum: {REJOINING_ADVICE}" if self._components.raft.state.is_rejoining else ""
            self._effects.append(Halt(lifecycle.failure + advice))
        return moved

    def _should_disconnect_clients(self, now_ms: int) -> bool:
        """Returns whether opening the logs takes so long that clients should try another broker. If there is no other broker, they stay
        connected, because a client backs off longer after each closed connection.
        """
        if self._components.logs.ready or now_ms < self._started_ms + EARLY_WAIT_MS:
            return False
        return any(broker.node_id != self.config.node_id for broker in self._components.services.alive_brokers())

    def _serve_early(self, now_ms: int) -> None:
        for connection, frame in self._early.take():
            self._serve_frames(connection, (frame,), now_ms)

    def _serve_frames(self, connection: Connection, frames: Iterable[bytes | bytearray], now_ms: int) -> None:
        """Serves requests that have been waiting. A malformed request closes the connection."""
        try:
            for frame in frames:
                self.frame_received(connection, memoryview(frame), now_ms)
        except (DecodeError, PeerError) as error:
            self._close(connection, str(error))

    def _process_raft(self, now_ms: int) -> bool:
        """Handles Raft's outputs. Returns whether they included anything but messages, which leave the node and affect no
        other component.
        """
        components = self._components
        moved = False
        for output in components.raft.drain():
            if isinstance(output, raft_effects.SendMessage):
                components.links.send(output.to, RaftFrame(message=output.message))
            else:
                self._raft_output(output, now_ms)
                moved = True
        return moved

    def _raft_output(
        self, output: Persist | ObservedEvent | raft_effects.LeaderChanged | raft_effects.VotersChanged | MetadataEffect, now_ms: int
    ) -> None:
        match output:
            case Persist() | ObservedEvent():
                self._emit_mapped("raft", output)
            case raft_effects.LeaderChanged():
                leader = output.leader if output.leader is not None else NO_NODE
                self._effects.append(observed("metadata-leader", epoch=output.epoch, leader=leader))
                self._components.channel.controller_changed(leader)
                self._components.links.leader_changed(output.leader, now_ms)
                self._quorum_changed(now_ms)
            case raft_effects.VotersChanged():
                self._components.links.voters_changed(_addresses_of(output.voters))
                self._quorum_changed(now_ms)
                self._effects.append(observed("voters", voters=",".join(map(str, sorted(output.voters)))))
            case _:
                self._take_metadata(output, now_ms)

    def _quorum_changed(self, now_ms: int) -> None:
        if self._components.voter_auto_join is not None:
            self._components.voter_auto_join.quorum_changed(now_ms)

    def _take_metadata(self, output: MetadataEffect, now_ms: int) -> None:
        self._metadata.take(output, now_ms)
        if isinstance(output, raft_effects.LeadershipLost) and self._components.controller_host is not None:
            self._components.controller_host.voter_changes.lost_leadership()

    def _emit_mapped(self, owner: str, output: Persist | ObservedEvent) -> None:
        if isinstance(output, Persist):
            token = self._next_token
            self._next_token += 1
            self._tokens[token] = (owner, output.token, self._now_ms)
            self._effects.append(Persist(token, output.writes, output.syncs))
        else:
            self._effects.append(output)

    def _announce_applied(self, now_ms: int) -> None:
        """Reports the applied metadata offset to the controller, which responds to CreateTopics only when all live brokers
        know the topic.
        """
        components = self._components
        if components.lifecycle is None or components.lifecycle.broker_epoch < 0:
            return
        components.lifecycle.metadata_applied(now_ms)
        components.lifecycle.tick(now_ms)
        message = MetadataApplied(
            node_id=self.config.node_id,
            broker_epoch=components.lifecycle.broker_epoch,
            applied_offset=components.services.metadata.applied_offset,
        )
        controller = components.channel.controller
        if controller == self.config.node_id:
            self._metadata_applied(message, now_ms)
        elif controller != NO_NODE:
            components.links.send(controller, message)

    def _metadata_applied(self, message: MetadataApplied, now_ms: int) -> None:
        if self._components.controller is not None:
            self._components.controller.metadata_applied(message.node_id, message.broker_epoch, message.applied_offset, now_ms)

    # Messages between nodes

    def _received(self, received: Received | None, now_ms: int) -> None:
        if received is not None and isinstance(received.message, RaftFrame):
            self._components.raft.receive(received.source, received.message.message, now_ms)
            if self.idle_mode.raft_message_received(now_ms):
                self.mark_dirty()
            return
        self.mark_dirty()
        if received is None:
            return
        message = received.message
        if isinstance(message, ControlRequest):
            self._serve(received.source, received.correlation_id, message, now_ms, received)
        elif isinstance(message, ControlReply):
            self._components.channel.reply(received.correlation_id, message, now_ms)
        elif isinstance(message, MetadataApplied):
            self._metadata_applied(message, now_ms)

    def _serve(self, source: NodeId, correlation_id: int, request: ControlRequest, now_ms: int, received: Received | None = None) -> None:
        host = self._components.controller_host
        if host is None:
            raise PeerError(f"node {source} sent a controller request, but this node does not have the controller role")
        begun_ms = self._clock_ms()
        host.handle(
            request,
            lambda reply: self._replies.append((source, correlation_id, reply)),
            now_ms,
            wall_offset_ms=self._wall_offset_ms,
            received=received,
        )
        self._components.counts.controller_queue_times[rounded(begun_ms - now_ms)] += 1
        self._components.counts.controller_processing_times[rounded(self._clock_ms() - begun_ms)] += 1

    def _deliver_reply(self, to: NodeId, correlation_id: int, reply: ControlReply, now_ms: int) -> None:
        if to == self.config.node_id:
            self._components.channel.reply(correlation_id, reply, now_ms)
        else:
            self._components.links.send(to, reply, correlation_id)

    def _send_request(self, to: NodeId, correlation_id: int, request: ControlRequest) -> bool:
        if to == self.config.node_id:
            self._local.append((correlation_id, request))
            return True
        message: ControlMessage = request
        return self._components.links.send(to, message, correlation_id, controller_epoch=self._components.raft.state.epoch)

    def _connection_lost(self, node_id: NodeId, now_ms: int) -> None:
        components = self._components
        components.services.suspects.suspect(node_id, now_ms)
        components.channel.connection_lost(node_id, now_ms)
        if components.controller is not None:
            components.controller.broker_disconnected(node_id, now_ms)
        if components.lifecycle is not None and self._may_be_fenced_early(node_id):
            components.lifecycle.revoke_session(now_ms)

    def _may_be_fenced_early(self, disconnected: NodeId) -> bool:
        """Returns whether losing this connection may make a controller consider this node crashed. That controller is either the active
        one, or one that the disconnected voters can elect.
        """
        controller, state = self._components.channel.controller, self._components.raft.state
        if controller not in (self.config.node_id, NO_NODE):
            return disconnected == controller
        unconnected = [voter for voter in state.other_voters if not self._components.links.is_connected(voter)]
        return disconnected in unconnected and (controller == NO_NODE or len(unconnected) >= state.majority)

    def _peer_restarted(self, node_id: NodeId, incarnation_id: bytes) -> None:
        """Handles a new process that has identified itself as `node_id`, which proves that the process with `incarnation_id` has exited."""
        self._components.raft.peer_lost(node_id, self._now_ms)
        if self._components.controller is not None and not self.config.like_kafka:
            self._components.controller.broker_lost(node_id, incarnation_id, self._now_ms)

    def _peer_unreachable(self, node_id: NodeId) -> None:
        """Starts a failover without waiting for timeouts, because the node has probably crashed. A wrong guess costs one election."""
        if self.config.like_kafka:
            return
        components = self._components
        components.raft.peer_lost(node_id, self._now_ms)
        components.replicas.unreachable.refused(node_id, self._now_ms)
        broker = components.services.image.brokers.get(node_id)
        if broker is not None and components.controller is not None:
            components.controller.broker_unreachable(node_id, broker.incarnation_id, self._now_ms)

    def _peer_connected(self, node_id: NodeId) -> None:
        components = self._components
        components.services.suspects.cleared(node_id)
        components.replicas.unreachable.forget(node_id)
        if components.controller is not None:
            components.controller.broker_connected(node_id)

    def _probe(self, node_id: NodeId) -> None:
        broker = self._components.services.image.brokers.get(node_id)
        if broker is not None and not broker.fenced and broker.endpoints:
            endpoint = broker.endpoints[0]
            self._components.links.probe(node_id, endpoint.host, endpoint.port)

    def _schedule_flush(self, connection: Connection) -> None:
        if not connection.flush_scheduled:
            connection.flush_scheduled = True
            self._to_flush.append(connection)

    def _close(self, connection: Connection, reason: str) -> None:
        self._effects.append(CloseConnection(connection, reason))


def _addresses_of(voters: VoterSet) -> dict[NodeId, tuple[str, int]]:
    return {node_id: voter.endpoints[0][1:] for node_id, voter in voters.items() if voter.endpoints}
