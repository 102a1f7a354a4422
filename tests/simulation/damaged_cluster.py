"""A simulated cluster with one partition, whose nodes and files a test controls directly, and the kinds of damage to one replica."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Mapping

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import ApiError, CorruptRecord
from raftkafka.base.ids import PartitionKey
from raftkafka.broker.components import Components
from raftkafka.metadata.topics import PartitionRegistration
from raftkafka.protocol.fetch_codec import FetchPartition, FetchRequestData
from raftkafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from raftkafka.protocol.messages.create_topics import CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest
from raftkafka.replication.values import FetchDone
from raftkafka.simulation.cluster import SimCluster
from raftkafka.simulation.cluster_queries import all_brokers_are_unfenced, controller_of, newest_image, running_nodes
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.machine import Machine
from raftkafka.simulation.world import World
from raftkafka.storage.checkpoints import encode_leader_epochs
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import HEADER_SIZE, Record, batches, build_batch, decode_records

NODES = (1, 2, 3)
DIRECTORY = "data/t-0"
BATCHES_PER_SEGMENT = 4
VALUES = [b"record-%02d" % number for number in range(3 * BATCHES_PER_SEGMENT)]
TIMEOUT_MS = 30_000


class DamagedCluster:
    """Three nodes that have just committed `VALUES` to t-0, in three segments. Node 1 leads, and no checkpoint covers the records yet.

    `older_topics` is the number of empty topics that have the same replicas, and whose logs a broker opens or creates before t-0.
    """

    def __init__(
        self, replicas: tuple[int, ...] = NODES, *, min_isr: int = 2, properties: Mapping[str, str] | None = None, older_topics: int = 0
    ) -> None:
        self.lines: list[str] = []
        overrides = {"auto.leader.rebalance.enable": "false", **(properties or {})}
        self.world = World(1, make_node=SimCluster(seed=1, node_count=3, overrides=overrides).make_node, sink=self.lines.append)
        self.world.start()
        self.wait(lambda: all_brokers_are_unfenced(self.world))
        for number in range(older_topics):
            self.create_topic(f"older{number}", replicas, min_isr)
        self.key = self.create_topic("t", replicas, min_isr)
        self.wait(lambda: all(self.components(node_id).logs.get(self.key) is not None for node_id in replicas))
        self.wait_until_healthy()
        for number, value in enumerate(VALUES):
            if number % BATCHES_PER_SEGMENT == 0:
                for node_id in replicas:
                    self.log(node_id).roll()
            self.produce(value)

    def machine(self, node_id: int) -> Machine:
        return self.world.machines[f"n{node_id}"]

    def components(self, node_id: int) -> Components:
        return dict(running_nodes(self.world))[f"n{node_id}"].components

    def log(self, node_id: int) -> PartitionLog:
        log = self.components(node_id).logs.get(self.key)
        assert log is not None
        return log

    @property
    def partition(self) -> PartitionRegistration:
        return self.registration(self.key)

    def registration(self, key: PartitionKey) -> PartitionRegistration:
        image = newest_image(self.world)
        assert image is not None
        partition = image.partition(key)
        assert partition is not None
        return partition

    def wait(self, condition: Callable[[], bool]) -> None:
        assert self.world.run_until(condition, timeout_ms=TIMEOUT_MS), "\n".join(self.lines[-40:])

    def wait_until_healthy(self) -> None:
        """Waits until every node serves, and knows that all replicas are in sync, and has no damaged log."""

        def is_healthy(components: Components) -> bool:
            partition = components.services.image.partition(self.key)
            is_in_service = components.lifecycle is not None and components.lifecycle.is_in_service
            log = components.logs.get(self.key)
            if log is not None and (log.damage.is_damaged or log.damage.needs_examination):
                return False
            return is_in_service and partition is not None and len(partition.isr) == len(partition.replicas)

        self.wait(lambda: all(is_healthy(node.components) for _, node in running_nodes(self.world)))

    def produce(self, value: bytes) -> None:
        """Appends a record on the leader, and returns as soon as it is committed."""
        leader = self.partition.leader
        replicas, end_offset = self.components(leader).replicas, self.log(leader).log_end_offset
        batch = build_batch([Record(0, 1_000, None, value)])
        self._deliver(leader, lambda now_ms: replicas.append_local(self.key, batch, wall_ms=1_000, now_ms=now_ms))
        self.wait(lambda: replicas.high_watermark(self.key) > end_offset)

    def values(self, node_id: int) -> list[bytes | None]:
        """Reads a replica like a consumer. Raises `ApiError` if the read finds damage."""
        log = self.log(node_id)
        found: list[bytes | None] = []
        offset = log.log_start_offset
        while offset < log.log_end_offset:
            read = log.read(offset, max_bytes=1 << 20)
            assert read.next_offset > offset
            found += _values_in(read.records)
            offset = read.next_offset
        return found

    def consumed(self, *, start_offset: int = 0) -> list[bytes | None]:
        """Reads what the leader serves to a consumer that does not verify checksums. Raises `ApiError` where the consumer would stop."""
        replicas = self.components(self.partition.leader).replicas
        partition = replicas.led_partition(self.key)
        found: list[bytes | None] = []
        offset = max(start_offset, partition.log.log_start_offset)
        while offset < partition.high_watermark:
            read = replicas.read_led(partition, offset, end_offset=partition.high_watermark, max_bytes=1 << 20)
            found += _values_in(read.records)
            offset = read.next_offset
        return found

    def fetch(self, node_id: int, offset: int, done: FetchDone) -> None:
        """Sends the fetch of a consumer that knows no leader epoch."""
        request = FetchRequestData(partitions=[FetchPartition(None, self.key.topic_id, 0, offset, 1 << 20)], max_wait_ms=0, min_bytes=0)
        replicas = self.components(node_id).replicas
        self._deliver(node_id, lambda now_ms: replicas.fetch(request, version=17, now_ms=now_ms, done=done))

    def strays(self, node_id: int) -> bytes:
        """Returns the bytes of the segments that a node has set aside."""
        disk = self.machine(node_id).disk
        paths = [path for name in disk.list_dir("data") if name.endswith("-stray") for path in disk.files_in(f"data/{name}")]
        return b"".join(disk.stored_bytes(path) for path in paths if path.endswith(".log"))

    def read_and_report(self, node_id: int) -> bool:
        """Reads a replica, and lets its node act on what it found. Returns whether the read has succeeded."""
        has_succeeded = False

        def read(now_ms: int) -> None:
            nonlocal has_succeeded
            with contextlib.suppress(ApiError):
                self.values(node_id)
                has_succeeded = True

        self._deliver(node_id, read)
        self.world.run_for(500)
        return has_succeeded

    def take_offline(self, node_id: int) -> None:
        """Takes a log offline, as invalid data does that a truncation finds."""
        self._deliver(node_id, lambda now_ms: self.log(node_id).failed(CorruptRecord("a truncation has found invalid data")))
        self.world.run_for(500)

    def elect_uncleanly(self) -> None:
        """Gives the operator's consent to the loss of records."""
        self._request(ElectLeadersRequest(election_type=1, topic_partitions=None, timeout_ms=1_000))

    def reassign(self, *replicas: int) -> None:
        """Starts a reassignment, or cancels it if there are no `replicas`."""
        topic = ReassignableTopic(name="t", partitions=[ReassignablePartition(partition_index=0, replicas=list(replicas) or None)])
        self._request(AlterPartitionReassignmentsRequest(topics=[topic]))

    def move_leader(self, node_id: int) -> None:
        self.reassign(node_id, *(each for each in self.partition.replicas if each != node_id))
        self._request(ElectLeadersRequest(election_type=0, topic_partitions=None, timeout_ms=1_000))
        self.wait(lambda: self.components(node_id).replicas.partition(self.key).leader is not None)
        self.world.run_for(1_000)

    def delete_records(self, offset: int) -> None:
        leader = self.partition.leader
        replicas = self.components(leader).replicas
        self._deliver(leader, lambda now_ms: replicas.delete_records([(self.key, offset)], timeout_ms=1_000, now_ms=now_ms, done=list))
        self.world.run_for(2_000)

    def _request(self, request: object) -> None:
        node_id = int((controller_of(self.world) or "").removeprefix("n"))
        controller = self.components(node_id).controller
        assert controller is not None
        self._deliver(node_id, lambda now_ms: controller.handle(request, lambda reply: None, now_ms))

    def kill(self, node_ids: Iterable[int]) -> None:
        for node_id in node_ids:
            self.machine(node_id).kill()

    def stop(self, node_ids: Iterable[int]) -> None:
        """Shuts the nodes down gracefully, one after the other."""
        for machine in map(self.machine, node_ids):
            machine.stop()
            self.wait(lambda machine=machine: machine.process is None)  # type: ignore[misc]

    def start(self, *node_ids: int, run_ms: int = 0) -> None:
        for node_id in node_ids:
            self.machine(node_id).start()
        self.world.run_for(run_ms)

    def has_logged(self, node_id: int, text: str) -> bool:
        return any(f" n{node_id} " in line and text in line for line in self.lines)

    def _deliver(self, node_id: int, event: Callable[[int], object]) -> None:
        process = self.machine(node_id).process
        assert process is not None
        process.deliver(event)  # type: ignore[arg-type]

    def create_topic(self, topic_name: str, replicas: tuple[int, ...], min_isr: int) -> PartitionKey:
        configs = {"min.insync.replicas": str(min_isr), "retention.ms": "-1"}
        topic = CreatableTopic(
            name=topic_name,
            num_partitions=-1,
            replication_factor=-1,
            assignments=[CreatableReplicaAssignment(partition_index=0, broker_ids=list(replicas))],
            configs=[CreatableTopicConfig(name=name, value=value) for name, value in configs.items()],
        )
        node_id = int((controller_of(self.world) or "").removeprefix("n"))
        controller = self.components(node_id).controller
        assert controller is not None
        self._deliver(node_id, lambda now_ms: controller.handle(CreateTopicsRequest(topics=[topic]), lambda reply: None, now_ms))
        self.wait(lambda: topic_name in controller.pending.topics.by_name)
        return PartitionKey(controller.pending.topics.by_name[topic_name].topic_id, 0)


