"""The quorum controller, which manages the cluster metadata while its node is the leader of the metadata quorum.

The controller makes decisions against the *pending* image: the committed metadata image plus its own uncommitted decisions. It appends each
decision to the metadata log as one entry and replays it into `pending` immediately. When it loses leadership, it discards `pending` and
fails the requests that are waiting for a commit.

Invariants (ids: docs/internals/invariants.md)
- Q18: no response depends on an uncommitted record. A deposed controller responds with NOT_CONTROLLER instead.
- Once all appended decisions are committed, `pending` is the committed image (the same object).
- A broker's fencing and the resulting leader changes are one entry.
- The controller replays a decision into `pending` before it appends it. An entry that cannot be replayed would stop every node, so it must
  never reach the log.
- Every write comes from a decision. State changes only through replay and through broker reports (`sessions`).

Sources: KIP-500, KIP-631, KIP-868; Apache Kafka's QuorumController.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from typing import Protocol, assert_never

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.ids import NodeId
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.base.rules import Rule
from raftkafka.base.texts import phrase
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.admin.acl_control import decide_create_acls, decide_delete_acls
from raftkafka.controller.admin.config_control import decide_alter_configs, decide_incremental_alter_configs
from raftkafka.controller.admin.feature_control import decide_update_features
from raftkafka.controller.admin.quota_control import decide_alter_client_quotas
from raftkafka.controller.admin.scram_control import decide_alter_scram, decide_decoy_key
from raftkafka.controller.balancing.balancer import Balancer
from raftkafka.controller.balancing.load_reports import LoadReports
from raftkafka.controller.balancing.report import decide_balance
from raftkafka.controller.cluster_control import (
    current_registration,
    decide_fence,
    decide_heartbeat,
    decide_register,
    unregister_records,
    unsafe_decide_delayed_moves,
)
from raftkafka.controller.decision import Charge, Decision, charge_nothing
from raftkafka.controller.directory_control import decide_assign_replicas
from raftkafka.controller.election_counts import ElectionCounts
from raftkafka.controller.isr_control import decide_alter_partition
from raftkafka.controller.leader_changes import unsafe_without_epoch_bumps
from raftkafka.controller.pending_responses import PendingResponse, PendingResponses
from raftkafka.controller.policy import MIN_INSYNC_REPLICAS
from raftkafka.controller.producer_ids import decide_allocate_producer_ids
from raftkafka.controller.requests import ControllerReply, ControllerRequest, ControlRequest, error_reply
from raftkafka.controller.sessions import BrokerSessions
from raftkafka.controller.topics.creation import decide_create_partitions, decide_create_topics
from raftkafka.controller.topics.deletion import decide_delete_topics
from raftkafka.controller.topics.elect_leaders import decide_elect_leaders
from raftkafka.controller.topics.reassignment import decide_alter_reassignments, list_reassignments
from raftkafka.controller.unclean_recovery import LogReports, decide_outdated_metadata
from raftkafka.metadata.configs import CLUSTER_DEFAULT, ResourceType
from raftkafka.metadata.control_messages import (
    AllocateProducerIds,
    AlterPartition,
    AssignReplicas,
    BrokerHeartbeat,
    BrokerHeartbeatReply,
    RegisterBroker,
    RegisterBrokerReply,
)
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import ConfigRecord, FeatureLevelRecord, Record, encode_batch
from raftkafka.metadata.session_timeouts import granted_timeout_ms, timeout_record
from raftkafka.protocol.messages.alter_client_quotas import AlterClientQuotasRequest
from raftkafka.protocol.messages.alter_configs import AlterConfigsRequest
from raftkafka.protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsRequest
from raftkafka.protocol.messages.alter_user_scram_credentials import AlterUserScramCredentialsRequest
from raftkafka.protocol.messages.balance_cluster import BalanceClusterRequest
from raftkafka.protocol.messages.create_acls import CreateAclsRequest
from raftkafka.protocol.messages.create_partitions import CreatePartitionsRequest
from raftkafka.protocol.messages.create_topics import CreateTopicsRequest
from raftkafka.protocol.messages.delete_acls import DeleteAclsRequest
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest
from raftkafka.protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest
from raftkafka.protocol.messages.list_partition_reassignments import ListPartitionReassignmentsRequest
from raftkafka.protocol.messages.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse
from raftkafka.protocol.messages.update_features import UpdateFeaturesRequest

FEATURES = {"metadata.version": 30, "eligible.leader.replicas.version": 1, "group.version": 1, "share.version": 1, "transaction.version": 2}
"""The feature levels that the first active controller of a new cluster finalizes."""
UNSAFE_MOVE_DELAY_MS = 200
"""The delay between fencing a broker and moving its leaderships when FENCE_AND_MOVE_TOGETHER is turned off."""


_WITHOUT_TIMEOUT = (
    IncrementalAlterConfigsRequest,
    AlterConfigsRequest,
    AlterClientQuotasRequest,
    UnregisterBrokerRequest,
    CreateAclsRequest,
    DeleteAclsRequest,
    AlterUserScramCredentialsRequest,
)
"""Admin requests that have no timeout field.

