"""An operator that adds and removes brokers and controller quorum voters while the cluster runs. It may replace every original host.

Scale out: a host starts, registers, usually becomes a voter, and gets a fair share of the replicas. Scale in: a host is drained, removed
from the voters, shut down gracefully and unregistered. Its disk is erased, so it can return later as a new node. A host that fails
permanently goes through the same steps, except for those that need it to be running.

The operator completes every change that it starts, even if faults interrupt it. Afterwards, the cluster metadata must not refer to a
removed host (invariant E1).
"""

from __future__ import annotations

from typing import Any

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NodeId
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.add_raft_voter import AddRaftVoterRequest, Listener
from raftkafka.protocol.messages.describe_quorum import DescribeQuorumRequest, PartitionData, RequestPartitionData, RequestTopicData
from raftkafka.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest
from raftkafka.protocol.messages.unregister_broker import UnregisterBrokerRequest
from raftkafka.simulation.client import RequestLost, SimClient
from raftkafka.simulation.cluster_queries import can_lose_disk, can_lose_records
from raftkafka.simulation.workload.admin.periodic import PeriodicClient
from raftkafka.simulation.workload.admin.replica_mover import ReplicaMover
from raftkafka.simulation.workload.recording import Recording, error_name
from raftkafka.simulation.world import CONTROLLER_LISTENER, CONTROLLER_PORT, World

METADATA_TOPIC = "__cluster_metadata"
POLL_INTERVAL_MS = 100
ADD_TIMEOUT_MS = 2_000
MAX_VOTER_LAG_MS = 1_000
"""A voter that has not caught up for this long is considered unhealthy."""
MIN_VOTERS = 2
VOTER_SHARE = 0.8
"""The fraction of added hosts that become voters."""


