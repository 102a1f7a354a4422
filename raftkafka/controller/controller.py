"""The quorum controller: decides about the cluster's metadata while its node leads the metadata quorum.

It decides against the *pending* image: the committed one plus its own decisions that are not committed yet. Each decision is appended to
the metadata log as one entry, and replayed into `pending` at once. Losing the leadership drops `pending` and refuses all who wait.

Invariants (ids: docs/invariants.md)
- Q18: no response depends on an uncommitted record; a deposed controller answers NOT_CONTROLLER and nothing else.
- `pending` equals the committed image once all appended decisions are committed; then it *is* that image.
- A broker's fencing and all leaderships it loses are one entry.
- What cannot be replayed is never written: `pending` takes a decision before the log does. Else no node could follow the log any more.
- Nothing here is written without being decided; nothing changes but by replay and by what brokers report (`sessions`).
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
from raftkafka.base.observed import Observed, observed
from raftkafka.base.rules import Rule
from raftkafka.controller.acl_control import decide_create_acls, decide_delete_acls
from raftkafka.controller.balance_report import decide_balance
from raftkafka.controller.balancer import Balancer
from raftkafka.controller.cluster_control import (
    current_registration,
    decide_fence,
    decide_heartbeat,
    decide_late_moves,
    decide_register,
    unregister_records,
)
from raftkafka.controller.config_control import decide_alter_configs, decide_incremental_alter_configs
from raftkafka.controller.decision import Decision
from raftkafka.controller.directory_control import decide_assign_replicas
from raftkafka.controller.election_counts import ElectionCounts
from raftkafka.controller.feature_control import decide_update_features
from raftkafka.controller.isr_control import decide_alter_partition
from raftkafka.controller.leader_changes import without_epoch_bumps
from raftkafka.controller.leader_elections import decide_elect_leaders
from raftkafka.controller.load_reports import LoadReports
from raftkafka.controller.policy import MIN_INSYNC_REPLICAS
from raftkafka.controller.producer_ids import decide_allocate_producer_ids
from raftkafka.controller.quota_control import decide_alter_client_quotas
from raftkafka.controller.reassignment import decide_alter_reassignments, list_reassignments
from raftkafka.controller.requests import ControllerReply, ControllerRequest, refusal_reply
from raftkafka.controller.scram_control import decide_alter_scram, decide_decoy_key
from raftkafka.controller.sessions import FAR_FUTURE_MS, BrokerSessions
from raftkafka.controller.settings import ControllerSettings
from raftkafka.controller.topic_control import decide_create_partitions, decide_create_topics
from raftkafka.controller.topic_deletion import decide_delete_topics
from raftkafka.controller.waiting import Answer, WaitingAnswers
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
from raftkafka.metadata.session_timeouts import timeout_record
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

LATE_MOVES_MS = 200
"""How much later leaders move away from a fenced broker where that rule is broken."""


_WITHOUT_TIMEOUT = (
    IncrementalAlterConfigsRequest,
    AlterConfigsRequest,
    AlterClientQuotasRequest,
    UnregisterBrokerRequest,
    CreateAclsRequest,
    DeleteAclsRequest,
    AlterUserScramCredentialsRequest,
)
"""Changes that clients ask for without saying how long they wait. All live brokers know them when they are answered, or else are as good as
gone: whoever asks any broker next reads what he has written. That holds also when there was nothing left to do: it may be the same request
again, whose first answer was lost."""


class ControllerLog(Protocol):
    """The metadata log, as the controller writes it."""

    def append(self, records: Sequence[bytes], now_ms: int) -> int:
        """Proposes one entry per item and returns the offset of the last; `ApiError(NOT_CONTROLLER)` when this node leads no more."""


class QuorumController:
    """See the module. All methods are called by the node, which owns the committed image and the log."""

    def __init__(
        self,
        *,
        node_id: NodeId,
        cluster_id: str,
        log: ControllerLog,
        settings: ControllerSettings,
        rng: random.Random,
        failures: Failures | None = None,
    ) -> None:
        self._node_id = node_id
        self._log = log
        self._settings = settings
        self._rng = rng
        self._failures = failures or Failures()
        self._active = False
        self._epoch = -1
        self._pending = MetadataImage(cluster_id=cluster_id)
        self._committed = self._pending
        self._appended_offset = -1
        self._sessions = BrokerSessions(settings.broker_session_timeout_ms)
        self.elections = ElectionCounts()
        self._load_reports = LoadReports()
        self._balancer = Balancer(settings, self._load_reports)
        self._waiting = WaitingAnswers()
        self._lost: dict[NodeId, tuple[bytes, int]] = {}
        """The processes that ended before this controller became active, and when that was noticed."""
        self._unreachable: dict[NodeId, bytes] = {}
        """The incarnation ids of the processes that refuse connections and have none to this node."""
        self._observed: list[Observed] = []
        self._answers_early = not settings.applies(Rule.ANSWER_AFTER_COMMIT)
        self._bumps_leader_epochs = settings.applies(Rule.BUMP_LEADER_EPOCH)
        self._moves_late = not settings.applies(Rule.FENCE_AND_MOVE_TOGETHER)
        self._next_late_moves_ms = FAR_FUTURE_MS

    @property
    def active(self) -> bool:
        """Whether this controller decides now."""
        return self._active

    @property
    def pending(self) -> MetadataImage:
        """The committed image plus this controller's own decisions that are not committed yet."""
        return self._pending

    # --- leadership of the metadata quorum

    def gained_leadership(self, epoch: int, image: MetadataImage, now_ms: int, predecessor: tuple[NodeId, int] | None = None) -> None:
        """This node leads the quorum in `epoch`, and `image` holds all that was committed before. See `BrokerSessions.begin`."""
        self._active = True
        self._epoch = epoch
        self._pending = self._committed = image
        self._appended_offset = image.offset
        self._sessions.begin(image, now_ms, predecessor)
        self._load_reports.begin(now_ms)
        self._balancer.begin(image, now_ms)
        self._observed.append(observed("controller-active", node=self._node_id, epoch=epoch, offset=image.offset))
        if not image.features:
            self._carry_out(_bootstrap(self._settings), now_ms)
        if self._pending.scram.users:
            self._carry_out(decide_decoy_key(self._pending, self._rng), now_ms)
        lost, self._lost = self._lost, {}
        for node_id, (incarnation_id, lost_ms) in lost.items():
            if now_ms < lost_ms + self._settings.broker_session_timeout_ms:
                self.broker_lost(node_id, incarnation_id, now_ms)

    def predecessor_unreachable(self, node_id: NodeId, now_ms: int) -> None:
        """Every voter that elected this controller has lost its connections to the previous one, which is fenced at once.

        If it is alive, it has seen a majority disconnect and given up its lease. Any other broker that this controller has not heard yet
        may hold a lease from the previous one, and is left to its session timeout.
        """
        if node_id in self._unreachable:
            self.broker_lost(node_id, self._unreachable[node_id], now_ms)

    def lost_leadership(self, now_ms: int) -> None:
        """Another node leads, or none: what is pending is dropped, whoever waits is told NOT_CONTROLLER."""
        if not self._active:
            return
        self._active = False
        self._pending = self._committed
        self._observed.append(observed("controller-resigned", node=self._node_id, epoch=self._epoch))
        self._waiting.refuse_all()

    def committed(self, image: MetadataImage, offset: int, now_ms: int) -> None:
        """Everything up to `offset` (inclusive) is committed, and `image` is the state after it."""
        self._committed = image
        if not self._active:
            return
        if offset >= self._appended_offset:
            self._pending = image
            self._appended_offset = offset
        self._sessions.committed(offset, now_ms)
        self._waiting.release_committed(offset)
        self._release_applied(now_ms)

    # --- what brokers report

    def metadata_applied(self, node_id: NodeId, broker_epoch: int, offset: int, now_ms: int) -> None:
        """A broker has applied the metadata log up to `offset` (inclusive); one of an earlier process is ignored."""
        if self._active and self._sessions.applied(node_id, broker_epoch, offset):
            self._release_applied(now_ms)

    def broker_disconnected(self, node_id: NodeId, now_ms: int) -> None:
        """Its connection closed: it may be gone, so a new process with its id need not wait for the session to end."""
        self._sessions.suspect(node_id)

    def broker_unreachable(self, node_id: NodeId, incarnation_id: bytes, now_ms: int) -> None:
        """The broker has no connection to this node, so no heartbeat can arrive, and it refuses new connections. It has probably crashed.

        If it has its lease from this controller, it is fenced at once. A live broker gives up the lease when the connection closes.
        """
        self._unreachable[node_id] = incarnation_id
        if self._active and self._sessions.was_heard(node_id):
            self.broker_lost(node_id, incarnation_id, now_ms)

    def broker_connected(self, node_id: NodeId) -> None:
        """There is a connection between the broker and this node again."""
        self._unreachable.pop(node_id, None)

    def broker_lost(self, node_id: NodeId, incarnation_id: bytes, now_ms: int) -> None:
        """This process of the broker has ended: everything it leads moves at once. A later process is not touched by that.

        What this node learns just before it becomes the active controller counts too: the lost node may have been the controller.
        """
        if not self._active:
            self._lost[node_id] = (incarnation_id, now_ms)
            return
        broker = self._pending.brokers.get(node_id)
        if broker is None or broker.incarnation_id != incarnation_id:
            return
        self._fence(node_id, "its process is gone", now_ms)
        self._release_applied(now_ms)

    # --- requests

    def handle(self, request: ControllerRequest, done: Callable[[ControllerReply], None], now_ms: int) -> None:
        """Decides; `done` gets the reply now or when it may leave."""
        try:
            if not self._active:
                raise ApiError(ErrorCode.NOT_CONTROLLER, "this node is not the active controller")
            decision = self._decide(request, now_ms)
            if isinstance(request, _WITHOUT_TIMEOUT) and not getattr(request, "validate_only", False):
                decision = attrs.evolve(decision, applied_by_ms=now_ms + self._sessions.longest_timeout_ms)
            offset = self._append(decision.records, now_ms)
        except Exception as error:  # a decision changes nothing before it is appended
            refusal = (
                error if isinstance(error, ApiError) else self._failures.refusal(error, part="controller", request=type(request).__name__)
            )
            self._answer(request, Decision(reply=refusal_reply(request, refusal)), self._appended_offset, done, now_ms)
            return
        self._observed.extend(decision.observed)
        if isinstance(request, BrokerHeartbeat) and not decision.records and self._is_plain_renewal(request):
            offset = self._committed.offset
        decision = self._after_append(request, decision, offset, now_ms)
        self._answer(request, decision, offset, done, now_ms)

    def _decide(self, request: ControllerRequest, now_ms: int) -> Decision:
        image, settings = self._pending, self._settings
        match request:
            case AlterPartition():
                current_registration(image, request.node_id, request.broker_epoch)
                decision = decide_alter_partition(image, request, settings)
                self._balancer.homecomings.isr_changed(image, decision.records, now_ms)
                return decision
            case BrokerHeartbeat():
                current_registration(image, request.node_id, request.broker_epoch)
                self._sessions.heard(request.node_id, now_ms, request.applied_offset)
                self._adapt_session(request, now_ms)
                self._load_reports.heard(
                    request.node_id, interval_ms=request.interval_ms, traffic=request.traffic, rest=request.rest, now_ms=now_ms
                )
                self._release_applied(now_ms)
                return decide_heartbeat(self._pending, request, self._sessions, settings, now_ms)
            case RegisterBroker():
                self._sessions.returned(request.node_id, request.incarnation_id, image)
                return decide_register(image, request, self._sessions, settings, now_ms)
            case AllocateProducerIds():
                current_registration(image, request.node_id, request.broker_epoch)
                return decide_allocate_producer_ids(image, request)
            case AssignReplicas():
                current_registration(image, request.node_id, request.broker_epoch)
                return decide_assign_replicas(image, request, settings)
            case CreateTopicsRequest():
                return decide_create_topics(image, request, settings, self._rng, now_ms)
            case DeleteTopicsRequest():
                return decide_delete_topics(image, request, settings, now_ms)
            case CreatePartitionsRequest():
                return decide_create_partitions(image, request, settings, self._rng, now_ms)
            case IncrementalAlterConfigsRequest():
                return decide_incremental_alter_configs(image, request, settings)
            case AlterConfigsRequest():
                return decide_alter_configs(image, request, settings)
            case AlterPartitionReassignmentsRequest():
                return decide_alter_reassignments(image, request, settings, now_ms)
            case ListPartitionReassignmentsRequest():
                return list_reassignments(image, request)
            case ElectLeadersRequest():
                return decide_elect_leaders(image, request, settings, now_ms)
            case BalanceClusterRequest():
                return decide_balance(image, request, self._balancer, now_ms)
            case AlterClientQuotasRequest():
                return decide_alter_client_quotas(image, request)
            case UpdateFeaturesRequest():
                return decide_update_features(image, request, now_ms)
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

    def _is_plain_renewal(self, request: BrokerHeartbeat) -> bool:
        """Whether nothing uncommitted concerns this broker. Its response need not wait then, so a slow commit costs it no lease."""
        node_id = request.node_id
        return (
            not request.want_shutdown
            and self._sessions.fencing_offset(node_id) <= self._committed.offset
            and self._pending.brokers[node_id] == self._committed.brokers.get(node_id)
        )

    def _adapt_session(self, request: BrokerHeartbeat, now_ms: int) -> None:
        """Records a new session timeout. A longer one is granted only when the record is committed."""
        timeout_ms = self._sessions.adapt(request.node_id, request.wanted_timeout_ms, now_ms)
        if timeout_ms is None:
            return
        is_lengthened = timeout_ms > self._settings.broker_session_timeout_ms
        try:
            self._append([timeout_record(request.node_id, timeout_ms if is_lengthened else 0)], now_ms)
        except ApiError:  # the leadership is being handed over, and may come back
            self._sessions.restore_timeout(request.node_id, self._pending)
            raise
        self._observed.append(observed("session-timeout-changed", node=request.node_id, timeout_ms=timeout_ms))

    def _after_append(self, request: ControllerRequest, decision: Decision, offset: int, now_ms: int) -> Decision:
        """Sessions follow registrations, and a reply that names its own offset gets it."""
        match request:
            case BrokerHeartbeat():
                if decision.records:
                    self._sessions.fencing_changed(request.node_id, offset)
                if offset > self._committed.offset:
                    self._sessions.awaits(request.node_id, offset)
                heartbeat_reply: BrokerHeartbeatReply = attrs.evolve(
                    decision.reply,
                    fencing_offset=self._sessions.fencing_offset(request.node_id),
                    session_timeout_ms=self._sessions.granted_ms(request.node_id, request.wanted_timeout_ms, self._committed),
                )
                decision = attrs.evolve(decision, reply=heartbeat_reply)
            case RegisterBroker():
                reply: RegisterBrokerReply = decision.reply
                if reply.broker_epoch < 0:
                    decision = attrs.evolve(decision, reply=attrs.evolve(reply, broker_epoch=offset))
                    self._load_reports.forget(request.node_id)
                self._sessions.registered(request.node_id, decision.reply.broker_epoch, self._pending, now_ms)
            case UnregisterBrokerRequest():
                self._sessions.forget(NodeId(request.broker_id))
                self._load_reports.forget(NodeId(request.broker_id))
            case _:
                pass
        return decision

    def _answer(
        self, request: ControllerRequest, decision: Decision, offset: int, done: Callable[[ControllerReply], None], now_ms: int
    ) -> None:
        """Lets the answer go when it may: see `waiting`."""
        if not self._active or self._answers_early or (decision.applied_by_ms is None and offset <= self._committed.offset):
            done(decision.reply)
            return
        self._waiting.add(
            Answer(
                offset=offset,
                release=done,
                reply=decision.reply,
                refuse=lambda: refusal_reply(request, ApiError(ErrorCode.NOT_CONTROLLER, "this node is no longer the active controller")),
                applied_by_ms=decision.applied_by_ms,
                late_reply=decision.late_reply,
                stops=request.node_id if isinstance(request, BrokerHeartbeat) and request.want_shutdown else None,
                is_promise=isinstance(request, CreateAclsRequest | DeleteAclsRequest),
            )
        )
        if offset <= self._committed.offset:
            self._waiting.release_committed(self._committed.offset)
            self._release_applied(now_ms)

    def _release_applied(self, now_ms: int) -> None:
        """Lets go what all live brokers have applied. A broker that may stop now is fenced at once, so that clients see it go."""
        for node_id in self._waiting.release_applied(self._all_applied, now_ms):
            self._fence(node_id, "it shut down", now_ms)

    def _all_applied(self, offset: int, except_node: NodeId | None) -> bool:
        return all(
            self._sessions.has_applied(node_id, offset)
            for node_id, broker in self._committed.brokers.items()
            if broker.is_active and node_id != except_node
        )

    # --- the log

    def _append(self, records: Sequence[Record], now_ms: int) -> int:
        """Writes one decision as one entry and replays it; returns its offset (the last appended one when there is nothing to write)."""
        if records:
            if not self._bumps_leader_epochs:
                records = without_epoch_bumps(self._pending, records)
            expected = self._appended_offset + 1
            pending, _ = self._pending.apply(records, expected, self._epoch)
            offset = self._log.append([encode_batch(records)], now_ms)
            if offset != expected:  # the quorum has written an entry of its own between
                pending, _ = self._pending.apply(records, offset, self._epoch)
            self.elections.decided(self._pending, records)
            self._pending, self._appended_offset = pending, offset
        return self._appended_offset

    def _carry_out(self, decision: Decision, now_ms: int) -> None:
        """A decision that nobody asked for."""
        try:
            self._append(decision.records, now_ms)
        except ApiError:
            return  # deposed: the node is about to say so, and the next controller decides anew
        self._observed.extend(decision.observed)
        if self._moves_late:
            self._next_late_moves_ms = min(self._next_late_moves_ms, now_ms + LATE_MOVES_MS)

    def _fence(self, node_id: NodeId, why: str, now_ms: int) -> None:
        self._carry_out(decide_fence(self._pending, node_id, self._settings, why=why), now_ms)
        self._sessions.fencing_changed(node_id, self._appended_offset)
        self._load_reports.forget(node_id)

    def _unfenced(self) -> list[NodeId]:
        return [node_id for node_id, broker in self._pending.brokers.items() if not broker.fenced]

    # --- time

    def stalled(self, duration_ms: int, now_ms: int) -> None:
        """This process did not run for `duration_ms`, until now. No broker is blamed for that time."""
        self._sessions.stalled(duration_ms, now_ms)

    def tick(self, now_ms: int) -> None:
        """Fences brokers whose session is over, each in a decision of its own, and sends leaders home."""
        if not self._active:
            return
        for node_id in self._sessions.expired(self._unfenced(), now_ms):
            self._fence(node_id, "its session timed out", now_ms)
        self._release_applied(now_ms)
        if now_ms >= self._next_late_moves_ms:
            self._next_late_moves_ms = FAR_FUTURE_MS
            self._carry_out(decide_late_moves(self._pending, self._settings), now_ms)
        if now_ms >= self._balancer.next_deadline_ms():
            try:
                decision = self._balancer.decide(self._pending, now_ms)
            except Exception as error:
                self._failures.refusal(error, part="balancer")
                self._balancer.begin(self._pending, now_ms)  # from what it hears from now on
            else:
                self._carry_out(decision, now_ms)

    def next_deadline_ms(self) -> int:
        """When `tick` has something to do."""
        if not self._active:
            return FAR_FUTURE_MS
        return min(
            self._sessions.next_deadline_ms(self._unfenced()),
            self._waiting.next_deadline_ms(),
            self._balancer.next_deadline_ms(),
            self._next_late_moves_ms,
        )

    def drain(self) -> list[Observed]:
        """What happened since the last call."""
        drained, self._observed = self._observed, []
        return drained


def _bootstrap(settings: ControllerSettings) -> Decision:
    """The first decision of a cluster: its features, and the cluster-wide `min.insync.replicas` that elections rest on."""
    records: list[Record] = [FeatureLevelRecord(name=name, level=level) for name, level in sorted(settings.features.items()) if level]
    records.append(
        ConfigRecord(
            resource_type=ResourceType.BROKER,
            resource_name=CLUSTER_DEFAULT,
            name=MIN_INSYNC_REPLICAS,
            value=str(settings.min_insync_replicas),
        )
    )
    records += settings.initial_records
    return Decision(records=records, observed=[observed("cluster-bootstrapped", **dict(sorted(settings.features.items())))])
