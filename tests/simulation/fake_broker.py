"""An in-memory broker with one injected bug, for testing that the simulated clients detect it.

It leads every partition, appends immediately, has no retention, and coordinates a group with a single member.
"""

from __future__ import annotations

import enum
import random
from collections.abc import Sequence
from typing import Any

from raftkafka.base.disk import Disk
from raftkafka.base.errors import DiskError, ErrorCode
from raftkafka.base.never import NEVER_MS
from raftkafka.broker.effects import Flush, LinkId, NodeEffect
from raftkafka.broker.network.connection import Connection
from raftkafka.protocol.framing import RequestHeader, encode_response, read_request_body, read_request_header
from raftkafka.protocol.messages.create_topics import CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse
from raftkafka.protocol.messages.fetch import FetchableTopicResponse, FetchRequest, FetchResponse, PartitionData
from raftkafka.protocol.messages.find_coordinator import Coordinator, FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from raftkafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse, JoinGroupResponseMember
from raftkafka.protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse
from raftkafka.protocol.messages.list_offsets import (
    ListOffsetsPartitionResponse,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopicResponse,
)
from raftkafka.protocol.messages.metadata import (
    MetadataRequest,
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)
from raftkafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitResponse,
    OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
)
from raftkafka.protocol.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartitions,
    OffsetFetchResponseTopics,
)
from raftkafka.protocol.messages.offset_for_leader_epoch import (
    EpochEndOffset,
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse,
    OffsetForLeaderTopicResult,
)
from raftkafka.protocol.messages.produce import PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceResponse
from raftkafka.protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse
from raftkafka.simulation.world import CLIENT_PORT
from raftkafka.storage.record_batch import patch_offset_and_epoch, read_header

DAMAGE_AT_BATCH = 25
"""The number of the batch in each partition that triggers the bug. It is late enough for the log to have records to damage."""

TopicAndPartition = tuple[str, int]


class Damage(enum.Enum):
    """The bug that the broker exhibits, once per partition."""

    NOTHING = "nothing"
    LOSE = "a batch is acknowledged and not appended"
    DUPLICATE = "a batch is appended twice"
    REORDER = "two batches are appended in reverse order"
    ROLL_BACK = "the log loses its last batches"
    WRONG_OFFSET = "a batch is acknowledged with the wrong offset"
    FLIP_A_BIT = "a record is changed"
    REJECT_APPENDED = "a batch is appended, but rejected with NOT_LEADER_OR_FOLLOWER"
    TIME_OUT = "a batch is appended, but the request times out, which is allowed"
    REPORT_GAP = "a batch is appended and rejected, and the next one is rejected as out of order"
    FORGET_COMMITS = "the group's commits are acknowledged but not stored"


ERRORS_AFTER_APPEND = {
    Damage.REJECT_APPENDED: ErrorCode.NOT_LEADER_OR_FOLLOWER,
    Damage.TIME_OUT: ErrorCode.REQUEST_TIMED_OUT,
    Damage.REPORT_GAP: ErrorCode.NOT_LEADER_OR_FOLLOWER,
}


