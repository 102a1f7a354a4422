"""The responses for injected errors of ShareFetch and ShareAcknowledge, which report the failure of a broker for each partition.

Invariants
- The node gets every such request, so that the epoch and the partitions of its share session stay the same as the client's.
- A fetch that gets an error acquires no records, which would stay locked although no member has them.

Source: Apache Kafka's SharePartitionManager and SharePartition.
"""

from __future__ import annotations

import copy
from collections.abc import Collection, Mapping, Sequence
from typing import Any

import attrs

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import encode_request, encode_response
from raftkafka.protocol.messages import share_acknowledge, share_fetch
from raftkafka.server.injected_errors import SIZE_BYTES, WHOLE, ClientRequest, TopicKey
from raftkafka.share.sessions import FINAL_EPOCH, INITIAL_EPOCH, ShareSession
from raftkafka.share.share_partition import AcknowledgeType

SHARE_KEYS = (ApiKey.SHARE_FETCH, ApiKey.SHARE_ACKNOWLEDGE)

_LEADER_ERRORS = (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
_FETCH_ERRORS = (*_LEADER_ERRORS, ErrorCode.FENCED_LEADER_EPOCH, ErrorCode.KAFKA_STORAGE_ERROR)
_ACKNOWLEDGE_ERRORS = (*_LEADER_ERRORS, ErrorCode.COORDINATOR_NOT_AVAILABLE)
_FINAL_TYPES = (AcknowledgeType.ACCEPT, AcknowledgeType.REJECT)
_NO_LEADER_HINT = share_fetch.LeaderIdAndEpoch(leader_id=-1, leader_epoch=-1)

_Partition = tuple[bytes, int]


@attrs.frozen
class ShareRequest(ClientRequest):
    """A ShareFetch or ShareAcknowledge request. An error that does not belong to a partition rejects the whole request."""

    sessions: Sequence[ShareSession]
    """The share sessions of the request's connection."""

    def can_get(self, error: ErrorCode) -> bool:
        return not self._is_for_partitions(error) or bool(self._failed_fetches(error) or self._failed_acknowledgements(error))

    def frame_for_node(self, errors: Mapping[TopicKey, ErrorCode], withheld: Collection[TopicKey]) -> memoryview | None:
        if not errors or not self._is_for_partitions(errors[WHOLE]):
            return super().frame_for_node(errors, withheld)
        error = errors[WHOLE]
        body = copy.copy(self.body)
        if self._failed_fetches(error):
            body.max_records = 0
        if withheld and error in _ACKNOWLEDGE_ERRORS:
            body.topics = [attrs.evolve(topic, partitions=[_undone(each, error) for each in topic.partitions]) for topic in body.topics]
        return memoryview(encode_request(*self.header, body))[SIZE_BYTES:]

    def response_with(self, errors: Mapping[TopicKey, ErrorCode], served: Sequence[Buffer]) -> bytes:
        error = errors[WHOLE]
        if not self._is_for_partitions(error):
            return super().response_with(errors, served)
        response = self.decoded(served)
        if response.error_code:  # The client must learn that it has no valid session.
            return b"".join(served)
        for partition in sorted(self._failed_fetches(error)):
            self._result_in(response, partition).error_code = error
        for partition in sorted(self._failed_acknowledgements(error)):
            setattr(self._result_in(response, partition), "acknowledge_error_code" if self._is_fetch else "error_code", error)
        return encode_response(self.header, response)

    @property
    def _is_fetch(self) -> bool:
        return self.header.api_key == ApiKey.SHARE_FETCH

    def _is_for_partitions(self, error: ErrorCode) -> bool:
        return error in _ACKNOWLEDGE_ERRORS or (self._is_fetch and error in _FETCH_ERRORS)

    def _listed(self) -> dict[_Partition, Any]:
        return {(bytes(topic.topic_id), each.partition_index): each for topic in self.body.topics for each in topic.partitions}

    def _failed_acknowledgements(self, error: ErrorCode) -> set[_Partition]:
        return {key for key, each in self._listed().items() if each.acknowledgement_batches and error in _ACKNOWLEDGE_ERRORS}

    def _failed_fetches(self, error: ErrorCode) -> set[_Partition]:
        """Returns the partitions whose fetch gets the error. A request need not list those that are already in its session."""
        body = self.body
        if not self._is_fetch or error not in _FETCH_ERRORS or body.max_records == 0 or body.share_session_epoch == FINAL_EPOCH:
            return set()
        partitions = set(self._listed())
        for session in self.sessions:
            if body.share_session_epoch != INITIAL_EPOCH and (session.group_id, session.member_id) == (body.group_id, body.member_id):
                partitions.update(session.partitions)
        return partitions - {(bytes(topic.topic_id), index) for topic in body.forgotten_topics_data for index in topic.partitions}

    def _result_in(self, response: Any, partition: _Partition) -> Any:
        """Returns the entry of a partition in a response, without a leader hint. Adds the entry if it is missing."""
        topic_id, index = partition
        topic: Any = next((each for each in response.responses if each.topic_id == topic_id), None)
        if topic is None:
            topic_type = share_fetch.ShareFetchableTopicResponse if self._is_fetch else share_acknowledge.ShareAcknowledgeTopicResponse
            topic = topic_type(topic_id=topic_id, partitions=[])
            response.responses.append(topic)
        result: Any = next((each for each in topic.partitions if each.partition_index == index), None)
        if result is None:
            result = share_fetch.PartitionData(records=b"") if self._is_fetch else share_acknowledge.PartitionData()
            result.partition_index = index
            topic.partitions.append(result)
        result.current_leader = _NO_LEADER_HINT
        return result


def _undone(partition: Any, error: ErrorCode) -> Any:
    """Returns what the node gets in place of a partition's failed acknowledgements.

    After a failed write, the member keeps its locks and may retry. A new leader has no locks, and delivers the records again at once.
    """
    releases = []
    if error in _LEADER_ERRORS:
        for batch in partition.acknowledgement_batches:
            types = [AcknowledgeType.RELEASE if each in _FINAL_TYPES else each for each in batch.acknowledge_types]
            releases.append(attrs.evolve(batch, acknowledge_types=types))
    return attrs.evolve(partition, acknowledgement_batches=releases)
