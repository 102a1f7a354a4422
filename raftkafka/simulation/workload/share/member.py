"""A member of a share group (KIP-932). It fetches from the leaders of its partitions, processes the records, and acknowledges them.

It accepts most records. It releases, rejects or renews some, lets the locks of others expire, and occasionally crashes. Acknowledgements
are sent with the next ShareFetch or in a separate ShareAcknowledge request.

Source: KIP-932; the Java client's ShareConsumeRequestManager.
"""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Sequence
from typing import Any

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages import share_acknowledge, share_fetch
from raftkafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from raftkafka.simulation.client import Address, RequestLost, SimClient
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.workload.coordinator_link import WRONG_COORDINATOR, CoordinatorLink
from raftkafka.simulation.workload.metadata_cache import MetadataCache, TopicAndPartition, partition_name
from raftkafka.simulation.workload.producers.batch import values_in
from raftkafka.simulation.workload.recording import Recording, error_name
from raftkafka.simulation.workload.settings import WorkloadSettings
from raftkafka.simulation.workload.share.deliveries import AcquiredRecords, ShareDeliveries
from raftkafka.storage.record_batch import batches

JOIN, LEAVE = 0, -1
OPEN_SESSION, CLOSE_SESSION = 0, -1
LAST_EPOCH = 2**31 - 1
MAX_WAIT_MS = 100
MAX_BYTES = 65_536
ACCEPT = 1
RELEASE = 2
REJECT = 3
RENEW = 4
FINAL = (ACCEPT, REJECT)
CERTAIN_SHARE = 0.99
"""The fraction of a lock's duration that the member relies on, because broker clocks drift."""
NO_EFFECT_ERRORS = (ErrorCode.INVALID_RECORD_STATE, ErrorCode.INVALID_REQUEST)
"""Error codes that guarantee that an acknowledgement had no effect. After any other error, it may have been written."""
SILENT_SHARE, RENEW_SHARE, RELEASE_SHARE, REJECT_SHARE = 0.03, 0.05, 0.05, 0.02
"""The probabilities that acquired records are ignored, renewed, released or rejected."""


@attrs.define(eq=False, kw_only=True)
class _Session:
    """A share session with one broker. The records in `acquired` await an acknowledgement, and those in `ignored` will never get one."""

    address: Address
    epoch: int = OPEN_SESSION
    topic_partitions: Sequence[TopicAndPartition] = ()
    acquired: list[AcquiredRecords] = attrs.field(factory=list)
    ignored: list[AcquiredRecords] = attrs.field(factory=list)

    def ends(self) -> None:
        """Marks all records of the session as no longer held, so that other members may acquire them."""
        for acquired in (*self.acquired, *self.ignored):
            acquired.is_held = False


@attrs.frozen
class _Acknowledgement:
    """An acknowledgement of acquired records, with one acknowledge type per record."""

    acquired: AcquiredRecords
    types: tuple[int, ...]

    @property
    def final_offsets(self) -> list[int]:
        return [offset for (offset, _), each in zip(self.acquired.records, self.types, strict=True) if each in FINAL]