class FakeBroker:
    """The only node of a single-node simulation."""

    def __init__(self, damage: Damage, node_id: int, disk: Disk, rng: random.Random) -> None:
        self.wall_offset_ms = 0
        self.stopped = False
        self.damage = damage
        self.partition_counts: dict[str, int] = {}
        self.logs: dict[TopicAndPartition, list[bytearray]] = {}
        self.appended: dict[TopicAndPartition, int] = {}
        self.held: dict[TopicAndPartition, bytes] = {}
        self.committed: dict[TopicAndPartition, int] = {}
        self.generation = 0
        self.producer_ids = 0
        self.effects: list[NodeEffect] = []

    # The node interface

    def start(self, now_ms: int, wall_ms: int) -> None: ...

    def connection_opened(self, conn: Connection) -> None: ...

    def connection_closed(self, conn: Connection, now_ms: int) -> None: ...

    def link_opened(self, link_id: LinkId, now_ms: int) -> None: ...

    def link_closed(self, link_id: LinkId, *, refused: bool, now_ms: int) -> None: ...

    def link_frame(self, link_id: LinkId, frame: memoryview, now_ms: int) -> None: ...

    def persisted(self, token: int, now_ms: int) -> None: ...

    def persist_failed(self, token: int, error: DiskError, now_ms: int) -> None: ...

    def tick(self, now_ms: int) -> None: ...

    def next_deadline_ms(self) -> int:
        return NEVER_MS

    def begin_shutdown(self, now_ms: int) -> None:
        self.stopped = True

    def process_pending(self, now_ms: int) -> Sequence[NodeEffect]:
        effects, self.effects = self.effects, []
        return effects

    def frame_received(self, conn: Connection, frame: memoryview, now_ms: int) -> None:
        header, offset = read_request_header(frame)
        request = read_request_body(header, frame, offset)
        conn.out.append(encode_response(header, self.respond(header, request)))
        self.effects.append(Flush(conn))

    # Request handlers

    def respond(self, header: RequestHeader, request: Any) -> Any:
        match request:
            case MetadataRequest():
                return self.metadata(request)
            case CreateTopicsRequest():
                return self.create_topics(request)
            case InitProducerIdRequest():
                self.producer_ids += 1
                return InitProducerIdResponse(producer_id=self.producer_ids)
            case ProduceRequest():
                return self.produce(request)
            case FetchRequest():
                return self.fetch(request)
            case ListOffsetsRequest():
                return self.list_offsets(request)
            case OffsetForLeaderEpochRequest():
                topic_partition = (request.topics[0].topic, request.topics[0].partitions[0].partition)
                end = EpochEndOffset(partition=topic_partition[1], leader_epoch=0, end_offset=self.end_offset(topic_partition))
                return OffsetForLeaderEpochResponse(topics=[OffsetForLeaderTopicResult(topic=topic_partition[0], partitions=[end])])
            case FindCoordinatorRequest():
                return FindCoordinatorResponse(
                    coordinators=[Coordinator(key=key, node_id=1, host="n1", port=CLIENT_PORT) for key in request.coordinator_keys]
                )
            case JoinGroupRequest():
                return self.join(request)
            case SyncGroupRequest():
                assignment = request.assignments[0].assignment if request.assignments else b""
                return SyncGroupResponse(protocol_type="consumer", protocol_name="range", assignment=assignment)
            case HeartbeatRequest():
                return HeartbeatResponse()
            case LeaveGroupRequest():
                return LeaveGroupResponse()
            case OffsetCommitRequest():
                return self.commit(request)
            case OffsetFetchRequest():
                return self.fetch_offsets(request)
            case _:
                raise AssertionError(f"unsupported request: {request}")

    def metadata(self, request: MetadataRequest) -> MetadataResponse:
        topics = []
        for wanted in request.topics or ():
            assert wanted.name is not None
            count = self.partition_counts.get(wanted.name, 0)
            parts = [MetadataResponsePartition(partition_index=index, leader_id=1, leader_epoch=0) for index in range(count)]
            code = ErrorCode.NONE if count else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            topics.append(MetadataResponseTopic(name=wanted.name, topic_id=topic_id(wanted.name), partitions=parts, error_code=code))
        return MetadataResponse(brokers=[MetadataResponseBroker(node_id=1, host="n1", port=CLIENT_PORT)], topics=topics)

    def create_topics(self, request: CreateTopicsRequest) -> CreateTopicsResponse:
        for topic in request.topics:
            self.partition_counts[topic.name] = topic.num_partitions
        return CreateTopicsResponse(
            topics=[CreatableTopicResult(name=topic.name, topic_id=topic_id(topic.name)) for topic in request.topics]
        )

    def name_of(self, topic: Any) -> str:
        name = getattr(topic, "topic", "") or getattr(topic, "name", "")
        return name or next(each for each in self.partition_counts if topic_id(each) == topic.topic_id)

    def produce(self, request: ProduceRequest) -> ProduceResponse:
        topic = request.topic_data[0]
        data = topic.partition_data[0]
        topic_partition = (self.name_of(topic), data.index)
        base_offset = self.take(topic_partition, bytes(data.records or b""))
        is_damaged = self.appended[topic_partition] == DAMAGE_AT_BATCH
        code = ERRORS_AFTER_APPEND.get(self.damage, ErrorCode.NONE) if is_damaged else ErrorCode.NONE
        if self.damage is Damage.REPORT_GAP and self.appended[topic_partition] == DAMAGE_AT_BATCH + 1:
            code = ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
        result = PartitionProduceResponse(index=data.index, error_code=code, base_offset=base_offset)
        return ProduceResponse(responses=[TopicProduceResponse(name=topic.name, topic_id=topic.topic_id, partition_responses=[result])])

    def fetch(self, request: FetchRequest) -> FetchResponse:
        responses = []
        for topic in request.topics:
            parts = []
            for wanted in topic.partitions:
                topic_partition = (self.name_of(topic), wanted.partition)
                is_gone = wanted.fetch_offset > self.end_offset(topic_partition)
                records = self.read(topic_partition, wanted.fetch_offset)
                code = ErrorCode.OFFSET_OUT_OF_RANGE if is_gone else ErrorCode.NONE
                parts.append(PartitionData(partition_index=wanted.partition, error_code=code, high_watermark=0, records=records))
            responses.append(FetchableTopicResponse(topic=topic.topic, topic_id=topic.topic_id, partitions=parts))
        return FetchResponse(responses=responses)

    def list_offsets(self, request: ListOffsetsRequest) -> ListOffsetsResponse:
        topic = request.topics[0]
        wanted = topic.partitions[0]
        offset = self.end_offset((topic.name, wanted.partition_index)) if wanted.timestamp == -1 else 0
        part = ListOffsetsPartitionResponse(partition_index=wanted.partition_index, offset=offset)
        return ListOffsetsResponse(topics=[ListOffsetsTopicResponse(name=topic.name, partitions=[part])])

    def join(self, request: JoinGroupRequest) -> JoinGroupResponse:
        self.generation += 1
        member_id = request.member_id or "member"
        member = JoinGroupResponseMember(member_id=member_id, metadata=request.protocols[0].metadata)
        return JoinGroupResponse(
            generation_id=self.generation,
            protocol_type="consumer",
            protocol_name="range",
            leader=member_id,
            member_id=member_id,
            members=[member],
        )

    def commit(self, request: OffsetCommitRequest) -> OffsetCommitResponse:
        topics = []
        for topic in request.topics:
            for part in topic.partitions:
                if self.damage is not Damage.FORGET_COMMITS or part.committed_offset < 10:
                    self.committed[topic.name, part.partition_index] = part.committed_offset
            parts = [OffsetCommitResponsePartition(partition_index=part.partition_index) for part in topic.partitions]
            topics.append(OffsetCommitResponseTopic(name=topic.name, partitions=parts))
        return OffsetCommitResponse(topics=topics)

    def fetch_offsets(self, request: OffsetFetchRequest) -> OffsetFetchResponse:
        group = request.groups[0]
        topics = []
        for topic in group.topics or ():
            parts = [
                OffsetFetchResponsePartitions(
                    partition_index=index, committed_offset=self.committed.get((topic.name, index), -1), metadata=""
                )
                for index in topic.partition_indexes
            ]
            topics.append(OffsetFetchResponseTopics(name=topic.name, partitions=parts))
        return OffsetFetchResponse(groups=[OffsetFetchResponseGroup(group_id=group.group_id, topics=topics)])

    # The log

    def end_offset(self, topic_partition: TopicAndPartition) -> int:
        log = self.logs.get(topic_partition)
        return read_header(log[-1]).next_offset if log else 0

    def read(self, topic_partition: TopicAndPartition, offset: int) -> bytes:
        """Returns all batches from the one that contains `offset`. It searches from the end of the log, where most fetches read."""
        log = self.logs.get(topic_partition, [])
        first = len(log)
        while first and read_header(log[first - 1]).next_offset > offset:
            first -= 1
        return b"".join(log[first:])

    def append(self, topic_partition: TopicAndPartition, data: bytes) -> int:
        batch = bytearray(data)
        base_offset = self.end_offset(topic_partition)
        patch_offset_and_epoch(batch, 0, base_offset=base_offset, leader_epoch=0)
        self.logs.setdefault(topic_partition, []).append(batch)
        return base_offset

    def take(self, topic_partition: TopicAndPartition, data: bytes) -> int:
        """Appends a batch or triggers the bug, and returns the base offset for the response."""
        number = self.appended[topic_partition] = self.appended.get(topic_partition, 0) + 1
        if number == DAMAGE_AT_BATCH + 1 and topic_partition in self.held:
            base_offset = self.append(topic_partition, data)
            self.append(topic_partition, self.held.pop(topic_partition))
            return base_offset
        if number != DAMAGE_AT_BATCH:
            return self.append(topic_partition, data)
        match self.damage:
            case Damage.LOSE:
                return self.end_offset(topic_partition)
            case Damage.DUPLICATE:
                self.append(topic_partition, data)
            case Damage.REORDER:
                self.held[topic_partition] = data
                return -1
            case Damage.ROLL_BACK:
                del self.logs[topic_partition][-5:]
            case Damage.WRONG_OFFSET:
                return self.append(topic_partition, data) + 1
            case Damage.FLIP_A_BIT:
                damaged = bytearray(data)
                damaged[-2] ^= 1
                return self.append(topic_partition, damaged)
            case Damage.NOTHING | Damage.FORGET_COMMITS | Damage.REJECT_APPENDED | Damage.TIME_OUT:
                pass
        return self.append(topic_partition, data)


def topic_id(name: str) -> bytes:
    return name.encode().ljust(16, b"_")[:16]
