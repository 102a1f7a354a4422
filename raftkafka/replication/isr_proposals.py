"""Sends the leaders' ISR changes to the controller.

The broker has at most one AlterPartition request in flight. Proposals that arise meanwhile are batched into the next request.

Error handling (KIP-497)
- INELIGIBLE_REPLICA, OPERATION_NOT_ATTEMPTED: the controller did not apply the proposal. The leader reverts to the committed ISR and
  retries the expansion after a short pause.
- FENCED_LEADER_EPOCH, INVALID_UPDATE_VERSION, UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID, INVALID_REQUEST, NEW_LEADER_ELECTED: the
  controller may have applied an earlier attempt. The proposal stays pending, and the high watermark waits for its members, until newer
  metadata arrives.
- Any other error, or no response: the broker sends the same proposal again.
"""

from __future__ import annotations

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import observed
from raftkafka.metadata.control_messages import AlterPartition, AlterPartitionReply, AlterPartitionResult
from raftkafka.replication.partition import IsrProposal, Leader
from raftkafka.replication.replicas import Replicas
from raftkafka.replication.values import SendAlterPartition

RETRY_MS = 50
INELIGIBLE_PAUSE_MS = 100

NOT_APPLIED = frozenset({ErrorCode.INELIGIBLE_REPLICA, ErrorCode.OPERATION_NOT_ATTEMPTED})
OUTCOME_UNKNOWN = frozenset(
    {
        ErrorCode.FENCED_LEADER_EPOCH,
        ErrorCode.INVALID_UPDATE_VERSION,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.INVALID_REQUEST,
        ErrorCode.NEW_LEADER_ELECTED,
    }
)

Proposed = dict[PartitionKey, tuple[Leader, IsrProposal]]


class IsrProposals:
    """The ISR proposals that are queued or in flight."""

    def __init__(self, replicas: Replicas) -> None:
        self._replicas = replicas
        self.queued: Proposed = {}
        self._in_flight: Proposed | None = None
        self._send_after_ms = 0
        self._paused: dict[Leader, int] = {}
        self.deadline_ms = NEVER_MS
        """When `tick` must be called next."""

    def submit(self, leader: Leader, proposal: IsrProposal) -> None:
        """Queues a leader's pending proposal. `send` must follow in the same step."""
        old, new = leader.isr, proposal.isr
        self._replicas.outputs.append(
            observed("isr-proposed", partition=str(leader.partition), isr=list(old), proposed=list(new), leader_epoch=leader.epoch)
        )
        self.queued[leader.partition.key] = (leader, proposal)

    def send(self, now_ms: int) -> None:
        """Sends the queued proposals, unless a request is already in flight."""
        if self.queued and self._in_flight is None and now_ms >= self._send_after_ms:
            current = {key: (leader, proposal) for key, (leader, proposal) in self.queued.items() if leader.pending is proposal}
            self.queued = {}
            if current:
                self._send(current)
        self._update_deadline()

    def _send(self, current: Proposed) -> None:
        self._in_flight = current
        items = tuple(proposal.item for _, proposal in current.values())
        request = AlterPartition(node_id=self._replicas.node_id, broker_epoch=self._replicas.broker_epoch, partitions=items)
        self._replicas.outputs.append(SendAlterPartition(request))

    def reply(self, reply: AlterPartitionReply | None, now_ms: int) -> list[Leader]:
        """Applies the controller's response. Returns the leaders whose proposals were committed or reverted."""
        in_flight, self._in_flight = self._in_flight or {}, None
        results: dict[PartitionKey, AlterPartitionResult] = {}
        if reply is not None and reply.error is ErrorCode.NONE:
            results = {PartitionKey(result.topic_id, result.partition): result for result in reply.partitions}
        resolved: list[Leader] = []
        for key, (leader, proposal) in in_flight.items():
            if leader.pending is not proposal or leader.partition.leader is not leader:
                continue  # Newer metadata has already resolved this proposal.
            result = results.get(key)
            if result is None:
                self._retry(leader, proposal, now_ms)
            elif self._apply_result(leader, proposal, result, now_ms):
                resolved.append(leader)
        self._update_deadline()
        return resolved

    def _apply_result(self, leader: Leader, proposal: IsrProposal, result: AlterPartitionResult, now_ms: int) -> bool:
        partition = leader.partition
        if result.error is ErrorCode.NONE:
            if result.leader_epoch != leader.epoch or result.partition_epoch <= partition.partition_epoch:
                return False  # The response is stale. The metadata will resolve the proposal.
            if result.elr and len(result.isr) >= leader.min_isr:
                return False  # The controller has a higher min.insync.replicas. The metadata will bring it, together with this ISR.
            partition.partition_epoch = result.partition_epoch
            leader.commit_isr(result.isr)
            self._replicas.outputs.append(observed("isr-changed", partition=str(partition), isr=list(result.isr)))
            return True
        self._replicas.outputs.append(
            observed("isr-change-rejected", partition=str(partition), error=result.error.name, proposed=list(proposal.isr))
        )
        if result.error in NOT_APPLIED:
            leader.revert(proposal)
            leader.expansion_blocked = True
            self._paused[leader] = now_ms + INELIGIBLE_PAUSE_MS
            return True
        if result.error not in OUTCOME_UNKNOWN:
            self._retry(leader, proposal, now_ms)
        return False

    def _retry(self, leader: Leader, proposal: IsrProposal, now_ms: int) -> None:
        self.queued.setdefault(leader.partition.key, (leader, proposal))
        self._send_after_ms = now_ms + RETRY_MS

    def _update_deadline(self) -> None:
        retry_ms = self._send_after_ms if self.queued and self._in_flight is None else NEVER_MS
        self.deadline_ms = min([retry_ms, *self._paused.values()])

    def tick(self, now_ms: int) -> list[Leader]:
        """Retries the queued proposals. Returns the leaders that may propose an ISR expansion again."""
        if not self.queued and not self._paused:
            return []
        again = [leader for leader, until_ms in self._paused.items() if until_ms <= now_ms]
        for leader in again:
            del self._paused[leader]
            leader.expansion_blocked = False
        self.send(now_ms)
        return again
