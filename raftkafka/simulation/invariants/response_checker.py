"""Checks each success response against the committed history, at the end of the step in which a broker sends it.

The checker reads the frames of a process, so it covers every client, other brokers, and responses that never arrive. `CHECKS` has one
method per API. When a request arrives, the method notes what the broker already knows, and returns the check for the response.

Invariant: a partition is exempt only while its topic is deleted, or after an unclean election has lost some of its committed records.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Any

from raftkafka.base.disk import Buffer
from raftkafka.base.ids import PartitionKey, TopicId, TopicPartition
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.services import Services
from raftkafka.coordinator.partitions import partition_for
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC, ShareKey
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.protocol.api_keys import FETCH_KEY, PRODUCE_KEY, ApiKey
from raftkafka.protocol.fetch_codec import FetchRequestData, decode_fetch_request
from raftkafka.protocol.framing import RequestHeader, frames_of, read_request_body, read_request_header
from raftkafka.protocol.produce_codec import decode_produce_request
from raftkafka.share.share_partition import AcknowledgeType
from raftkafka.simulation.client import decode_response
from raftkafka.simulation.damage import has_corrupt_batch
from raftkafka.simulation.invariants import replicas, responses, transactions
from raftkafka.simulation.invariants.memory import ClusterMemory, PartitionMemory
from raftkafka.simulation.invariants.producer_checker import ProducerChecker
from raftkafka.simulation.invariants.transactions import Marker
from raftkafka.simulation.world import CONTROLLER_LISTENER
from raftkafka.storage.record_batch import batches
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC
from raftkafka.transaction.values import Transaction, TransactionStatus

ACKS_ALL = -1
READ_COMMITTED = 1
FINAL_TYPES = (AcknowledgeType.ACCEPT, AcknowledgeType.REJECT, AcknowledgeType.GAP)

Check = Callable[[Any], None]
"""Takes the decoded response, and raises `Violation` if it claims something that is not committed."""


class ResponseChecker:
    """Checks the responses of one process. It is the `FrameListener` of that process."""

    def __init__(self, memory: ClusterMemory, services: Services, producer_checker: ProducerChecker) -> None:
        self._memory = memory
        self._services = services
        self._producers = producer_checker
        self._checks: dict[Connection, dict[int, tuple[RequestHeader, Check]]] = {}
        """The requests that have no response yet, by connection and correlation id."""
        self._followers: dict[Connection, None] = {}
        self.unchecked: list[tuple[Connection, bytes]] = []
        """The bytes that the process has sent in the current step."""

    def received(self, connection: Connection, frame: bytes) -> None:
        """See `FrameListener`."""
        if connection.listener == CONTROLLER_LISTENER or connection in self._followers:
            return
        prepare = CHECKS.get(int.from_bytes(frame[:2], "big"))
        if prepare is None:
            return
        view = memoryview(frame)
        header, offset = read_request_header(view)
        request: Any
        if header.api_key == FETCH_KEY:
            request = partial(decode_fetch_request, view, offset, header.api_version)  # Most responses have no records to check.
            if connection not in self._checks and request().replica_id >= 0:  # A follower reads uncommitted records by design.
                self._followers[connection] = None
                return
        elif header.api_key == PRODUCE_KEY:
            request = decode_produce_request(view, offset, header.api_version)
        else:
            request = read_request_body(header, view, offset)
        check = prepare(self, request)
        if check is not None:
            self._checks.setdefault(connection, {})[header.correlation_id] = (header, check)

    def sent(self, connection: Connection, data: bytes) -> None:
        """See `FrameListener`."""
        if self._checks.get(connection):
            self.unchecked.append((connection, data))

    def check(self) -> None:
        """Checks the responses of a step. The history must already contain the batches that this step has committed."""
        unchecked, self.unchecked = self.unchecked, []
        for connection, data in unchecked:
            for frame in frames_of(data):
                pending = self._checks[connection].pop(int.from_bytes(frame[:4], "big"), None)
                if pending is not None:
                    header, check = pending
                    response = decode_response(memoryview(frame), header.api_key, header.api_version)
                    is_damaged = self._services.node_id in self._memory.ever_damaged
                    if not (is_damaged and has_corrupt_batch(header.api_key, response)):  # The client discards such a response.
                        check(response)

    # --- partitions

    def _produce(self, request: Any) -> Check | None:
        def check(response: Any) -> None:
            sent = {(each.topic or each.topic_id, each.partition): each.records for each in request.partitions}
            for topic in response.responses:
                name = topic.name or topic.topic_id
                for result in topic.partition_responses:
                    if not result.error_code and (memory := self._partition(name, result.index)):
                        batch = sent[name, result.index]
                        responses.acknowledged_is_committed(self._name(memory.key), result.base_offset, batch, memory.history)

        return check if request.acks == ACKS_ALL else None

    def _fetch(self, decode_request: Callable[[], FetchRequestData]) -> Check:
        def check(response: Any) -> None:
            for result in response.partitions:
                if result.records and (memory := self._partition(result.topic or result.topic_id, result.partition)):
                    request = decode_request()
                    if request.replica_id >= 0:
                        return
                    last_offset = self._check_records(memory, result.records)
                    if request.isolation_level == READ_COMMITTED and (stable := self._last_stable_offset(memory)) is not None:
                        transactions.held_at_open_transactions(self._name(memory.key), last_offset, stable)

        return check

    def _last_stable_offset(self, memory: PartitionMemory) -> int | None:
        """Returns the last stable offset of the committed history, or None if this broker cannot know it."""
        log = self._services.logs.get(memory.key)
        if log is not None and log.producers.snapshot_end_offset > memory.true_high_watermark:
            return None  # A producer snapshot does not show which of its transactions have ended above the high watermark.
        return self._producers.last_stable_offset(memory.key)

    def _check_records(self, memory: PartitionMemory, buffers: Iterable[Buffer]) -> int:
        """Checks the batches that a consumer receives, and returns their last offset."""
        name, last_offset = self._name(memory.key), -1
        for buffer in buffers:
            for position, header in batches(buffer):
                batch = bytes(buffer[position : position + header.size_bytes])
                responses.consistent_read(name, header.base_offset, batch, memory.history, is_compacted=memory.is_compacted)
                last_offset = header.last_offset
        return last_offset

    def _delete_records(self, request: Any) -> Check:
        offsets = {(topic.name, each.partition_index): each.offset for topic in request.topics for each in topic.partitions}
        fenced_at_request = self._fenced_brokers()

        def check(response: Any) -> None:
            for topic in response.topics:
                for result in topic.partitions:
                    if not result.error_code and (memory := self._partition(topic.name, result.partition_index)):
                        offset = max(offsets[topic.name, result.partition_index], result.low_watermark)
                        fenced = fenced_at_request | self._fenced_brokers()
                        replicas.deleted_in_every_electable_log(offset, self._name(memory.key), memory, fenced=fenced)

        return check

    def _fenced_brokers(self) -> set[int]:
        """Returns the brokers that are fenced in the metadata of this process, which may be stale."""
        return {node_id for node_id, broker in self._services.image.brokers.items() if broker.fenced}

    def _write_markers(self, request: Any) -> Check:
        since = {topic.name: self._high_watermarks(topic.name) for marker in request.markers for topic in marker.topics}

        def check(response: Any) -> None:
            for wanted, written in zip(request.markers, response.markers, strict=True):
                marker = Marker(wanted.producer_id, wanted.producer_epoch, wanted.transaction_result)
                for topic in written.topics:
                    for result in topic.partitions:
                        if not result.error_code and (memory := self._partition(topic.name, result.partition_index)):
                            offset = since[topic.name].get(memory.key, 0)
                            responses.written_marker_is_committed(self._name(memory.key), marker, memory.history, since=offset)

        return check

    # --- the group coordinator

    def _offset_commit(self, request: Any) -> Check:
        since = self._high_watermarks(OFFSETS_TOPIC)

        def check(response: Any) -> None:
            memory = self._coordinator_partition(OFFSETS_TOPIC, request.group_id)
            if memory is None:
                return
            offsets = {(topic.name, each.partition_index): each.committed_offset for topic in request.topics for each in topic.partitions}
            for topic in response.topics:
                for result in topic.partitions:
                    if not result.error_code:
                        responses.acknowledged_commit_is_replicated(
                            request.group_id,
                            topic.name,
                            result.partition_index,
                            offsets[topic.name, result.partition_index],
                            memory.history,
                            since=since.get(memory.key, 0),
                            producer_id=getattr(request, "producer_id", -1),
                        )

        return check

    # --- the transaction coordinator

    def _init_producer_id(self, request: Any) -> Check | None:
        if request.transactional_id is None:
            return None
        require = self._transaction_check(request.transactional_id, "InitProducerId")

        def check(response: Any) -> None:
            if not response.error_code:
                require(lambda state: state.client_producer == (response.producer_id, response.producer_epoch))

        return check

    def _add_partitions(self, request: Any) -> Check | None:
        if request.transactions:  # A partition leader sent this request, and T6b checks what it appends afterwards.
            return None
        require = self._transaction_check(request.v3_and_below_transactional_id, "AddPartitionsToTxn")
        producer = (request.v3_and_below_producer_id, request.v3_and_below_producer_epoch)

        def check(response: Any) -> None:
            added = [
                TopicPartition(topic.name, result.partition_index)
                for topic in response.results_by_topic_v3_and_below
                for result in topic.results_by_partition
                if not result.partition_error_code
            ]
            if added:
                require(lambda state: state.producer == producer and all(each in state.partitions for each in added))

        return check

    def _add_offsets(self, request: Any) -> Check:
        require = self._transaction_check(request.transactional_id, "AddOffsetsToTxn")

        def check(response: Any) -> None:
            if not response.error_code and (memory := self._coordinator_partition(OFFSETS_TOPIC, request.group_id)):
                added = TopicPartition(OFFSETS_TOPIC, memory.key.partition)
                require(lambda state: state.producer == (request.producer_id, request.producer_epoch) and added in state.partitions)

        return check

    def _end_txn(self, request: Any) -> Check:
        require = self._transaction_check(request.transactional_id, f"EndTxn ({'commit' if request.committed else 'abort'})")

        def check(response: Any) -> None:
            # From version 5, the response names the producer's next epoch, which is stored with the decision.
            named = response if response.producer_id >= 0 else request
            producer = (named.producer_id, named.producer_epoch)
            if not response.error_code:
                require(lambda state: state.client_producer == producer and _outcome(state) == request.committed)

        return check

    def _transaction_check(self, transactional_id: str, request: str) -> Callable[[Callable[[Transaction], bool]], None]:
        """Returns a function that requires a committed state of the transactional id to satisfy a condition."""
        since = self._high_watermarks(TRANSACTIONS_TOPIC)

        def require(is_proof: Callable[[Transaction], bool]) -> None:
            if memory := self._coordinator_partition(TRANSACTIONS_TOPIC, transactional_id):
                offset = since.get(memory.key, 0)
                responses.transaction_response_is_committed(transactional_id, request, is_proof, memory.history, since=offset)

        return require

    # --- share groups

    def _share_fetch(self, request: Any) -> Check:
        check_acknowledgements = self._share_acknowledge(request, error_field="acknowledge_error_code")

        def check(response: Any) -> None:
            check_acknowledgements(response)
            for topic in response.responses:
                for result in topic.partitions:
                    if result.records and (memory := self._partition(topic.topic_id, result.partition_index)):
                        self._check_records(memory, (result.records,))

        return check

    def _share_acknowledge(self, request: Any, *, error_field: str = "error_code") -> Check:
        finished = {
            PartitionKey(topic.topic_id, each.partition_index): offsets
            for topic in request.topics
            for each in topic.partitions
            if (offsets := list(_finished_offsets(each.acknowledgement_batches)))
        }
        since = self._high_watermarks(SHARE_STATE_TOPIC) if finished else {}

        def check(response: Any) -> None:
            for topic in () if response.error_code else response.responses:
                for result in topic.partitions:
                    key = PartitionKey(topic.topic_id, result.partition_index)
                    if key not in finished or getattr(result, error_field) or self._partition(*key) is None:
                        continue
                    share_key = ShareKey(request.group_id, key)
                    if memory := self._coordinator_partition(SHARE_STATE_TOPIC, str(share_key)):
                        offset = since.get(memory.key, 0)
                        responses.share_acknowledgement_is_committed(
                            self._name(key), share_key, finished[key], memory.history, since=offset
                        )

        return check

    # --- finding partitions in the responding broker's metadata

    def _partition(self, topic: str | bytes, index: int) -> PartitionMemory | None:
        """Returns a partition by topic name or id, or None if it is exempt."""
        topics = self._services.image.topics
        image = topics.by_name.get(topic) if isinstance(topic, str) else topics.by_id.get(TopicId(topic))
        if image is None:
            return None
        memory = self._memory.partition(PartitionKey(image.topic_id, index))
        return memory if memory.unclean_epoch < 0 else None

    def _coordinator_partition(self, topic: str, key: str) -> PartitionMemory | None:
        image = self._services.image.topics.by_name.get(topic)
        return None if image is None else self._partition(topic, partition_for(key, len(image.partitions)))

    def _high_watermarks(self, topic: str) -> dict[PartitionKey, int]:
        """Returns the high watermarks of this broker's replicas of a topic."""
        image, found = self._services.image.topics.by_name.get(topic), {}
        for key in () if image is None else (PartitionKey(image.topic_id, index) for index in image.partitions):
            memory = self._memory.partitions.get(key)
            if memory is not None and (view := memory.views.get(self._services.node_id)) is not None:
                found[key] = view.high_watermark
        return found

    def _name(self, key: PartitionKey) -> str:
        return f"{self._services.image.topics.by_id[key.topic_id].name}-{key.partition}"