class Scaler(PeriodicClient):
    """Adds and removes hosts until `running` is false. `finished` becomes true when the last change is complete."""

    def __init__(
        self, *, world: World, client: SimClient, recording: Recording, interval_ms: int, min_members: int, death_share: float
    ) -> None:
        """`death_share` is the fraction of removals in which the host fails permanently before it is drained."""
        super().__init__(client=client, recording=recording, interval_ms=interval_ms)
        self.current_step = "nothing"
        """A description of the current step, for liveness reports."""
        self.retired: dict[NodeId, None] = {}
        """The ids of the brokers that were removed and have not been added again."""
        self._world = world
        self._min_members = min_members
        self._death_share = death_share
        self._mover = ReplicaMover(client, recording, world.partition_moves)

    async def _run_operation(self) -> None:
        rng, world = self._client.rng, self._world
        spares = [name for name in world.machines if name not in world.members]
        can_shrink = len(world.members) > self._min_members
        if spares and (not can_shrink or rng.random() < 0.5):
            await self._scale_out(rng.choice(spares))
        elif can_shrink:
            await self._scale_in(rng.choice(world.members))
        self.current_step = "nothing"
        world.draining = None

    # Scale out

    async def _scale_out(self, name: str) -> None:
        node_id = NodeId(int(name[1:]))
        self.retired.pop(node_id, None)  # the id now belongs to a new node
        self._begin(f"scale out: {name} starts")
        self._world.take_into_service(name)
        while node_id not in (await self._mover.placement()).live:
            await self._client.heap.sleep(POLL_INTERVAL_MS)
        if self._client.rng.random() < VOTER_SHARE:
            self._begin(f"scale out: {name} becomes a voter")
            await self._add_voter(node_id)
        self._begin(f"scale out: {name} receives replicas")
        await self._mover.share(node_id)

    async def _add_voter(self, node_id: NodeId) -> None:
        """Adds the node as a voter, and retries until it is one."""
        while True:
            quorum = await self._quorum()
            if any(voter.replica_id == node_id for voter in quorum.current_voters):
                return
            seen = next((each for each in quorum.observers if each.replica_id == node_id), None)
            if seen is not None:
                request = AddRaftVoterRequest(
                    cluster_id=None,
                    timeout_ms=ADD_TIMEOUT_MS,
                    voter_id=node_id,
                    voter_directory_id=seen.replica_directory_id,
                    listeners=[Listener(name=CONTROLLER_LISTENER, host=f"n{node_id}", port=CONTROLLER_PORT)],
                )
                await self._change_voters(f"add voter n{node_id}", ApiKey.ADD_RAFT_VOTER, request)
            await self._client.heap.sleep(POLL_INTERVAL_MS)

    # Scale in

    async def _scale_in(self, name: str) -> None:
        node_id = NodeId(int(name[1:]))
        machine = self._world.machines[name]
        voters = [each.replica_id for each in (await self._quorum()).current_voters]
        if node_id in voters and len(voters) <= MIN_VOTERS:
            return  # another voter must be added before this one can be removed
        if self._world.damage.unrepaired:
            return  # a damaged replica may need this node's records or its vote
        self._world.draining = name
        may_die = can_lose_records(self._world, name) and can_lose_disk(self._world, name)
        has_died = may_die and self._client.rng.random() < self._death_share
        if has_died:
            self._begin(f"scale in: {name} has failed permanently and is drained")
            self._world.take_out_of_service(name)
            machine.kill()
            machine.erase()
        else:
            self._begin(f"scale in: {name} is drained")
        await self._mover.drain(node_id)
        self._begin(f"scale in: {name} is removed from the voters")
        self._world.take_out_of_service(name)
        await self._remove_voter(node_id)
        self._begin(f"scale in: {name} stops")
        machine.stop()
        while machine.process is not None:
            await self._client.heap.sleep(POLL_INTERVAL_MS)
        await self._remove_voter(node_id)  # with auto-join, it may have become a voter again
        if not has_died:
            machine.erase()
        self._begin(f"scale in: {name} is drained again")
        await self._mover.drain(node_id)
        self._begin(f"scale in: {name} is unregistered")
        decided = (ErrorCode.NONE, ErrorCode.BROKER_ID_NOT_REGISTERED)
        request = UnregisterBrokerRequest(broker_id=node_id)
        await self._client.call_with_retries(ApiKey.UNREGISTER_BROKER, request, until=lambda response: response.error_code in decided)
        await self._mover.drain(node_id)
        self.retired[node_id] = None
        self._recording.note(self._client.name, f"{name} is decommissioned")

    async def _remove_voter(self, node_id: NodeId) -> None:
        """Removes the node from the voters, and retries until it is not one. The request is sent only while all other voters are caught up,
        so that they can form a quorum.
        """
        self._world.is_changing_voters = True
        while True:
            quorum = await self._quorum()
            voter = next((each for each in quorum.current_voters if each.replica_id == node_id), None)
            if voter is None:
                self._world.is_changing_voters = False
                return
            others = [each for each in quorum.current_voters if each is not voter]
            newest_ms = max(each.last_caught_up_timestamp for each in quorum.current_voters)
            healthy = [each for each in others if each.last_caught_up_timestamp >= newest_ms - MAX_VOTER_LAG_MS]
            if others and healthy == others:
                request = RemoveRaftVoterRequest(cluster_id=None, voter_id=node_id, voter_directory_id=voter.replica_directory_id)
                await self._change_voters(f"remove voter n{node_id}", ApiKey.REMOVE_RAFT_VOTER, request)
            await self._client.heap.sleep(POLL_INTERVAL_MS)

    # The quorum

    async def _change_voters(self, what: str, api_key: int, request: object) -> None:
        try:
            response = await self._client.call_any_broker(api_key, request)
        except RequestLost:
            self._recording.note(self._client.name, f"{what}: no response")
            return
        self._recording.note(self._client.name, f"{what}: {error_name(response.error_code)} {response.error_message or ''}".rstrip())

    async def _quorum(self) -> PartitionData:
        """Returns the state of the controller quorum, as described by its leader."""
        topic = RequestTopicData(topic_name=METADATA_TOPIC, partitions=[RequestPartitionData(partition_index=0)])

        def is_known(response: Any) -> bool:
            return not response.error_code and bool(response.topics) and not response.topics[0].partitions[0].error_code

        response = await self._client.call_with_retries(ApiKey.DESCRIBE_QUORUM, DescribeQuorumRequest(topics=[topic]), until=is_known)
        found: PartitionData = response.topics[0].partitions[0]
        return found

    def _begin(self, what: str) -> None:
        self.current_step = what
        self._recording.note(self._client.name, what)
