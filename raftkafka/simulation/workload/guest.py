"""A client whose READ ACL is repeatedly created and deleted by an admin client.

Checked invariant: after DeleteAcls has succeeded, no later fetch returns records. This holds on every broker, and also in a fetch session
that was opened while the ACL existed.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.errors import ErrorCode
from raftkafka.metadata.acls import WILDCARD, AclResource, Operation, Pattern, Permission
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.fetch_codec import FetchPartition, FetchRequestData, FetchResponseData
from raftkafka.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from raftkafka.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from raftkafka.simulation.client import GUEST, RequestLost, SimClient
from raftkafka.simulation.workload.known_cluster import KnownCluster, Leader, Slot, key_of
from raftkafka.simulation.workload.recording import Recording, error_name

MAX_BYTES = 10_000
MAX_WAIT_MS = 200


class Guest:
    """Creates the ACL, fetches, deletes the ACL and fetches again, until `running` is false. `host` is the admin client, which also fetches
    the metadata.
    """

    def __init__(self, *, client: SimClient, host: SimClient, recording: Recording, slots: Sequence[Slot], interval_ms: int) -> None:
        self.running = True
        self.finished = False
        self._client = client
        self._host = host
        self._recording = recording
        self._slots = slots
        self._interval_ms = interval_ms
        self._given_late: set[str] = set()
        """Topics for which a CreateAcls request got no response. Such a request may take effect at any later time."""
        self._known = KnownCluster(host, dict.fromkeys(topic for topic, _ in slots))

    async def run(self) -> None:
        rng = self._host.rng
        while self.running:
            await self._host.heap.sleep(1 + rng.randrange(2 * self._interval_ms))
            if self.running:
                await self._visit(rng.choice(self._slots))
        self.finished = True

    async def _visit(self, slot: Slot) -> None:
        leader = await self._known.find_leader(slot)
        if leader is None or not await self._allow(slot[0]):
            return
        session = await self._fetch(slot, leader, session_id=0, session_epoch=0)
        if not await self._forbid(slot[0]) or session is None or not session.session_id:
            return
        later = await self._fetch(slot, leader, session_id=session.session_id, session_epoch=1)
        if slot[0] not in self._given_late and later is not None and any(result.records_size for result in later.partitions):
            self._recording.problem(f"{GUEST} has read {key_of(slot)} after the right to it was taken away")

    async def _fetch(self, slot: Slot, leader: Leader, *, session_id: int, session_epoch: int) -> FetchResponseData | None:
        """Returns the broker's fetch response, or None if there is none. An incremental fetch does not list the partition again."""
        wanted = [] if session_id else [FetchPartition(slot[0], self._known.topic_id(slot[0]), slot[1], 0, MAX_BYTES)]
        request = FetchRequestData(
            partitions=wanted, max_wait_ms=MAX_WAIT_MS, min_bytes=1, max_bytes=MAX_BYTES, session_id=session_id, session_epoch=session_epoch
        )
        try:
            response: FetchResponseData = await self._client.call(leader.address, ApiKey.FETCH, request)
        except RequestLost:
            self._known.suspect(slot)
            return None
        if any(result.error_code for result in response.partitions):
            self._known.suspect(slot)
        return response

    async def _allow(self, topic: str) -> bool:
        rule = AclCreation(
            resource_type=AclResource.TOPIC,
            resource_name=topic,
            principal=f"User:{GUEST}",
            host=WILDCARD,
            operation=Operation.READ,
            permission_type=Permission.ALLOW,
        )
        return await self._ask(f"{GUEST} may read {topic}", ApiKey.CREATE_ACLS, CreateAclsRequest(creations=[rule]))

    async def _forbid(self, topic: str) -> bool:
        wanted = DeleteAclsFilter(
            resource_type_filter=AclResource.TOPIC,
            resource_name_filter=topic,
            pattern_type_filter=Pattern.LITERAL,
            principal_filter=f"User:{GUEST}",
            operation=Operation.ANY,
            permission_type=Permission.ANY,
        )
        return await self._ask(f"{GUEST} may read {topic} no more", ApiKey.DELETE_ACLS, DeleteAclsRequest(filters=[wanted]))

    async def _ask(self, text: str, api_key: int, request: object) -> bool:
        """Sends an ACL change, and returns whether it definitely succeeded."""
        try:
            response = await self._host.call_any_broker(api_key, request)
        except RequestLost:
            if isinstance(request, CreateAclsRequest):
                self._given_late.update(creation.resource_name for creation in request.creations)
            return False
        results = response.results if api_key == ApiKey.CREATE_ACLS else response.filter_results
        code = results[0].error_code
        self._recording.note(self._host.name, f"{text}: {error_name(code)}")
        return bool(code == ErrorCode.NONE)
