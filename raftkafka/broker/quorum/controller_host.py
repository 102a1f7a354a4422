"""Passes requests from brokers, including forwarded client requests, to the controller on this node.

A node that is not the active controller responds with NOT_CONTROLLER, and the sender then retries.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import attrs

from raftkafka.base.errors import ApiError, DecodeError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.broker.authorization.api_table import authorize, complete_response
from raftkafka.broker.authorization.checks import AuthorizationResult
from raftkafka.broker.handlers import handler
from raftkafka.broker.quorum.control_frames import NODE, ControlReply, ControlRequest, Forward, ForwardReply
from raftkafka.broker.quorum.control_links import Received
from raftkafka.broker.quorum.request_fence import RequestFence
from raftkafka.broker.quorum.voter_changes import VoterChanges, VoterRequest
from raftkafka.broker.quota.mutation_quota import MutationQuota
from raftkafka.controller.controller import QuorumController
from raftkafka.controller.decision import charge_nothing
from raftkafka.controller.requests import error_reply
from raftkafka.metadata.control_messages import BrokerHeartbeat
from raftkafka.protocol.framing import read_message, write_message
from raftkafka.protocol.messages.add_raft_voter import AddRaftVoterRequest
from raftkafka.protocol.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    Listener,
    Node,
    PartitionData,
    ReplicaState,
    TopicData,
)
from raftkafka.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest
from raftkafka.protocol.messages.update_raft_voter import UpdateRaftVoterRequest
from raftkafka.protocol.registry import APIS
from raftkafka.raft.driver import RaftDriver
from raftkafka.raft.lease import quorum_silence_ms
from raftkafka.raft.roles import Leader
from raftkafka.security.authorizer import Authorizer, Client

Reply = Callable[[ControlReply], None]

METADATA_TOPIC = "__cluster_metadata"


class ControllerHost:
    """Serves control requests with the controller of this node."""

    def __init__(
        self,
        controller: QuorumController,
        raft: RaftDriver,
        cluster_id: str,
        mutations: MutationQuota,
        failures: Failures,
        authorizer: Authorizer | None = None,
    ) -> None:
        self.controller = controller
        self._failures = failures
        self.voter_changes = VoterChanges(raft, cluster_id)
        self._mutations = mutations
        self._authorizer = authorizer
        self._raft = raft
        self._fence = RequestFence()

    def handle(self, request: ControlRequest, reply: Reply, now_ms: int, *, wall_offset_ms: int, received: Received | None = None) -> None:
        """Processes a request. `reply` is called once, either now or when the resulting records are committed.

        During a leadership transfer, a forwarded request is returned to the broker with NOT_CONTROLLER. The broker retries on the next
        controller, so the client never sees that error. A node that has just lost the Raft leadership does the same for all requests, even
        before its controller is notified.

        `received` describes a request from another node. If `request_fence` finds that it is late, the response is NOT_CONTROLLER too. A
        sender that still waits for it then sends it again.
        """
        is_late = received is not None and not self._fence.admit(received, epoch=self._raft.state.epoch)
        is_controller = self.controller.active and isinstance(self._raft.state.role, Leader)
        if is_late or not is_controller or (isinstance(request, Forward) and self._raft.is_transferring_leadership):
            rejection = ApiError(ErrorCode.NOT_CONTROLLER, "this node is not the active controller")
            reply(ForwardReply(error=rejection.code) if isinstance(request, Forward) else error_reply(request, rejection))
        elif isinstance(request, Forward):
            try:
                self._forwarded(request, reply, now_ms, wall_offset_ms)
            except Exception as error:
                self._failed(request, reply, error)
        elif isinstance(request, BrokerHeartbeat):
            state = self._raft.state
            silence_ms = quorum_silence_ms(state, now_ms, requester=request.node_id if request.followed_epoch == state.epoch else None)
            self.controller.handle(request, lambda result: reply(attrs.evolve(result, quorum_silence_ms=silence_ms)), now_ms)
        else:
            self.controller.handle(request, reply, now_ms)

    def _failed(self, forward: Forward, reply: Reply, error: Exception) -> None:
        """Reports an unexpected error to the broker that forwarded the request. Other requests are not affected."""
        reply(ForwardReply(error=self._failures.contain(error, part="controller", api=forward.api_key, client=forward.client_id).code))

    def _forwarded(self, forward: Forward, reply: Reply, now_ms: int, wall_offset_ms: int) -> None:
        """Processes an admin request that a broker has forwarded or made itself.

        Late or repeated copy: `request_fence` rejects a copy from an earlier Raft epoch, or one that any later request of its broker has
        overtaken, such as a heartbeat. Two windows remain, as in Apache Kafka, because an admin request does not name the state that it
        expects. A request can take effect after its client has timed out. And a request that the broker resends after a lost response can
        take effect twice, and overwrite what another client did in between. The same holds for the topics that a broker creates and the
        voter changes that a controller requests on its own.
        """
        version = forward.api_version
        api = APIS.get(forward.api_key)
        if api is None or not api.supports(version):
            raise DecodeError(f"a forwarded request of unknown API {forward.api_key} version {version}")
        request: Any
        request, _ = read_message(api.request, version, forward.body)
        try:
            allowed = self._authorize(forward, request)
        except ApiError as rejection:
            reply(ForwardReply(error=rejection.code))
            return
        denied = [handler(forward.api_key).error_response(part, error, version) for part, error in allowed.rejected]
        if isinstance(request, AddRaftVoterRequest | RemoveRaftVoterRequest | UpdateRaftVoterRequest):
            self._change_voters(request, api.response, version, reply, now_ms)
            return
        if isinstance(request, DescribeQuorumRequest):
            reply(ForwardReply(body=write_message(self._describe_quorum(request, now_ms, wall_offset_ms), version)))
            return

        quota = self._mutations.quota_for(
            allowed.request,
            self.controller.pending,
            principal=forward.principal,
            client_id=forward.client_id,
            version=version,
            now_ms=now_ms,
        )

        def decided(response: Any) -> None:
            try:
                send_response(response)
            except Exception as error:
                self._failed(forward, reply, error)

        def send_response(response: Any) -> None:
            if quota is not None:
                response.throttle_time_ms = quota.throttle_ms
            complete_response(response, forward.api_key, request, allowed, denied)
            if not self.controller.active:
                # The controller has lost leadership. As in Kafka, the broker retries on the next controller, and the client does not
                # notice.
                reply(ForwardReply(error=ErrorCode.NOT_CONTROLLER))
            else:
                reply(ForwardReply(body=write_message(response, version)))

        if allowed.request is None:
            decided(api.response())
        else:
            self.controller.handle(allowed.request, decided, now_ms, charge=quota.charge if quota else charge_nothing)

    def _authorize(self, forward: Forward, request: Any) -> AuthorizationResult:
        """Authorizes a forwarded request again, because the broker may have older ACLs or other super users than this node."""
        if self._authorizer is None or forward.principal == NODE:
            return AuthorizationResult(request)
        client = Client(self._authorizer, forward.principal, forward.client_host)
        return authorize(client, forward.api_key, request, forward.api_version, self.controller.pending)

    def _change_voters(self, request: VoterRequest, response_class: type[Any], version: int, reply: Reply, now_ms: int) -> None:
        def done(error: ApiError | None) -> None:
            if error is not None and error.code == ErrorCode.NOT_CONTROLLER:
                reply(ForwardReply(error=ErrorCode.NOT_CONTROLLER))
                return
            response = response_class(error_code=ErrorCode.NONE if error is None else error.code)
            if not isinstance(request, UpdateRaftVoterRequest):  # its response has no message
                response.error_message = None if error is None else error.message
            reply(ForwardReply(body=write_message(response, version)))

        try:
            self.voter_changes.begin(request, done, now_ms)
        except ApiError as error:
            done(error)

    def _describe_quorum(self, request: DescribeQuorumRequest, now_ms: int, wall_offset_ms: int) -> DescribeQuorumResponse:
        response = DescribeQuorumResponse()
        for topic in request.topics:
            partitions = [
                self._describe_partition(topic.topic_name, partition.partition_index, now_ms, wall_offset_ms)
                for partition in topic.partitions
            ]
            response.topics.append(TopicData(topic_name=topic.topic_name, partitions=partitions))
        response.nodes = [
            Node(node_id=node_id, listeners=[Listener(name=name, host=host, port=port) for name, host, port in voter.endpoints])
            for node_id, voter in sorted(self._raft.state.voters.items())
        ]
        return response

    def _describe_partition(self, topic: str, index: int, now_ms: int, wall_offset_ms: int) -> PartitionData:
        if topic != METADATA_TOPIC or index != 0:
            return PartitionData(partition_index=index, error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        status = self._raft.status(now_ms)

        def wall(monotonic_ms: int) -> int:
            return monotonic_ms + wall_offset_ms if monotonic_ms >= 0 else -1

        def states(replicas: Any) -> list[ReplicaState]:
            return [
                ReplicaState(
                    replica_id=replica.node_id,
                    replica_directory_id=replica.directory_id or bytes(16),
                    log_end_offset=replica.log_end_offset if replica.last_fetch_ms >= 0 else -1,  # unknown to a new leader
                    last_fetch_timestamp=wall(replica.last_fetch_ms),
                    last_caught_up_timestamp=wall(replica.last_caught_up_ms),
                )
                for replica in replicas
            ]

        return PartitionData(
            partition_index=index,
            leader_id=status.leader_id if status.leader_id is not None else -1,
            leader_epoch=status.epoch,
            high_watermark=status.high_watermark,
            current_voters=states(status.voters),
            observers=states(status.observers),
        )