def _values_in(buffers: Iterable[Buffer]) -> list[bytes | None]:
    return [record.value for buffer in buffers for position, _ in batches(buffer) for record in decode_records(buffer, position)]


Damage = Callable[[SimDisk], None]


def segment(index: int) -> str:
    return f"{DIRECTORY}/{index * BATCHES_PER_SEGMENT:020}.log"


def remove(path: str) -> Damage:
    return lambda disk: disk.remove_externally(path)


def replace(path: str, data: bytes) -> Damage:
    return lambda disk: disk.replace_file(path, data)


def shorten(index: int, *, batches_left: float) -> Damage:
    return lambda disk: disk.shorten_externally(segment(index), int(batches_left * _batch_bytes(disk, index)))


def overwrite(index: int, *, batch: int, position: int, data: bytes) -> Damage:
    return lambda disk: disk.overwrite_externally(segment(index), batch * _batch_bytes(disk, index) + position, data)


def zero(index: int) -> Damage:
    return lambda disk: disk.overwrite_externally(segment(index), 0, bytes(len(disk.stored_bytes(segment(index)))))


def _batch_bytes(disk: SimDisk, index: int) -> int:
    return len(disk.stored_bytes(segment(index))) // BATCHES_PER_SEGMENT


DAMAGES: Mapping[str, Damage] = {
    "directory removed": remove(DIRECTORY),
    "first segment removed": remove(segment(0)),
    "middle segment removed": remove(segment(1)),
    "last segment removed": remove(segment(2)),
    "last batch removed": shorten(2, batches_left=3),
    "last segment cut inside a batch": shorten(2, batches_left=1.9),
    "middle segment cut between batches": shorten(1, batches_left=2),
    "first segment zeroed": zero(0),
    "last segment zeroed": zero(2),
    "header zeroed": overwrite(1, batch=1, position=0, data=bytes(HEADER_SIZE)),
    "record corrupt": overwrite(0, batch=1, position=HEADER_SIZE + 8, data=b"?"),
    "last base offset corrupt": overwrite(2, batch=3, position=7, data=b"\x70"),
    "partition.metadata removed": remove(f"{DIRECTORY}/partition.metadata"),
    "partition.metadata corrupt": replace(f"{DIRECTORY}/partition.metadata", b"version: 0\ntopic_id: ?"),
    "leader epochs removed": remove(f"{DIRECTORY}/leader-epoch-checkpoint"),
    "leader epochs wrong": replace(f"{DIRECTORY}/leader-epoch-checkpoint", encode_leader_epochs([(0, 0), (1, 5)])),
    "log start offset too high": replace("data/log-start-offset-checkpoint", b"0\n1\nt 0 9\n"),
    "high watermarks removed": remove("data/replication-offset-checkpoint"),
    "recovery point too high": replace("data/recovery-point-offset-checkpoint", b"0\n1\nt 0 99\n"),
    "log-bounds removed": remove("data/log-bounds"),
    "disk emptied": SimDisk.erase,
}
