"""The responses for injected errors (`fault_injection`). In Produce and Fetch, each topic of a request can get an error or be served.

Invariant: a fetch that gets an error opens no session, because the client and the node would disagree about its partitions. Like any
fetch with an error, it does not wait for records.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any

import attrs

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers import handler
from raftkafka.protocol.api_keys import FETCH_KEY, PRODUCE_KEY
from raftkafka.protocol.framing import RequestHeader, encode_request, encode_response, read_message, read_response_header
from raftkafka.protocol.messages import fetch, produce
from raftkafka.protocol.registry import APIS
from raftkafka.replication.fetch_context import FINAL_EPOCH, INITIAL_EPOCH, FetchSessions

SIZE_BYTES = 4

TopicKey = str | bytes
"""The name or the id of a topic, whichever the version of the request uses."""
WHOLE: TopicKey = ""
"""The only part of a request that is not divided by topic."""


@attrs.frozen
class ClientRequest:
    """A request that a fault rule matches. `frame` is valid only while the request is being received."""

    header: RequestHeader
    body: Any
    frame: memoryview

    @property
    def has_response(self) -> bool:
        return self.header.api_key != PRODUCE_KEY or self.body.acks != 0

    @property
    def is_incremental_fetch(self) -> bool:
        return self.header.api_key == FETCH_KEY and self.body.session_epoch not in (INITIAL_EPOCH, FINAL_EPOCH)

    @property
    def parts(self) -> set[TopicKey]:
        """The parts that can get an error separately: the topics that a Produce or Fetch request lists, or else `WHOLE`."""
        key = self.header.api_key
        return set(map(key_of, self.body.topic_data if key == PRODUCE_KEY else self.body.topics if key == FETCH_KEY else ())) or {WHOLE}

    def topics(self, sessions: FetchSessions) -> set[TopicKey]:
        """Returns `parts`, and the topics that an incremental fetch leaves in its session."""
        if not self.is_incremental_fetch:
            return self.parts
        forgotten = {(key_of(topic), index) for topic in self.body.forgotten_topics_data for index in topic.partitions}
        return self.parts | {key for key, index in sessions.partitions_of(self.body.session_id) if key and (key, index) not in forgotten}

    def batches_of(self, keys: Collection[TopicKey]) -> list[tuple[TopicKey, int, Buffer]]:
        """Returns the topic, the partition and the records of each batch that the request produces to these topics."""
        topics = [topic for topic in self.body.topic_data if key_of(topic) in keys] if self.header.api_key == PRODUCE_KEY else []
        return [(key_of(topic), each.index, each.records or b"") for topic in topics for each in topic.partition_data]

    def can_get(self, error: ErrorCode) -> bool:
        """Returns whether the request asks for anything that can fail with this error."""
        return True

    def frame_for_node(self, errors: Mapping[TopicKey, ErrorCode], withheld: Collection[TopicKey]) -> memoryview | None:
        """Returns what the node may execute of the request, if anything."""
        if len(withheld) == len(self.parts):
            return None
        return self.without(withheld) if errors else self.frame

    def without(self, withheld: Collection[TopicKey]) -> memoryview:
        """Returns the frame that the node gets in place of a request with an injected error."""
        if self.header.api_key == PRODUCE_KEY:
            rest = attrs.evolve(self.body, topic_data=[topic for topic in self.body.topic_data if key_of(topic) not in withheld])
        elif self.header.api_key == FETCH_KEY:
            topics = [topic for topic in self.body.topics if key_of(topic) not in withheld]
            rest = attrs.evolve(self.body, topics=topics, session_epoch=FINAL_EPOCH, max_wait_ms=0)
        else:
            return self.frame
        return memoryview(encode_request(*self.header, rest))[SIZE_BYTES:]

    def session_not_found(self) -> bytes:
        """Returns the response that makes a consumer send a full fetch."""
        return encode_response(self.header, fetch.FetchResponse(error_code=ErrorCode.FETCH_SESSION_ID_NOT_FOUND))

    def decoded(self, served: Sequence[Buffer]) -> Any:
        """Decodes the node's response to this request."""
        key, version = self.header.api_key, self.header.api_version
        frame = memoryview(b"".join(served))[SIZE_BYTES:]
        _, offset = read_response_header(frame, key, version)
        return read_message(APIS[key].response, version, frame, offset)[0]

    def response_with(self, errors: Mapping[TopicKey, ErrorCode], served: Sequence[Buffer]) -> bytes:
        """Returns the node's response with errors in place of these parts. `served` is empty if the node got no request."""
        key, version = self.header.api_key, self.header.api_version
        if key not in (PRODUCE_KEY, FETCH_KEY):
            return encode_response(self.header, handler(key).error_response(self.body, ApiError(errors[WHOLE], "injected error"), version))
        response = self.decoded(served) if served else APIS[key].response()
        rejected: list[Any]
        if key == PRODUCE_KEY:
            rejected = [_produce_error(each, errors[key_of(each)], response) for each in self.body.topic_data if key_of(each) in errors]
        else:
            rejected = [_fetch_error(each, errors[key_of(each)]) for each in self.body.topics if key_of(each) in errors]
        response.responses = [each for each in response.responses if key_of(each) not in errors] + rejected
        return encode_response(self.header, response)


def key_of(topic: Any) -> TopicKey:
    """Returns the key of a topic's entry in a request or a response."""
    return getattr(topic, "name", "") or getattr(topic, "topic", "") or bytes(topic.topic_id)


def _produce_error(topic: produce.TopicProduceData, code: ErrorCode, served: produce.ProduceResponse) -> produce.TopicProduceResponse:
    results = [produce.PartitionProduceResponse(index=each.index, error_code=code, base_offset=-1) for each in topic.partition_data]
    if code is ErrorCode.DUPLICATE_SEQUENCE_NUMBER:  # Clients take it as success, so it must not hide a failure.
        real = [each for entry in served.responses if key_of(entry) == key_of(topic) for each in entry.partition_responses]
        failures = {each.index: each for each in real if each.error_code}
        results = [failures.get(each.index, each) for each in results]
    return produce.TopicProduceResponse(name=topic.name, topic_id=topic.topic_id, partition_responses=results)


def _fetch_error(topic: fetch.FetchTopic, code: ErrorCode) -> fetch.FetchableTopicResponse:
    results = [
        fetch.PartitionData(partition_index=each.partition, error_code=code, high_watermark=-1, records=b"") for each in topic.partitions
    ]
    return fetch.FetchableTopicResponse(topic=topic.topic, topic_id=topic.topic_id, partitions=results)