The response waits until every live broker has applied the change, or for one session timeout. A client can therefore read its own write
from any broker. The response also waits if the request changed nothing, because it may be a retry whose first response was lost.
"""


class ControllerLog(Protocol):
    """The controller's interface to the metadata log."""

    def append(self, records: Sequence[bytes], now_ms: int) -> int:
        """Proposes one entry per item and returns the last offset. Raises `ApiError(NOT_CONTROLLER)` if this node is no
        longer the leader.
        """


class QuorumController:
    """The controller's state machine. The node calls all of its methods, and owns the committed image and the log."""

    def __init__(
        self,
        *,
        node_id: NodeId,
        cluster_id: str,
        log: ControllerLog,
        settings: BrokerSettings,
        rng: random.Random,
        initial_records: Sequence[Record] = (),
        failures: Failures | None = None,
    ) -> None:
        self._node_id = node_id
        self._log = log
        self._settings = settings
        self._initial_records = initial_records
        """Additional records for the first decision of a new cluster: the SCRAM users that were given at formatting."""
        self._rng = rng
        self._failures = failures or Failures()
        self._active = False
        self._epoch = -1
        self._pending = MetadataImage(cluster_id=cluster_id)
        self._committed = self._pending
        self._appended_offset = -1
        self._sessions = BrokerSessions(
            settings.broker_session_timeout_ms,
            is_default="broker.session.timeout.ms" not in settings.static,
            is_checked_periodically=settings.like_kafka,
        )
        self.elections = ElectionCounts()
        self._load_reports = LoadReports()
        self._has_outdated_files: dict[NodeId, bool] = {}
        """What this controller has told each broker when it last registered a new process of it."""
        self._log_reports = LogReports()
        self._balancer = Balancer(settings, self._load_reports)
        self._responses = PendingResponses()
        self._lost: dict[NodeId, tuple[bytes, int]] = {}
        """The brokers that exited before this controller became active, each with its incarnation id and the time of detection."""
        self._unreachable: dict[NodeId, bytes] = {}
        """The incarnation ids of the processes that refuse connections and have none to this node."""
        self._observed: list[ObservedEvent] = []
        self._unsafe_respond_before_commit = settings.unsafe_skips(Rule.RESPOND_AFTER_COMMIT)
        self._unsafe_keep_leader_epochs = settings.unsafe_skips(Rule.BUMP_LEADER_EPOCH)
        self._unsafe_delay_leader_moves = settings.unsafe_skips(Rule.FENCE_AND_MOVE_TOGETHER)
        self._unsafe_delayed_moves_ms = NEVER_MS

    @property
    def active(self) -> bool:
        """Whether this is the active controller."""
        return self._active

    @property
    def pending(self) -> MetadataImage:
        """The committed image plus this controller's own decisions that are not committed yet."""
        return self._pending

    # --- leadership of the metadata quorum

    def gained_leadership(
        self, epoch: int, image: MetadataImage, now_ms: int, predecessor: tuple[NodeId, int] | None = None, *, may_be_outdated: bool = False
    ) -> None:
        """Activates the controller for `epoch`. `image` includes all earlier commits, unless it `may_be_outdated`.

        See `BrokerSessions.begin` for `predecessor`.
        """
        self._active = True
        self._epoch = epoch
        self._pending = self._committed = image
        self._appended_offset = image.offset
        self._sessions.begin(image, now_ms, None if self._settings.like_kafka else predecessor)
        self._load_reports.begin(now_ms)
        self._has_outdated_files.clear()
        self._balancer.begin(image, now_ms)
        self._observed.append(observed("controller-active", node=self._node_id, epoch=epoch, offset=image.offset))
        if may_be_outdated:  # This must be the first decision. Raft tells no later controller once there is one.
            self.distrust_metadata(now_ms)
        if not image.features:
            self._append_decision(_bootstrap(self._settings, self._initial_records), now_ms)
        if self._pending.scram.users:
            self._append_decision(decide_decoy_key(self._pending, self._rng), now_ms)
        lost, self._lost = self._lost, {}
        for node_id, (incarnation_id, lost_ms) in lost.items():
            if now_ms < lost_ms + self._settings.broker_session_timeout_ms:
                self.broker_lost(node_id, incarnation_id, now_ms)

    def distrust_metadata(self, now_ms: int) -> None:
        """Handles an election after which the metadata may be outdated."""
        self._append_decision(decide_outdated_metadata(self._pending, self._settings, self._rng), now_ms)

    def predecessor_unreachable(self, node_id: NodeId, now_ms: int) -> None:
        """Fences the previous controller's broker immediately, because every voter that elected this one has lost its connections to it.

        If that broker is still alive, it has seen a majority disconnect and has given up its lease. Any other broker that has not contacted
        this controller yet may still hold a lease from the previous one, so it gets its full session timeout.
        """
        if node_id in self._unreachable:
            self.broker_lost(node_id, self._unreachable[node_id], now_ms)

    def lost_leadership(self, now_ms: int) -> None:
        """Deactivates the controller: discards uncommitted decisions, and fails their requests with NOT_CONTROLLER."""
        if not self._active:
            return
        self._active = False
        self._pending = self._committed
        self._observed.append(observed("controller-resigned", node=self._node_id, epoch=self._epoch))
        self._responses.complete_all_as_deposed()

    def committed(self, image: MetadataImage, offset: int, now_ms: int) -> None:
        """Records that the log is committed up to and including `offset`, and sends the responses that waited for it."""
        self._committed = image
        if not self._active:
            return
        if offset >= self._appended_offset:
            self._pending = image
            self._appended_offset = offset
        self._sessions.committed(offset, now_ms)
        self._responses.release_committed(offset)
        self._release_applied(now_ms)

    # --- reports from brokers

    def metadata_applied(self, node_id: NodeId, broker_epoch: int, offset: int, now_ms: int) -> None:
        """Records that a broker has applied the metadata log up to and including `offset`. Ignores a stale broker epoch.

        Late or repeated copy: A report with an old broker epoch is ignored, and the recorded offset never decreases. Brokers apply only
        committed metadata, so a report stays true under any later controller.
        """
        if self._active and self._sessions.applied(node_id, broker_epoch, offset):
            self._release_applied(now_ms)

    def broker_disconnected(self, node_id: NodeId, now_ms: int) -> None:
        """Records that a broker's connection closed. It may have exited, so a new process can register without waiting for the session."""
        self._sessions.suspect(node_id)

    def broker_unreachable(self, node_id: NodeId, incarnation_id: bytes, now_ms: int) -> None:
        """Handles a broker that has no connection to this node and refuses new ones. It has probably crashed.

        If this controller granted its lease, the broker is fenced immediately. That is safe because a live broker gives up its lease when
        the connection closes.
        """
        self._unreachable[node_id] = incarnation_id
        if self._active and self._sessions.was_heard(node_id):
            self.broker_lost(node_id, incarnation_id, now_ms)

    def session_deadline_ms(self, node_id: NodeId) -> int:
        """Returns when a broker's session expires, for the trace viewer."""
        return self._sessions.next_deadline_ms((node_id,))

    def broker_connected(self, node_id: NodeId) -> None:
        """Records that the broker is connected to this node again."""
        self._unreachable.pop(node_id, None)

    def broker_lost(self, node_id: NodeId, incarnation_id: bytes, now_ms: int) -> None:
        """Fences a broker whose process has exited, which moves its leaderships. Does nothing if a newer process has registered.

        An inactive controller remembers the exit in case it is elected soon, because the lost node may have been the active controller.
        """
        if not self._active:
            self._lost[node_id] = (incarnation_id, now_ms)
            return
        broker = self._pending.brokers.get(node_id)
        if broker is None or broker.incarnation_id != incarnation_id:
            return
        self._fence(node_id, phrase("reasons.process-exited"), now_ms)
        self._release_applied(now_ms)

    # --- requests

    def handle(
        self, request: ControllerRequest, done: Callable[[ControllerReply], None], now_ms: int, *, charge: Charge = charge_nothing
    ) -> None:
        """Decides a request. Calls `done` with the response, either now or once the decision is committed or applied.

        A request with `validate_only` gets its response, but changes nothing.
        """
        try:
            if not self._active:
                raise ApiError(ErrorCode.NOT_CONTROLLER, "this node is not the active controller")
            decision = self._decide(request, charge, now_ms)
            if getattr(request, "validate_only", False):
                decision = Decision(reply=decision.reply)
            else:
                decision = self._with_deadline(request, decision, now_ms)
            offset = self._append(decision.records, now_ms)
        except Exception as error:  # This is safe to catch, because a decision changes no metadata until it is appended.
            rejection = (
                error if isinstance(error, ApiError) else self._failures.contain(error, part="controller", request=type(request).__name__)
            )
            self._respond(request, Decision(reply=error_reply(request, rejection)), self._appended_offset, done, now_ms)
            return
        self._observed.extend(decision.observed)
        if isinstance(request, BrokerHeartbeat) and not decision.records and self._is_plain_renewal(request):
            offset = self._committed.offset
        decision = self._after_append(request, decision, offset, now_ms)
        self._respond(request, decision, offset, done, now_ms)

    def _decide(self, request: ControllerRequest, charge: Charge, now_ms: int) -> Decision:
        image, settings = self._pending, self._settings
        match request:
            case AlterPartition():
                current_registration(image, request.node_id, request.broker_epoch)
                decision = decide_alter_partition(image, request, settings)
                if not settings.like_kafka:
                    self._balancer.preferred_elections.isr_changed(image, decision.records, now_ms)
                return decision
            case BrokerHeartbeat():
                current_registration(image, request.node_id, request.broker_epoch)
                self._sessions.record_heartbeat(request.node_id, now_ms, request.applied_offset, idle_delay_ms=request.idle_delay_ms)
                self._adapt_session(request, now_ms)
                self._load_reports.record_heartbeat(
                    request.node_id, interval_ms=request.interval_ms, traffic=request.traffic, rest=request.rest, now_ms=now_ms
                )
                self._release_applied(now_ms)
                self._log_reports.record_heartbeat(request)
                return decide_heartbeat(self._pending, request, self._sessions, self._log_reports, settings, now_ms)
            case RegisterBroker():
                self._sessions.registration_attempted(request.node_id, request.incarnation_id, image)
                return decide_register(image, request, self._sessions, settings, self._rng, now_ms)
            case AllocateProducerIds():
                current_registration(image, request.node_id, request.broker_epoch)
                return decide_allocate_producer_ids(image, request)
            case AssignReplicas():
                current_registration(image, request.node_id, request.broker_epoch)
                return decide_assign_replicas(image, request, settings)
            case CreateTopicsRequest():
                return decide_create_topics(image, request, settings, self._rng, charge)
            case DeleteTopicsRequest():
                return decide_delete_topics(image, request, settings, charge)
            case CreatePartitionsRequest():
                return decide_create_partitions(image, request, self._rng, charge)
            case IncrementalAlterConfigsRequest():
                return decide_incremental_alter_configs(image, request, settings)
            case AlterConfigsRequest():
                return decide_alter_configs(image, request, settings)
            case AlterPartitionReassignmentsRequest():
                return decide_alter_reassignments(image, request, settings)
            case ListPartitionReassignmentsRequest():
                return list_reassignments(image, request)
            case ElectLeadersRequest():
                return decide_elect_leaders(image, request, self._log_reports, settings)
            case BalanceClusterRequest():
                return decide_balance(image, request, self._balancer, now_ms)
            case AlterClientQuotasRequest():
                return decide_alter_client_quotas(image, request)
            case UpdateFeaturesRequest():
                return decide_update_features(image, request)
            case CreateAclsRequest():
                return decide_create_acls(image, request)
            case DeleteAclsRequest():
                return decide_delete_acls(image, request)
            case AlterUserScramCredentialsRequest():
                return decide_alter_scram(image, request, self._rng)
            case UnregisterBrokerRequest():
                records = unregister_records(image, NodeId(request.broker_id), settings)
                reply = UnregisterBrokerResponse(error_code=0, error_message=None)
                return Decision(reply=reply, records=records, observed=[observed("broker-unregistered", node=request.broker_id)])
            case _:
                assert_never(request)

    def _with_deadline(self, request: ControllerRequest, decision: Decision, now_ms: int) -> Decision:
        """Makes the response to an admin request wait until all live brokers have applied the change, or until its timeout.

        A request that has a timeout field and changes nothing does not wait, except for UpdateFeatures.
        """
        if isinstance(request, _WITHOUT_TIMEOUT):
            return attrs.evolve(decision, applied_by_ms=now_ms + self._sessions.longest_timeout_ms)
        if isinstance(request, ControlRequest) or not (decision.records or isinstance(request, UpdateFeaturesRequest)):
            return decision
        return attrs.evolve(decision, applied_by_ms=now_ms + max(request.timeout_ms, 0))

    def _is_plain_renewal(self, request: BrokerHeartbeat) -> bool:
        """Returns whether no uncommitted record affects this broker. The response can then skip the commit, which protects its lease."""
        node_id = request.node_id
        return (
            not request.want_shutdown
            and self._sessions.fencing_offset(node_id) <= self._committed.offset
            and self._pending.brokers[node_id] == self._committed.brokers.get(node_id)
        )

    def _adapt_session(self, request: BrokerHeartbeat, now_ms: int) -> None:
        """Records a new session timeout. A longer one is granted only when the record is committed."""
        timeout_ms = self._sessions.adapt(request, now_ms)
        if timeout_ms is None:
            return
        is_lengthened = timeout_ms > self._settings.broker_session_timeout_ms or timeout_ms > request.own_timeout_ms > 0
        recorded_ms = timeout_ms if is_lengthened else 0
        if recorded_ms == granted_timeout_ms(self._pending.configs, request.node_id):
            return
        try:
            self._append([timeout_record(request.node_id, recorded_ms)], now_ms)
        except ApiError:  # Leadership is being transferred, but this node may remain the controller.
            self._sessions.restore_timeout(request.node_id, self._pending)
            raise
        self._observed.append(observed("session-timeout-changed", node=request.node_id, timeout_ms=timeout_ms))

    def _after_append(self, request: ControllerRequest, decision: Decision, offset: int, now_ms: int) -> Decision:
        """Updates the broker sessions after a decision is appended, and fills in the reply fields that depend on its offset."""
        match request:
            case BrokerHeartbeat():
                if decision.records:
                    self._sessions.fencing_changed(request.node_id, offset)
                if offset > self._committed.offset:
                    self._sessions.awaits(request.node_id, offset)
                heartbeat_reply: BrokerHeartbeatReply = attrs.evolve(
                    decision.reply,
                    fencing_offset=self._sessions.fencing_offset(request.node_id),
                    session_timeout_ms=self._sessions.granted_ms(request, self._committed),
                    recorded_timeout_ms=granted_timeout_ms(self._committed.configs, request.node_id),
                )
                decision = attrs.evolve(decision, reply=heartbeat_reply)
            case RegisterBroker():
                reply: RegisterBrokerReply = decision.reply
                if reply.broker_epoch < 0:
                    decision = attrs.evolve(decision, reply=attrs.evolve(reply, broker_epoch=offset))
                    self._load_reports.forget(request.node_id)
                    self._has_outdated_files[request.node_id] = reply.has_outdated_files
                else:  # The broker may have missed the first response.
                    has_outdated_files = self._has_outdated_files.get(request.node_id, False)
                    decision = attrs.evolve(decision, reply=attrs.evolve(reply, has_outdated_files=has_outdated_files))
                self._sessions.registered(request.node_id, decision.reply.broker_epoch, self._pending, now_ms)
            case UnregisterBrokerRequest():
                self._sessions.forget(NodeId(request.broker_id))
                self._load_reports.forget(NodeId(request.broker_id))
            case _:
                pass
        return decision

    def _respond(
        self, request: ControllerRequest, decision: Decision, offset: int, done: Callable[[ControllerReply], None], now_ms: int
    ) -> None:
        """Sends the response now if it can, and otherwise queues it (see `pending_responses`)."""
        if not self._active or self._unsafe_respond_before_commit or (decision.applied_by_ms is None and offset <= self._committed.offset):
            done(decision.reply)
            return
        self._responses.add(
            PendingResponse(
                offset=offset,
                release=done,
                reply=decision.reply,
                deposed_reply=lambda: error_reply(
                    request, ApiError(ErrorCode.NOT_CONTROLLER, "this node is no longer the active controller")
                ),
                applied_by_ms=decision.applied_by_ms,
                late_reply=decision.late_reply,
                stops=request.node_id if isinstance(request, BrokerHeartbeat) and request.want_shutdown else None,
                guarantees_applied=isinstance(request, CreateAclsRequest | DeleteAclsRequest),
            )
        )
        if offset <= self._committed.offset:
            self._responses.release_committed(self._committed.offset)
            self._release_applied(now_ms)

    def _release_applied(self, now_ms: int) -> None:
        """Sends each waiting response once all live brokers have applied its metadata change, or once it has timed out. Also fences
        the brokers that may now shut down, so that clients stop using them.
        """
        for node_id in self._responses.release_applied(self._all_applied, now_ms):
            broker = self._pending.brokers.get(node_id)
            if broker is not None and broker.in_controlled_shutdown:  # A new process may have registered while the response waited.
                self._fence(node_id, phrase("reasons.shut-down"), now_ms)

    def _all_applied(self, offset: int, except_node: NodeId | None) -> bool:
        return all(
            self._sessions.has_applied(node_id, offset)
            for node_id, broker in self._committed.brokers.items()
            if broker.is_active and node_id != except_node
        )

    # --- the log

    def _append(self, records: Sequence[Record], now_ms: int) -> int:
        """Replays a decision, appends it as one entry and returns its offset. Without records, returns the last appended offset."""
        if records:
            if self._unsafe_keep_leader_epochs:
                records = unsafe_without_epoch_bumps(self._pending, records)
            expected = self._appended_offset + 1
            pending, _ = self._pending.apply(records, expected, self._epoch)
            offset = self._log.append([encode_batch(records)], now_ms)
            if offset != expected:  # Raft has appended an entry of its own in the meantime.
                pending, _ = self._pending.apply(records, offset, self._epoch)
            self.elections.decided(self._pending, records)
            self._pending, self._appended_offset = pending, offset
        return self._appended_offset

    def _append_decision(self, decision: Decision, now_ms: int) -> None:
        """Appends a decision that the controller made on its own, without a request."""
        try:
            self._append(decision.records, now_ms)
        except ApiError:
            return  # This node was deposed and is about to be notified. The next controller will decide again.
        self._observed.extend(decision.observed)
        if self._unsafe_delay_leader_moves:
            self._unsafe_delayed_moves_ms = min(self._unsafe_delayed_moves_ms, now_ms + UNSAFE_MOVE_DELAY_MS)

    def _fence(self, node_id: NodeId, why: str, now_ms: int) -> None:
        self._append_decision(decide_fence(self._pending, node_id, self._settings, why=why), now_ms)
        self._sessions.fencing_changed(node_id, self._appended_offset)
        self._load_reports.forget(node_id)

    def _unfenced(self) -> list[NodeId]:
        return [node_id for node_id, broker in self._pending.brokers.items() if not broker.fenced]

    # --- timeouts

    def stalled(self, duration_ms: int, now_ms: int) -> None:
        """Records that this process was paused for the last `duration_ms`. That time does not count against broker sessions."""
        self._sessions.stalled(duration_ms, now_ms)

    def tick(self, now_ms: int) -> None:
        """Fences each broker whose session has expired in a separate decision, and runs the balancer."""
        if not self._active:
            return
        for node_id in self._sessions.expired(self._unfenced(), now_ms):
            self._fence(node_id, phrase("reasons.session-timed-out"), now_ms)
        self._release_applied(now_ms)
        if now_ms >= self._unsafe_delayed_moves_ms:
            self._unsafe_delayed_moves_ms = NEVER_MS
            self._append_decision(unsafe_decide_delayed_moves(self._pending, self._settings), now_ms)
        if now_ms >= self._balancer.next_deadline_ms():
            try:
                decision = self._balancer.decide(self._pending, now_ms)
            except Exception as error:
                self._failures.contain(error, part="balancer")
                self._balancer.begin(self._pending, now_ms)  # Reset the balancer, whose state may be inconsistent.
            else:
                self._append_decision(decision, now_ms)

    def next_deadline_ms(self) -> int:
        """Returns the time at which `tick` must be called next."""
        if not self._active:
            return NEVER_MS
        return min(
            self._sessions.next_deadline_ms(self._unfenced()),
            self._responses.next_deadline_ms(),
            self._balancer.next_deadline_ms(),
            self._unsafe_delayed_moves_ms,
        )

    def drain(self) -> list[ObservedEvent]:
        """Returns the events since the last call."""
        drained, self._observed = self._observed, []
        return drained


def _bootstrap(settings: BrokerSettings, initial_records: Sequence[Record]) -> Decision:
    """Returns a new cluster's first decision: its feature levels and the cluster-wide `min.insync.replicas`, which elections need."""
    records: list[Record] = [FeatureLevelRecord(name=name, level=level) for name, level in sorted(FEATURES.items())]
    records.append(
        ConfigRecord(
            resource_type=ResourceType.BROKER,
            resource_name=CLUSTER_DEFAULT,
            name=MIN_INSYNC_REPLICAS,
            value=str(settings.min_insync_replicas),
        )
    )
    records += initial_records
    return Decision(records=records, observed=[observed("cluster-bootstrapped", **dict(sorted(FEATURES.items())))])