@attrs.define(eq=False, kw_only=True, slots=False)
class ShareMember:
    """Consumes as a member of the share group until `running` is false."""

    _client: SimClient
    _recording: Recording
    _settings: WorkloadSettings
    _group: str
    _topics: Sequence[str]
    _deliveries: ShareDeliveries
    running: bool = True
    is_catching_up: bool = False
    """Whether the producers have finished. The member fetches from one broker at a time, so idle brokers would then limit its rate."""
    _assigned: Sequence[TopicAndPartition] = ()
    _sessions: dict[int, _Session] = attrs.field(factory=dict)

    def __attrs_post_init__(self) -> None:
        self._metadata = MetadataCache(self._client, self._topics)
        self._coordinator = CoordinatorLink(self._client, self._group)
        self._reset()

    def _reset(self) -> None:
        """Resets the membership as for a new process, with a new member id."""
        self._member_id = str(uuid.UUID(bytes=self._client.rng.randbytes(16), version=4))
        self._epoch = JOIN
        self._heartbeat_due_us = 0
        self._assigned = ()
        self._sessions.clear()

    async def run(self) -> None:
        while self.running:
            if self._client.heap.now_us >= self._heartbeat_due_us and not await self._heartbeat():
                await self._client.retry_pause()
                continue
            await self._fetch_all()
            await self._client.random_pause(self._settings.poll_pause_ms)
            roll = self._client.rng.random()
            if roll < self._settings.crash_share:
                self._recording.note(self._client.name, f"share member {self._member_id} crashes")
                self._client.crash()
                self._coordinator.forget()
                self._reset()
            elif roll < self._settings.crash_share + self._settings.leave_share:
                await self._leave()
        await self._leave()

    # Group membership

    async def _heartbeat(self) -> bool:
        """Sends a heartbeat and applies the assignment. Returns whether the heartbeat succeeded."""
        joins = self._epoch == JOIN
        request = ShareGroupHeartbeatRequest(
            group_id=self._coordinator.group,
            member_id=self._member_id,
            member_epoch=self._epoch,
            subscribed_topic_names=list(self._topics) if joins else None,
        )
        try:
            response = await self._coordinator.call(ApiKey.SHARE_GROUP_HEARTBEAT, request)
        except RequestLost:
            return False
        if response.error_code != ErrorCode.NONE:
            if response.error_code in WRONG_COORDINATOR:
                self._coordinator.forget()
            elif response.error_code in (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_MEMBER_EPOCH):
                self._epoch = JOIN
            return False
        self._epoch = response.member_epoch
        self._heartbeat_due_us = self._client.heap.now_us + US_PER_MS * response.heartbeat_interval_ms
        if response.assignment is not None:
            self._assigned = await self._metadata.topic_partitions(response.assignment.topic_partitions)
        return True

    async def _leave(self) -> None:
        """Sends the final acknowledgements, closes the share sessions and leaves the group. If these requests are lost, the locks and
        sessions expire.
        """
        for node_id, session in list(self._sessions.items()):
            if session.epoch != OPEN_SESSION:
                acks = self._decide_all(session)
                session.epoch = CLOSE_SESSION
                session.ends()
                await self._acknowledge(node_id, session, acks)
        request = ShareGroupHeartbeatRequest(group_id=self._coordinator.group, member_id=self._member_id, member_epoch=LEAVE)
        if self._epoch != JOIN:
            with contextlib.suppress(RequestLost):
                await self._coordinator.call(ApiKey.SHARE_GROUP_HEARTBEAT, request)
        self._reset()

    # Fetching

    async def _fetch_all(self) -> None:
        """Acknowledges the previous records and fetches once from each leader."""
        wanted: dict[int, list[TopicAndPartition]] = {}
        for topic_partition in self._assigned:
            leader = await self._metadata.find_leader(topic_partition)
            if leader is not None:
                wanted.setdefault(leader.node_id, []).append(topic_partition)
                self._sessions.setdefault(leader.node_id, _Session(address=leader.address))
        for node_id, session in list(self._sessions.items()):
            if session.acquired and self._client.rng.random() < RENEW_SHARE:
                await self._acknowledge(
                    node_id, session, [_Acknowledgement(acquired, (RENEW,) * len(acquired.records)) for acquired in session.acquired]
                )
                continue
            acks = self._decide_all(session)
            if acks and self._client.rng.random() < 0.3:
                await self._acknowledge(node_id, session, acks)
                acks = []
            if self._sessions.get(node_id) is session:
                await self._fetch(node_id, session, wanted.get(node_id, []), acks)

    def _decide_all(self, session: _Session) -> list[_Acknowledgement]:
        """Returns random acknowledgements for the session's acquired records. Some records are deliberately left unacknowledged."""
        acquired, session.acquired = session.acquired, []
        ignored = [each for each in acquired if self._client.rng.random() < SILENT_SHARE]
        session.ignored += ignored
        return [self._decide(each) for each in acquired if each not in ignored]

    def _decide(self, acquired: AcquiredRecords) -> _Acknowledgement:
        rng, count = self._client.rng, len(acquired.records)
        weights = (1 - RELEASE_SHARE - REJECT_SHARE, RELEASE_SHARE, REJECT_SHARE)
        types = rng.choices((ACCEPT, RELEASE, REJECT), weights, k=count if rng.random() < 0.3 else 1)
        return _Acknowledgement(acquired, tuple(types * count if len(types) == 1 else types))

    async def _fetch(
        self, node_id: int, session: _Session, topic_partitions: Sequence[TopicAndPartition], acks: Sequence[_Acknowledgement]
    ) -> None:
        if not topic_partitions and not acks:
            return
        rng, now_us = self._client.rng, self._client.heap.now_us
        max_records = rng.choice((1, 10, 500))
        has_backlog = self.is_catching_up and any(each.acquired for each in self._sessions.values())
        request = share_fetch.ShareFetchRequest(
            group_id=self._coordinator.group,
            member_id=self._member_id,
            share_session_epoch=session.epoch,
            max_wait_ms=0 if has_backlog else MAX_WAIT_MS,
            min_bytes=1,
            max_bytes=MAX_BYTES,
            max_records=max_records,
            batch_size=max_records,
            share_acquire_mode=rng.randrange(2),
            topics=self._topics_of(share_fetch, topic_partitions, acks),
            forgotten_topics_data=[
                share_fetch.ForgottenTopic(topic_id=self._metadata.topic_id(topic), partitions=[partition])
                for topic, partition in session.topic_partitions
                if (topic, partition) not in topic_partitions
            ],
        )
        leaderships = {topic_partition: self._deliveries.leadership(topic_partition, node_id) for topic_partition in topic_partitions}
        session.topic_partitions = (
            topic_partitions  # set before sending, so that a lost response invalidates the leaders of these partitions
        )
        response = await self._request(node_id, session, ApiKey.SHARE_FETCH, request, acks)
        if response is None:
            return
        names = {bytes(self._metadata.topic_id(topic)): topic for topic in self._topics}
        for topic in response.responses:
            for result in topic.partitions:
                topic_partition = (names[bytes(topic.topic_id)], result.partition_index)
                if result.error_code != ErrorCode.NONE:
                    self._metadata.invalidate(topic_partition)
                if result.acquired_records:
                    self._apply_response(
                        node_id,
                        session,
                        topic_partition,
                        result,
                        leaderships[topic_partition],
                        now_us,
                        response.acquisition_lock_timeout_ms,
                    )

    def _apply_response(
        self,
        node_id: int,
        session: _Session,
        topic_partition: TopicAndPartition,
        result: share_fetch.PartitionData,
        leadership: int,
        requested_us: int,
        lock_ms: int,
    ) -> None:
        """Records the acquired records of one partition in a response."""
        side = self._client.side_to(session.address)
        assert side is not None, "the response arrived on this connection"
        values = self._values(topic_partition, result)
        for offset_range in result.acquired_records:
            offsets = range(offset_range.first_offset, offset_range.last_offset + 1)
            missing = [offset for offset in offsets if offset not in values]
            if missing:
                self._recording.problem(
                    f"{self._client.name}: acquired offset {missing[0]} of {partition_name(topic_partition)} without its record"
                )
                continue
            acquired = AcquiredRecords(
                who=self._client.name,
                topic_partition=topic_partition,
                records=[(offset, values[offset]) for offset in offsets],
                delivery_count=offset_range.delivery_count,
                node_id=node_id,
                leadership=leadership,
                requested_us=requested_us,
                locked_until_us=requested_us + int(US_PER_MS * lock_ms * CERTAIN_SHARE / self._deliveries.fastest_clock),
                side=side,
            )
            session.acquired.append(acquired)
            self._recording.note(
                self._client.name,
                f"share acquires {partition_name(topic_partition)} {offsets[0]}..{offsets[-1]} from n{node_id}, "
                f"delivery {offset_range.delivery_count}",
            )
            self._deliveries.acquired(acquired, self._client.heap.now_us)

    def _values(self, topic_partition: TopicAndPartition, result: share_fetch.PartitionData) -> dict[int, int]:
        found: dict[int, int] = {}
        data = memoryview(result.records or b"")
        for at, header in batches(data):
            values = values_in(data, at)
            if values is None:
                self._recording.problem(
                    f"{self._client.name}: {partition_name(topic_partition)} has a batch "
                    f"at offset {header.base_offset} that no producer sent"
                )
            found.update(enumerate(values or (), header.base_offset))
        return found

    # Acknowledging

    async def _acknowledge(self, node_id: int, session: _Session, acks: Sequence[_Acknowledgement]) -> None:
        """Sends acknowledgements in a ShareAcknowledge request, without fetching."""
        request = share_acknowledge.ShareAcknowledgeRequest(
            group_id=self._coordinator.group,
            member_id=self._member_id,
            share_session_epoch=session.epoch,
            is_renew_ack=any(RENEW in each.types for each in acks),
            topics=self._topics_of(share_acknowledge, (), acks),
        )
        await self._request(node_id, session, ApiKey.SHARE_ACKNOWLEDGE, request, acks)

    def _topics_of(self, schema: Any, topic_partitions: Sequence[TopicAndPartition], acks: Sequence[_Acknowledgement]) -> list[Any]:
        """Returns the topics of a request, with their partitions and acknowledgement batches. `schema` is the module that defines the
        request.
        """
        partition_type, topic_type = (
            (schema.FetchPartition, schema.FetchTopic) if schema is share_fetch else (schema.AcknowledgePartition, schema.AcknowledgeTopic)
        )
        acks_by_partition: dict[TopicAndPartition, list[_Acknowledgement]] = {topic_partition: [] for topic_partition in topic_partitions}
        for each in acks:
            acks_by_partition.setdefault(each.acquired.topic_partition, []).append(each)
        return [
            topic_type(
                topic_id=self._metadata.topic_id(topic),
                partitions=[
                    partition_type(
                        partition_index=partition,
                        acknowledgement_batches=[
                            schema.AcknowledgementBatch(
                                first_offset=each.acquired.records[0][0],
                                last_offset=each.acquired.records[-1][0],
                                acknowledge_types=list(each.types[:1] if len(set(each.types)) == 1 else each.types),
                            )
                            for each in sorted(batch, key=lambda each: each.acquired.records[0][0])
                        ],
                    )
                ],
            )
            for (topic, partition), batch in acks_by_partition.items()
        ]

    async def _request(self, node_id: int, session: _Session, api_key: int, request: object, acks: Sequence[_Acknowledgement]) -> Any:
        """Sends a request in the share session, records the outcome of its acknowledgements, and returns the response. After a failure, it
        drops the session and returns None.
        """
        for each in acks:
            each.acquired.is_held = each.types[0] == RENEW
        try:
            response = await self._client.call(session.address, api_key, request)
        except RequestLost as lost:
            if lost.sent:
                self._record_finished(acks, is_certain=False)
            self._drop(node_id, session)
            return None
        if response.error_code != ErrorCode.NONE:
            self._recording.note(self._client.name, f"share session with n{node_id} ends: {error_name(response.error_code)}")
            self._drop(node_id, session)
            return None
        code_of = "acknowledge_error_code" if api_key == ApiKey.SHARE_FETCH else "error_code"
        errors = {
            (bytes(topic.topic_id), result.partition_index): getattr(result, code_of)
            for topic in response.responses
            for result in topic.partitions
        }
        confirmed, unsure = [], []
        for each in acks:
            topic, partition = each.acquired.topic_partition
            code = errors.get((bytes(self._metadata.topic_id(topic)), partition))
            if code is None:
                self._recording.problem(
                    f"{self._client.name}: n{node_id} ignored the acknowledgement of {partition_name(each.acquired.topic_partition)}"
                )
            elif code == ErrorCode.NONE:
                confirmed.append(each)
            else:
                each.acquired.is_held = False
                unsure += [each] if code not in NO_EFFECT_ERRORS else []
                self._recording.note(
                    self._client.name, f"share acknowledgement of {partition_name(each.acquired.topic_partition)}: {error_name(code)}"
                )
        self._record_finished(confirmed, is_certain=True)
        self._record_finished(unsure, is_certain=False)
        if session.epoch != CLOSE_SESSION:
            session.epoch = session.epoch + 1 if session.epoch < LAST_EPOCH else 1
        return response

    def _record_finished(self, acks: Sequence[_Acknowledgement], *, is_certain: bool) -> None:
        for each in acks:
            self._deliveries.on_finished(each.acquired.topic_partition, each.final_offsets, self._client.heap.now_us, is_certain=is_certain)

    def _drop(self, node_id: int, session: _Session) -> None:
        """Discards a failed session and the records that were acquired in it."""
        session.ends()
        for topic_partition in session.topic_partitions:
            self._metadata.invalidate(topic_partition)
        if self._sessions.get(node_id) is session:
            del self._sessions[node_id]
