"""A simulated consumer that uses the classic protocol. It joins, syncs, assigns partitions when it is the leader, and retries."""

from __future__ import annotations

from raftkafka.base.errors import ErrorCode
from raftkafka.group.consumer_protocol import read_assignment
from raftkafka.protocol.framing import write_versioned
from raftkafka.protocol.messages.consumer_protocol import ConsumerProtocolSubscription, OwnedTopicPartition
from raftkafka.protocol.messages.join_group import JoinGroupResponse
from raftkafka.protocol.messages.sync_group import SyncGroupResponse
from raftkafka.simulation.workload.groups.assignor import assign_cooperative, assign_range, encode_assignment
from tests.group.harness import CapturedResponse, World


class Classic:
    """An eager member, or a `cooperative` one that keeps its partitions while it rejoins."""

    def __init__(self, world: World, *, cooperative: bool = False, instance: str | None = None) -> None:
        self.world, self.cooperative, self.instance = world, cooperative, instance
        self.forget()

    def forget(self) -> None:
        """Resets the member, so that it joins as a new one."""
        self.member_id, self.generation = "", -1
        self.partitions: list[int] = []
        self._joining: CapturedResponse[JoinGroupResponse] | None = None
        self._syncing: CapturedResponse[SyncGroupResponse] | None = None

    @property
    def protocols(self) -> dict[str, bytes]:
        owned = [OwnedTopicPartition(topic="orders", partitions=self.partitions)] if self.partitions else []
        subscription = ConsumerProtocolSubscription(topics=["orders"], owned_partitions=owned)
        return {"cooperative-sticky" if self.cooperative else "range": write_versioned(subscription, 1)}

    def beat(self) -> ErrorCode | None:
        """Continues a pending join or sync, or else sends a heartbeat. Returns None while it waits for other members."""
        if self._joining is not None or self._syncing is not None:
            return self._go_on()
        if not self.member_id:
            return self.join()
        code = ErrorCode(self.world.heartbeat(self.member_id, self.generation, instance=self.instance))
        return self.join() if code is ErrorCode.REBALANCE_IN_PROGRESS else code

    def join(self) -> ErrorCode | None:
        if not self.cooperative:
            self.partitions = []
        self._joining = self.world.join(self.member_id, protocols=self.protocols, instance=self.instance, session_ms=30_000)
        return self._go_on()

    def _go_on(self) -> ErrorCode | None:
        if self._joining is not None:
            return self._joined(self._joining) if self._joining else None
        assert self._syncing is not None
        return self._synced(self._syncing) if self._syncing else None

    def _joined(self, joining: CapturedResponse[JoinGroupResponse]) -> ErrorCode | None:
        response, self._joining = joining.value, None
        if response.error_code == ErrorCode.MEMBER_ID_REQUIRED:
            self.member_id = response.member_id
            return self.join()
        if response.error_code == ErrorCode.REBALANCE_IN_PROGRESS:
            return self.join()
        if response.error_code != ErrorCode.NONE:
            return ErrorCode(response.error_code)
        self.member_id, self.generation = response.member_id, response.generation_id
        assignments = None
        if response.leader == self.member_id and response.members:
            assign = assign_cooperative if self.cooperative else assign_range
            subscribed = {member.member_id: bytes(member.metadata) for member in response.members}
            given = assign(subscribed, {"orders": self.world.topics.partition_count("orders")})
            assignments = {member_id: encode_assignment(slots) for member_id, slots in given.items()}
        self._syncing = self.world.sync(
            self.member_id, self.generation, assignments, protocol=response.protocol_name, instance=self.instance
        )
        return self._go_on()

    def _synced(self, syncing: CapturedResponse[SyncGroupResponse]) -> ErrorCode | None:
        response, self._syncing = syncing.value, None
        if response.error_code == ErrorCode.REBALANCE_IN_PROGRESS:
            return self.join()
        if response.error_code != ErrorCode.NONE:
            return ErrorCode(response.error_code)
        had = set(self.partitions)
        topics = read_assignment(response.assignment).assigned_partitions if response.assignment else []
        self.partitions = [each for topic in topics for each in topic.partitions]
        # A cooperative member rejoins after it has revoked partitions.
        return self.join() if had - set(self.partitions) else ErrorCode.NONE
