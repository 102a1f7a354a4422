"""Sends Kafka requests through a runtime, one at a time, and finds the leaders of the case's partitions."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Any

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import encode_request, read_message, read_response_header
from raftkafka.protocol.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponsePartition
from raftkafka.protocol.registry import APIS
from raftkafka.simulation.client import VERSIONS as SIMULATOR_VERSIONS
from raftkafka.simulation.disk_cases.cases import TOPICS
from raftkafka.simulation.disk_cases.runtime import Runtime, wait_until

VERSIONS: Mapping[int, int] = {**SIMULATOR_VERSIONS, ApiKey.DESCRIBE_PRODUCERS: 0, ApiKey.WRITE_TXN_MARKERS: 1, ApiKey.DESCRIBE_FAILURES: 0}
REQUEST_TIMEOUT_MS = 5_000
METADATA_TIMEOUT_MS = 1_000
EARLIEST = -2
RETRIABLE = frozenset(
    {
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.LEADER_NOT_AVAILABLE,
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.NETWORK_EXCEPTION,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NOT_COORDINATOR,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        ErrorCode.CONCURRENT_TRANSACTIONS,
        ErrorCode.KAFKA_STORAGE_ERROR,
    }
)


class Wire:
    """The connections of all clients of a case."""

    def __init__(self, runtime: Runtime, node_ids: Collection[int]) -> None:
        self.runtime = runtime
        self._node_ids = node_ids
        self._leaders: dict[str, int] = {}

    def running(self) -> list[int]:
        return [node_id for node_id in self._node_ids if self.runtime.is_running(node_id)]

    def send(self, node_id: int, api_key: int, request: object, *, version: int | None = None, timeout_ms: int = REQUEST_TIMEOUT_MS) -> Any:
        """Returns the response of one broker, or None if there is none in time."""
        version = VERSIONS[api_key] if version is None else version
        frame = self.runtime.exchange(node_id, encode_request(api_key, version, 1, "disk-case", request), timeout_ms=timeout_ms)
        if frame is None:
            return None
        _, position = read_response_header(memoryview(frame), api_key, version)
        response_type: type[Any] = APIS[api_key].response
        return read_message(response_type, version, memoryview(frame), position)[0]

    def send_to_any(self, api_key: int, request: object) -> Any:
        """Returns the response of the first running broker that responds, or None."""
        return next(filter(None, (self.send(node_id, api_key, request) for node_id in self.running())), None)

    def send_to_leader(self, topic: str, api_key: int, request: object, *, version: int | None = None) -> Any:
        """Returns the response of the last known leader, or None. The leader of `__transaction_state` is the transaction coordinator."""
        leader = self._leaders.get(topic) or self.find_leader(topic)
        return None if leader is None else self.send(leader, api_key, request, version=version)

    def retry(self, topic: str, api_key: int, request: object, result_of: Callable[[Any], Any], *, version: int | None = None) -> Any:
        """Sends a request to a leader until the `error_code` of its result is not retriable. Returns the last result, or None."""
        result = None

        def try_once() -> bool:
            nonlocal result
            response = self.send_to_leader(topic, api_key, request, version=version)
            result = None if response is None else result_of(response)
            if result is not None and getattr(result, "error_code", None) not in RETRIABLE:
                return True
            self.find_leader(topic)
            return False

        wait_until(self.runtime, try_once)
        return result

    def log_start_offset(self, topic: str) -> int:
        """Returns the log start offset that the leader reports, or -1."""
        topics = [ListOffsetsTopic(name=topic, partitions=[ListOffsetsPartition(partition_index=0, timestamp=EARLIEST)])]
        response = self.send_to_leader(topic, ApiKey.LIST_OFFSETS, ListOffsetsRequest(replica_id=-1, topics=topics))
        return -1 if response is None else int(response.topics[0].partitions[0].offset)

    def metadata(self, node_id: int) -> MetadataResponse | None:
        request = MetadataRequest(topics=[MetadataRequestTopic(name=topic) for topic in TOPICS], allow_auto_topic_creation=False)
        response: MetadataResponse | None = self.send(node_id, ApiKey.METADATA, request, timeout_ms=METADATA_TIMEOUT_MS)
        return response

    def find_leader(self, topic: str) -> int | None:
        """Requests a topic's leader from the first running broker that knows one."""
        self._leaders.pop(topic, None)
        for node_id in self.running():
            partition = partitions_in(self.metadata(node_id)).get(topic)
            if partition is not None and partition.leader_id > 0:
                self._leaders[topic] = partition.leader_id
                break
        return self._leaders.get(topic)


def partitions_in(response: MetadataResponse | None) -> dict[str, MetadataResponsePartition]:
    """Returns the only partition of each topic that exists."""
    return {topic.name: topic.partitions[0] for topic in (response.topics if response else ()) if topic.name and topic.partitions}


def error_of(result: Any) -> str:
    """Returns the name of a result's error, or an empty string if it reports success."""
    if result is None:
        return "no response"
    return ErrorCode(result.error_code).name if result.error_code else ""
