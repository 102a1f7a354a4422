"""A minimal replicating cluster: replica managers on real logs, a manually driven network and a stub controller."""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Callable, Iterable

import attrs

from raftkafka.base.disk import Persist
from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import DirectoryId, NodeId, PartitionKey, TopicId
from raftkafka.base.observed import ObservedEvent
from raftkafka.base.scheduler import CooperativeScheduler
from raftkafka.broker.quorum.metadata_publisher import snapshot_delta
from raftkafka.config.broker import BrokerSettings
from raftkafka.config.topic import LogConfig
from raftkafka.metadata.control_messages import AlterPartition, AlterPartitionItem, AlterPartitionReply, AlterPartitionResult
from raftkafka.metadata.image import ImageEntry, MetadataImage, PartitionRegistration
from raftkafka.metadata.records import (
    BrokerRegistrationChangeRecord,
    PartitionChangeRecord,
    PartitionRecord,
    Record,
    RegisterBrokerRecord,
    RemoveTopicRecord,
    TopicRecord,
)
from raftkafka.protocol.fetch_codec import (
    FetchPartition,
    FetchPartitionResult,
    FetchRequestData,
    decode_fetch_request,
    decode_fetch_response,
    encode_fetch_request,
    encode_fetch_response,
)
from raftkafka.protocol.framing import read_request_header, read_response_header
from raftkafka.protocol.produce_codec import ProducePartitionResult
from raftkafka.replication import values
from raftkafka.replication.fetch_service import UNREAD_FOLLOWER_LINGER_MS
from raftkafka.replication.partition import Leader, Partition
from raftkafka.replication.replica_manager import ReplicaManager
from raftkafka.replication.values import FetchDone, FetchReply, ProduceEntry
from raftkafka.simulation.components.replication.history import stored_entries
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.record_batch import Record as LogRecord
from raftkafka.storage.record_batch import build_batch, patch_offset_and_epoch
from raftkafka.storage.removal import Reason

TOPIC_ID = TopicId(b"topic-0123456789")
KEY = PartitionKey(TOPIC_ID, 0)
TOPIC = "events"
START_MS = 1_000_000
SETTINGS = BrokerSettings(replica_lag_time_max_ms=1_000)
SETTLE_MS = UNREAD_FOLLOWER_LINGER_MS + 50
"""The time in which followers connect, fetch all records and learn the new high watermark."""


def batch(*payloads: str, producer_id: int = -1, producer_epoch: int = -1, base_sequence: int = -1) -> bytearray:
    """Returns a record batch with these values."""
    records = [LogRecord(0, START_MS, None, payload.encode(), ()) for payload in payloads]
    return bytearray(build_batch(records, producer_id=producer_id, producer_epoch=producer_epoch, base_sequence=base_sequence))


@attrs.define(eq=False)
class Node:
    """A broker with its replica manager, logs, metadata image and outputs."""

    node_id: NodeId
    disk: SimDisk
    settings: BrokerSettings
    min_insync_replicas: int
    log_config: LogConfig
    log_dirs: tuple[str, ...]
    log_settings: BrokerSettings | None
    broker_epoch: int = -1
    image: MetadataImage = attrs.field(factory=lambda: MetadataImage(cluster_id="test"))
    applied: int = 0
    publishing: bool = False
    observed: list[ObservedEvent] = attrs.field(factory=list)
    outputs: list[values.ReplicaOutput] = attrs.field(factory=list)
    links: dict[NodeId, int] = attrs.field(factory=dict)
    log_rng: random.Random = attrs.Factory(lambda node: random.Random(node.node_id), takes_self=True)
    """All processes of the node share this generator, because a new process must not repeat the random names of directories."""
    scheduler: CooperativeScheduler = attrs.field(init=False)
    logs: LogManager = attrs.field(init=False)
    manager: ReplicaManager = attrs.field(init=False)

    def start(self) -> None:
        """Starts a new process on the existing disk."""
        self.scheduler = CooperativeScheduler()
        self.logs = LogManager(disk=self.disk, log_dirs=self.log_dirs, settings=self.log_settings, rng=self.log_rng)
        self.logs.load(START_MS)
        self.manager = ReplicaManager(
            node_id=self.node_id,
            logs=self.logs,
            settings=self.settings,
            topic_config=lambda image, topic: attrs.evolve(self.log_config, min_insync_replicas=self.min_insync_replicas),
            rng=random.Random(self.node_id),
            scheduler=self.scheduler,
        )
        self.image = MetadataImage(cluster_id="test")
        self.applied = 0
        self.publishing = False
        self.links = {}
        self.observed = []

    def partition(self, key: PartitionKey = KEY) -> Partition:
        partition = self.manager.partition(key)
        assert partition is not None
        return partition

    def leader(self, key: PartitionKey = KEY) -> Leader:
        leader = self.partition(key).leader
        assert leader is not None
        return leader

    def values(self, key: PartitionKey = KEY) -> list[str]:
        """Returns the values of all records in the log, in order."""
        return [value for _, value in self.records(key)]

    def records(self, key: PartitionKey = KEY) -> list[tuple[int, str]]:
        """Returns the (leader epoch, value) of all records in the log, in order."""
        return [(entry.leader_epoch, (entry.value or b"").decode()) for entry in stored_entries(self.partition(key).log)]

    def kinds(self) -> list[str]:
        return [event.kind for event in self.observed]


