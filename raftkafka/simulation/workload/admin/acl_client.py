"""A client whose READ ACL is repeatedly created and deleted by an admin client.

Checked invariant: after DeleteAcls has succeeded, no later fetch returns records. This holds on every broker, and also in a fetch session
that was opened while the ACL existed.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.errors import ErrorCode
from raftkafka.metadata.acls import WILDCARD, AclResource, Operation, Pattern, Permission
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.fetch_codec import FetchRequestData, FetchResponseData
from raftkafka.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from raftkafka.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from raftkafka.simulation.client import GUEST, RequestLost, SimClient
from raftkafka.simulation.workload.admin.periodic import PeriodicClient
from raftkafka.simulation.workload.metadata_cache import Leader, MetadataCache, TopicAndPartition, partition_name
from raftkafka.simulation.workload.recording import Recording, error_name

MAX_BYTES = 10_000
MAX_WAIT_MS = 200


class AclClient(PeriodicClient):
    """Creates the ACL, fetches, deletes the ACL and fetches again, until `running` is false. `client` changes the ACL, and also fetches
    the metadata.
    """

    def __init__(
        self, *, guest: SimClient, client: SimClient, recording: Recording, topic_partitions: Sequence[TopicAndPartition], interval_ms: int
    ) -> None:
        super().__init__(client=client, recording=recording, interval_ms=interval_ms)
        self._guest = guest
        self._topic_partitions = topic_partitions
        self._possibly_allowed: set[str] = set()
        """Topics for which a CreateAcls request got no response. Such a request may take effect at any later time."""
        self._metadata = MetadataCache(client, dict.fromkeys(topic for topic, _ in topic_partitions))

    async def _run_operation(self) -> None:
        topic_partition = self._client.rng.choice(self._topic_partitions)
        leader = await self._metadata.find_leader(topic_partition)
        if leader is None or not await self._allow(topic_partition[0]):
            return
        session = await self._fetch(topic_partition, leader, session_id=0, session_epoch=0)
        if not await self._forbid(topic_partition[0]) or session is None or not session.session_id:
            return
        later = await self._fetch(topic_partition, leader, session_id=session.session_id, session_epoch=1)
        if (
            topic_partition[0] not in self._possibly_allowed
            and later is not None
            and any(result.records_size for result in later.partitions)
        ):
            self._recording.problem(f"{GUEST} has read {partition_name(topic_partition)} after its READ ACL was deleted")

    async def _fetch(
        self, topic_partition: TopicAndPartition, leader: Leader, *, session_id: int, session_epoch: int
    ) -> FetchResponseData | None:
        """Returns the broker's fetch response, or None if there is none. An incremental fetch does not list the partition again."""
        wanted = [] if session_id else [self._metadata.fetch_partition(topic_partition, 0, MAX_BYTES)]
        request = FetchRequestData(
            partitions=wanted, max_wait_ms=MAX_WAIT_MS, min_bytes=1, max_bytes=MAX_BYTES, session_id=session_id, session_epoch=session_epoch
        )
        try:
            response: FetchResponseData = await self._guest.call(leader.address, ApiKey.FETCH, request)
        except RequestLost:
            self._metadata.invalidate(topic_partition)
            return None
        if any(result.error_code for result in response.partitions):
            self._metadata.invalidate(topic_partition)
        return response

    async def _allow(self, topic: str) -> bool:
        acl = AclCreation(
            resource_type=AclResource.TOPIC,
            resource_name=topic,
            principal=f"User:{GUEST}",
            host=WILDCARD,
            operation=Operation.READ,
            permission_type=Permission.ALLOW,
        )
        return await self._request(f"create READ ACL for {GUEST} on {topic}", ApiKey.CREATE_ACLS, CreateAclsRequest(creations=[acl]))

    async def _forbid(self, topic: str) -> bool:
        wanted = DeleteAclsFilter(
            resource_type_filter=AclResource.TOPIC,
            resource_name_filter=topic,
            pattern_type_filter=Pattern.LITERAL,
            principal_filter=f"User:{GUEST}",
            operation=Operation.ANY,
            permission_type=Permission.ANY,
        )
        return await self._request(f"delete READ ACL of {GUEST} on {topic}", ApiKey.DELETE_ACLS, DeleteAclsRequest(filters=[wanted]))

    async def _request(self, text: str, api_key: int, request: object) -> bool:
        """Sends an ACL change, and returns whether it definitely succeeded."""
        try:
            response = await self._client.call_any_broker(api_key, request)
        except RequestLost:
            if isinstance(request, CreateAclsRequest):
                self._possibly_allowed.update(creation.resource_name for creation in request.creations)
            return False
        results = response.results if api_key == ApiKey.CREATE_ACLS else response.filter_results
        code = results[0].error_code
        self._recording.note(self._client.name, f"{text}: {error_name(code)}")
        return bool(code == ErrorCode.NONE)