CHECKS: Mapping[int, Callable[[ResponseChecker, Any], Check | None]] = {
    ApiKey.PRODUCE: ResponseChecker._produce,
    ApiKey.FETCH: ResponseChecker._fetch,
    ApiKey.DELETE_RECORDS: ResponseChecker._delete_records,
    ApiKey.WRITE_TXN_MARKERS: ResponseChecker._write_markers,
    ApiKey.OFFSET_COMMIT: ResponseChecker._offset_commit,
    ApiKey.TXN_OFFSET_COMMIT: ResponseChecker._offset_commit,
    ApiKey.INIT_PRODUCER_ID: ResponseChecker._init_producer_id,
    ApiKey.ADD_PARTITIONS_TO_TXN: ResponseChecker._add_partitions,
    ApiKey.ADD_OFFSETS_TO_TXN: ResponseChecker._add_offsets,
    ApiKey.END_TXN: ResponseChecker._end_txn,
    ApiKey.SHARE_FETCH: ResponseChecker._share_fetch,
    ApiKey.SHARE_ACKNOWLEDGE: ResponseChecker._share_acknowledge,
}


def _outcome(state: Transaction) -> bool | None:
    """Returns whether the transaction commits, or None if that is not decided."""
    return None if state.status in (TransactionStatus.EMPTY, TransactionStatus.ONGOING) else state.status.commits


def _finished_offsets(acknowledgements: Iterable[Any]) -> Iterator[int]:
    """Yields the offsets that a member accepts, rejects or reports as gaps."""
    for each in acknowledgements:
        types = each.acknowledge_types
        for index, offset in enumerate(range(each.first_offset, each.last_offset + 1)):
            if types[index if len(types) > 1 else 0] in FINAL_TYPES:
                yield offset