@attrs.define
class Response:
    """A callback that captures a response and counts its calls."""

    value: object = None
    times: int = 0

    def __call__(self, value: object) -> None:
        self.value = value
        self.times += 1

    @property
    def produced(self) -> ProducePartitionResult:
        assert isinstance(self.value, list) and self.times == 1
        result: ProducePartitionResult = self.value[0]
        return result

    @property
    def fetched(self) -> FetchReply:
        assert isinstance(self.value, FetchReply) and self.times == 1
        return self.value

    @property
    def result(self) -> FetchPartitionResult:
        return self.fetched.results[0]


class World:
    """A cluster of nodes 1 to N. Messages are delivered only by `run`, or by `advance`, which also passes time."""

    def __init__(
        self,
        *,
        nodes: int = 3,
        min_insync_replicas: int = 1,
        settings: BrokerSettings = SETTINGS,
        racks: bool = False,
        log_config: LogConfig | None = None,
        log_dirs: tuple[str, ...] = ("data",),
        log_settings: BrokerSettings | None = None,
    ) -> None:
        self.now_ms = START_MS
        self.records: list[Record] = []
        self.queue: deque[tuple[NodeId, NodeId, Callable[[], None]]] = deque()
        self.blocked: set[tuple[int, int]] = set()
        self.down: set[int] = set()
        self.fetches = 0
        self.alter_requests: list[tuple[Node, AlterPartition]] = []
        self.controller_responds = True
        self.slow_replies = False
        self.held_responses: list[tuple[Node, AlterPartitionReply]] | None = None
        """The controller's responses that wait for `release_responses`, or None if responses are not held back."""
        self.records_per_image = 1
        self.min_insync_replicas = min_insync_replicas
        self.metadata_delayed: set[int] = set()
        self.image = MetadataImage(cluster_id="test")
        self.racks = racks
        self.nodes: dict[int, Node] = {}
        for index in range(1, nodes + 1):
            node = Node(NodeId(index), SimDisk(), settings, min_insync_replicas, log_config or LogConfig(), log_dirs, log_settings)
            self.nodes[index] = node
            self.start(node)
        for node in self.nodes.values():
            self.register(node)

    def __getitem__(self, node_id: int) -> Node:
        return self.nodes[node_id]

    # Metadata.

    def commit_metadata(self, *records: Record) -> None:
        """Commits these metadata records. Nodes whose metadata is not delayed apply them immediately."""
        for record in records:
            self.image, _ = self.image.apply([record], len(self.records), 1)
            self.records.append(record)
        self.publish()

    def publish(self) -> None:
        for node in self.nodes.values():
            if node.node_id not in self.metadata_delayed and node.node_id not in self.down:
                self.apply(node)

    def apply(self, node: Node) -> None:
        """Applies all outstanding metadata records on this node, `records_per_image` at a time."""
        while records := self.records[node.applied : node.applied + self.records_per_image]:
            entries = [ImageEntry(offset, 1, [record]) for offset, record in enumerate(records, node.applied)]
            node.image, delta = node.image.apply_entries(entries)
            node.applied += len(records)
            own = node.image.brokers.get(node.node_id)
            if own is None or own.broker_epoch < node.broker_epoch:
                continue  # the broker has not yet applied its own registration
            if not node.publishing:
                delta = snapshot_delta(MetadataImage(cluster_id=node.image.cluster_id), node.image)
            node.manager.apply_metadata(node.image, delta, self.now_ms)
            node.publishing = True
        self.process_pending(node)

    def register(self, node: Node) -> None:
        node.broker_epoch = len(self.records)
        record = RegisterBrokerRecord(
            node_id=node.node_id,
            incarnation_id=bytes(16),
            endpoints=(("PLAINTEXT", "localhost", 9091 + node.node_id, "PLAINTEXT"),),
            rack=f"rack-{node.node_id}" if self.racks else None,
            fenced=False,
            directories=(DirectoryId(bytes(16)),),
        )
        self.commit_metadata(record)

    def fence(self, node_id: int, *, fenced: bool = True) -> None:
        self.commit_metadata(
            BrokerRegistrationChangeRecord(node_id=NodeId(node_id), broker_epoch=self.nodes[node_id].broker_epoch, fenced=fenced)
        )

    def seed(self, node_id: int, *epochs: tuple[int, str], start_offset: int = 0, key: PartitionKey = KEY) -> None:
        """Gives a node an existing log. Each item is (leader epoch, one letter per record), and each record is its own batch."""
        log = self.nodes[node_id].logs.create(key, TOPIC, LogConfig(), START_MS)
        if start_offset:
            log.truncate_fully_and_start_at(start_offset, Reason.RETENTION)
            log.advance_log_start(start_offset)
        for epoch, letters in epochs:
            for letter in letters:
                records = batch(letter)
                patch_offset_and_epoch(records, 0, base_offset=log.log_end_offset, leader_epoch=epoch)
                log.append_as_follower(records)

    def create_topic(self, *replicas: int, isr: Iterable[int] = (), epoch: int = 0, key: PartitionKey = KEY, topic: str = TOPIC) -> None:
        ids = tuple(NodeId(node_id) for node_id in replicas or (1, 2, 3))
        in_sync = tuple(NodeId(node_id) for node_id in isr) or ids
        records: list[Record] = [TopicRecord(name=topic, topic_id=key.topic_id)] if key.topic_id not in self.image.topics.by_id else []
        records.append(
            PartitionRecord(topic_id=key.topic_id, partition=key.partition, replicas=ids, isr=in_sync, leader=ids[0], leader_epoch=epoch)
        )
        self.commit_metadata(*records)

    def delete_topic(self, topic_id: TopicId = TOPIC_ID) -> None:
        self.commit_metadata(RemoveTopicRecord(topic_id=topic_id))

    def elect(self, leader: int, *, isr: Iterable[int] | None = None, key: PartitionKey = KEY) -> None:
        in_sync = None if isr is None else tuple(NodeId(node_id) for node_id in isr)
        self.commit_metadata(PartitionChangeRecord(topic_id=key.topic_id, partition=key.partition, leader=NodeId(leader), isr=in_sync))

    def registration(self, key: PartitionKey) -> PartitionRegistration:
        registration = self.image.partition(key)
        assert registration is not None
        return registration

    def isr(self, key: PartitionKey = KEY) -> tuple[int, ...]:
        """Returns the ISR that the controller has committed."""
        return self.registration(key).isr

    def elr_after(self, key: PartitionKey, isr: tuple[NodeId, ...]) -> tuple[NodeId, ...]:
        """Returns the eligible leader replicas for a new ISR (KIP-966): the replicas that left while it fell or stayed below
        its minimum.
        """
        registration = self.registration(key)
        if len(isr) >= self.min_insync_replicas:
            return ()
        return tuple(dict.fromkeys(n for n in (*registration.elr, *registration.isr) if n not in isr))

    # Disks.

    def flush(self, node_id: int) -> int:
        """Executes the flushes that are due on this node, and returns their number."""
        node = self.nodes[node_id]
        node.logs.tick(self.now_ms, self.now_ms)
        persists = [output for output in node.logs.drain() if isinstance(output, Persist)]
        for persist in persists:
            node.disk.persist(persist)
            node.logs.persisted(persist.token)
        self.process_pending(node)
        return len(persists)

    # Network and processes.

    def start(self, node: Node) -> None:
        node.start()

    def stop(self, node_id: int) -> None:
        """Kills a node's process, which closes its links."""
        self.down.add(node_id)
        self.queue = deque(entry for entry in self.queue if node_id not in entry[:2])
        self.alter_requests = [entry for entry in self.alter_requests if entry[0].node_id != node_id]
        if self.held_responses is not None:
            self.held_responses = [entry for entry in self.held_responses if entry[0].node_id != node_id]
        self.nodes[node_id].links = {}
        for node in self.nodes.values():
            if node.links.pop(NodeId(node_id), None) is not None and node.node_id not in self.down:
                node.manager.fetch_failed(NodeId(node_id), self.now_ms)
                self.process_pending(node)

    def restart(self, node_id: int, *, power_failure: random.Random | None = None) -> None:
        """Starts a new process with a new broker epoch on the old disk."""
        node = self.nodes[node_id]
        if power_failure is None:
            node.disk.kill()
        else:
            node.disk.crash(power_failure)
        self.start(node)
        self.down.discard(node_id)
        self.register(node)

    def partition_network(self, *pairs: tuple[int, int]) -> None:
        """Holds back the messages between these nodes until `heal`. Links stay open."""
        for one, other in pairs:
            self.blocked |= {(one, other), (other, one)}

    def heal(self) -> None:
        self.blocked.clear()

    def run(self, *, limit: int = 5_000) -> None:
        """Delivers messages until there are none that can be delivered."""
        for _ in range(limit):
            if not self.deliver():
                return
        raise AssertionError("the nodes never stop sending messages")

    def deliver(self) -> bool:
        """Delivers the oldest message that can be delivered."""
        return self._deliver_one(min)

    def deliver_any(self, rng: random.Random) -> bool:
        """Delivers the oldest message of a random link. Messages stay in order only within a link."""
        return self._deliver_one(rng.choice)

    def _deliver_one(self, choose_index: Callable[[list[int]], int]) -> bool:
        heads: dict[tuple[NodeId, NodeId], int] = {}
        for index, (source, target, _) in enumerate(self.queue):
            if (source, target) not in self.blocked and target not in self.down and source not in self.down:
                heads.setdefault((source, target), index)
        if not heads:
            return False
        index = choose_index(list(heads.values()))
        _, _, action = self.queue[index]
        del self.queue[index]
        action()
        return True

    def tick(self, duration_ms: int) -> None:
        """Advances the clock in one jump, without delivering messages."""
        self.now_ms += duration_ms
        for node in self.nodes.values():
            if node.node_id not in self.down and node.manager.next_deadline_ms() <= self.now_ms:
                node.manager.tick(self.now_ms, self.now_ms)
                self.process_pending(node)

    def advance(self, duration_ms: int, *, step_ms: int = 10) -> None:
        """Advances the clock in steps, and delivers messages after each."""
        end_ms = self.now_ms + duration_ms
        while self.now_ms < end_ms:
            self.tick(min(step_ms, end_ms - self.now_ms))
            self.run()

    def process_pending(self, node: Node) -> None:
        while len(node.scheduler):
            node.scheduler.run(self.now_ms)
        for output in node.manager.process_pending(self.now_ms):
            self._execute(node, output)

    def _execute(self, node: Node, output: values.ReplicaOutput) -> None:
        match output:
            case values.SendFetch():
                self.fetches += 1
                frame = encode_fetch_request(18, self.fetches, "test", output.request)
                link = node.links[output.leader_id]
                self.queue.append((node.node_id, output.leader_id, lambda: self._fetch(node, output.leader_id, frame, link)))
            case values.OpenLeaderLink():
                self.queue.append((node.node_id, node.node_id, lambda: self._open(node, output.leader_id)))
            case values.CloseLeaderLink():
                node.links.pop(output.leader_id, None)
            case values.SendAlterPartition():
                self.alter_requests.append((node, output.request))
                if self.controller_responds:
                    entry = self.alter_requests[-1]
                    self.queue.append((node.node_id, node.node_id, lambda: self.respond_to_alter_partition(entry)))
            case ObservedEvent():
                node.observed.append(output)
            case _:
                node.outputs.append(output)

    def _open(self, node: Node, leader_id: NodeId) -> None:
        if leader_id in self.down:
            node.manager.fetch_failed(leader_id, self.now_ms)
        else:
            node.links[leader_id] = self.fetches
            node.manager.leader_link_opened(leader_id, self.now_ms)
        self.process_pending(node)

    def _fetch(self, node: Node, leader_id: NodeId, frame: bytes, link: int) -> None:
        leader = self.nodes[leader_id]
        body = memoryview(frame)[4:]
        header, offset = read_request_header(body)
        request = decode_fetch_request(body, offset, header.api_version)

        def done(reply: FetchReply) -> None:
            buffers = encode_fetch_response(
                18, header.correlation_id, reply.results, error_code=reply.error_code, session_id=reply.session_id
            )
            self.queue.append((leader_id, node.node_id, lambda: self._fetched(node, leader_id, b"".join(buffers), link)))

        self.serve_follower(leader, request, done)

    def serve_follower(self, leader: Node, request: FetchRequestData, done: FetchDone) -> None:
        leader.manager.fetch(request, version=18, now_ms=self.now_ms, done=done)
        self.process_pending(leader)

    def _fetched(self, node: Node, leader_id: NodeId, frame: bytes, link: int) -> None:
        if node.links.get(leader_id) != link:
            return
        body = memoryview(frame)[4:]
        _, offset = read_response_header(body, 1, 18)
        node.manager.fetch_response(leader_id, decode_fetch_response(body, offset, 18), self.now_ms)
        self.process_pending(node)

    # The controller's side of AlterPartition.

    def respond_to_alter_partition(self, entry: tuple[Node, AlterPartition], error: ErrorCode = ErrorCode.NONE) -> None:
        """Applies one of `alter_requests`, or rejects all its partitions with `error`."""
        self.alter_requests.remove(entry)
        node, request = entry
        reply = AlterPartitionReply(partitions=tuple(self._alter(item, error or self._error_of(node, item)) for item in request.partitions))
        if self.held_responses is not None:
            self.held_responses.append((node, reply))
        elif self.slow_replies:
            self.queue.append((node.node_id, node.node_id, lambda: self._replied(node, reply)))
        else:
            self._replied(node, reply)
        self.publish()

    def release_responses(self) -> None:
        """Delivers the controller's responses that were held back, and holds back no more."""
        held, self.held_responses = self.held_responses, None
        for node, reply in held or ():
            self._replied(node, reply)

    def _replied(self, node: Node, reply: AlterPartitionReply) -> None:
        node.manager.alter_partition_reply(reply, self.now_ms)
        self.process_pending(node)

    def _error_of(self, node: Node, item: AlterPartitionItem) -> ErrorCode:
        registration = self.image.partition(PartitionKey(item.topic_id, item.partition))
        if registration is None:
            return ErrorCode.UNKNOWN_TOPIC_ID
        if item.leader_epoch != registration.leader_epoch or registration.leader != node.node_id:
            return ErrorCode.FENCED_LEADER_EPOCH
        if item.partition_epoch != registration.partition_epoch:
            return ErrorCode.INVALID_UPDATE_VERSION
        if not all(self._is_eligible(member.node_id, member.broker_epoch) for member in item.new_isr):
            return ErrorCode.INELIGIBLE_REPLICA
        return ErrorCode.NONE

    def _alter(self, item: AlterPartitionItem, error: ErrorCode) -> AlterPartitionResult:
        key = PartitionKey(item.topic_id, item.partition)
        if error is not ErrorCode.NONE:
            return AlterPartitionResult(topic_id=key.topic_id, partition=key.partition, error=error)
        isr = tuple(member.node_id for member in item.new_isr)
        record = PartitionChangeRecord(topic_id=key.topic_id, partition=key.partition, isr=isr, elr=self.elr_after(key, isr))
        self.image, _ = self.image.apply([record], len(self.records), 1)
        self.records.append(record)
        changed = self.registration(key)
        return AlterPartitionResult(
            topic_id=key.topic_id,
            partition=key.partition,
            leader=changed.leader,
            leader_epoch=changed.leader_epoch,
            isr=changed.isr,
            partition_epoch=changed.partition_epoch,
            elr=changed.elr,
        )

    def _is_eligible(self, node_id: NodeId, broker_epoch: int) -> bool:
        broker = self.image.brokers[node_id]
        return broker.is_active and broker_epoch in (-1, broker.broker_epoch)

    # Clients.

    def produce(
        self,
        node_id: int,
        *payloads: str,
        acks: int = -1,
        timeout_ms: int = 30_000,
        key: PartitionKey = KEY,
        records: bytearray | None = None,
    ) -> Response:
        """Sends one batch to a node. The returned object captures the response when it arrives."""
        response = Response()
        node = self.nodes[node_id]
        entry = ProduceEntry(key, TOPIC, records if records is not None else batch(*payloads))
        node.manager.produce([entry], acks=acks, timeout_ms=timeout_ms, wall_ms=self.now_ms, now_ms=self.now_ms, done=response)
        self.process_pending(node)
        return response

    def consume(
        self,
        node_id: int,
        offset: int,
        *,
        epoch: int = -1,
        last_epoch: int = -1,
        max_wait_ms: int = 500,
        min_bytes: int = 1,
        version: int = 17,
        rack: str = "",
        isolation_level: int = 0,
        key: PartitionKey = KEY,
    ) -> Response:
        """Sends a consumer fetch without a session."""
        response = Response()
        node = self.nodes[node_id]
        wanted = FetchPartition(
            None if version >= 13 else TOPIC,
            key.topic_id if version >= 13 else None,
            key.partition,
            offset,
            1 << 20,
            current_leader_epoch=epoch,
            last_fetched_epoch=last_epoch,
        )
        request = FetchRequestData(
            partitions=[wanted], max_wait_ms=max_wait_ms, min_bytes=min_bytes, rack_id=rack, isolation_level=isolation_level
        )
        node.manager.fetch(request, version=version, now_ms=self.now_ms, done=response)
        self.process_pending(node)
        return response
