"""Creates all clients of a run from its settings and seed, starts them, and stops them in stages."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Protocol, TypeVar

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.base.texts import phrase
from raftkafka.coordinator.share_states import ShareKey
from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
)
from raftkafka.simulation.client import GUEST, SimClient
from raftkafka.simulation.preload import ARCHIVE, UNUSED_TOPIC_ID, PreloadSettings
from raftkafka.simulation.workload.admin.acl_client import AclClient
from raftkafka.simulation.workload.admin.config_admin import ConfigAdmin
from raftkafka.simulation.workload.admin.deleter import Deleter
from raftkafka.simulation.workload.admin.directory_mover import DirectoryMover
from raftkafka.simulation.workload.admin.quota_admin import QuotaAdmin
from raftkafka.simulation.workload.admin.reassigner import Reassigner
from raftkafka.simulation.workload.admin.scaler import Scaler
from raftkafka.simulation.workload.admin.topic_admin import Admin
from raftkafka.simulation.workload.compaction.changelog import CHANGELOG_TOPIC, ChangelogClients
from raftkafka.simulation.workload.compaction.table import TABLE_TOPIC
from raftkafka.simulation.workload.compaction.table_clients import TableClients
from raftkafka.simulation.workload.consumers.consumer import Consumer, FinalReader
from raftkafka.simulation.workload.consumers.list_offsets_client import ListOffsetsClient
from raftkafka.simulation.workload.consumers.slow_consumer import SlowConsumer
from raftkafka.simulation.workload.coordinator_link import SHARE, TRANSACTION, CoordinatorLink
from raftkafka.simulation.workload.dead_clients import DeadClients
from raftkafka.simulation.workload.groups.classic_member import COOPERATIVE, RANGE, GroupMember
from raftkafka.simulation.workload.groups.consumer_member import ConsumerMember
from raftkafka.simulation.workload.groups.lag_watcher import LagWatcher
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition, partition_name
from raftkafka.simulation.workload.producers.batch import build_payload
from raftkafka.simulation.workload.producers.producer import Producer
from raftkafka.simulation.workload.producers.skew import Skew
from raftkafka.simulation.workload.producers.unusual_batches import UnusualBatches
from raftkafka.simulation.workload.recording import Recording, error_name
from raftkafka.simulation.workload.requests import alter_configs_request
from raftkafka.simulation.workload.settings import TIMEOUT_MS, VARIED_TIMEOUTS_MS, Style, WorkloadSettings, draw_producer_style, draw_style
from raftkafka.simulation.workload.share.clients import ShareClients
from raftkafka.simulation.workload.transactions.ledger_clients import LedgerClients
from raftkafka.simulation.workload.transactions.upgrader import Upgrader
from raftkafka.simulation.world import World
from raftkafka.trace.phrases import error_text

GROUP = "readers"
TOPIC_NAMES = ("records", "orders", "events", "payments")
GROUP_PARTITIONS = 2
"""The partition count of `__consumer_offsets`, as configured in `simulation.cluster`."""
CREATE_TIMEOUT_MS = 3_000
ACKS_ALL = -1
MS_PER_SECOND = 1_000
PIPELINE_SEND_LOOPS = 6
"""Send loops per partition, which keep a pipelining producer sending while it waits for responses."""
INFINITE_RETENTION = CreatableTopicConfig(name="retention.ms", value="-1")
"""Disables retention, because atomicity can be checked only while all records of a transaction are still in the log."""

PRODUCE_VERSIONS = (8, 9, 11, 13)
FETCH_VERSIONS = (11, 12, 12, 16, 17)


class _Runnable(Protocol):
    async def run(self) -> None: ...


_AnyRunnable = TypeVar("_AnyRunnable", bound=_Runnable)


class _Stoppable(Protocol):
    running: bool


def _stop(*clients: _Stoppable | None) -> None:
    """Tells these clients to stop. None stands for a client that the run does not have."""
    for client in clients:
        if client is not None:
            client.running = False


class Clients:
    """All clients of one run. `recording` holds their history."""

    def __init__(self, world: World, settings: WorkloadSettings) -> None:
        self.settings = settings
        self._world = world
        self._rng = world.rng("workload")
        self._unusual_rng = world.rng("odd")
        self.style = draw_style(self._rng, settings)
        self._protocol = self._rng.choice((RANGE, COOPERATIVE))
        self.recording = Recording(world.heap, world.trace, self.style.options)
        self._timeouts_ms = VARIED_TIMEOUTS_MS if settings.varied_timeouts else (TIMEOUT_MS,)
        self.topics = TOPIC_NAMES[: settings.topics]
        self.topic_partitions: Sequence[TopicAndPartition] = [
            (topic, partition) for topic in self.topics for partition in range(settings.partitions)
        ]
        self.producers: list[Producer] = []
        self.consumers: list[Consumer] = []
        self.members: list[GroupMember | ConsumerMember] = []
        self.admin: Admin | None = None
        self.deleters: list[Deleter] = []
        self.reassigner: Reassigner | None = None
        self.mover: DirectoryMover | None = None
        self.quota_admin: QuotaAdmin | None = None
        self.config_admin: ConfigAdmin | None = None
        self.acl_client: AclClient | None = None
        self.upgrader: Upgrader | None = None
        self.scaler: Scaler | None = None
        self.list_offsets_client: ListOffsetsClient | None = None
        self.dead_clients: DeadClients | None = None
        self.hoarders: list[SlowConsumer] = []
        self.lag_watchers: list[LagWatcher] = []
        self.skew = self._make_skew() if settings.skew else None
        self.table = TableClients(world, settings, self.recording) if settings.table_writers else None
        self.changelog = ChangelogClients(world, settings, self.recording) if settings.changelog_writers else None
        self.ledger = LedgerClients(world, settings, self.recording) if settings.transactional_writers else None
        self._writer_groups: list[TableClients | ChangelogClients | LedgerClients] = [
            group for group in (self.table, self.changelog, self.ledger) if group is not None
        ]
        self.shares = ShareClients(world, settings, self.recording, self.topics) if settings.share_members else None

    # The phases of a run

    async def create_topics(self) -> None:
        """Creates the workload's topics, and retries until all of them exist."""
        client = self._world.add_client()
        for topic in self.topics:
            await self._create_topic(client, topic)
        for topic in self.ledger.topics if self.ledger is not None else ():
            await self._create_topic(client, topic, configs=[self._min_isr_config(), INFINITE_RETENTION])
        if self.table is not None:
            await self._create_topic(client, TABLE_TOPIC, partitions=self.settings.table_partitions, configs=self.table.configs)
        if self.changelog is not None:
            await self._create_topic(client, CHANGELOG_TOPIC, partitions=self.settings.table_partitions, configs=self.changelog.configs)
        if self.shares is not None:
            await self.shares.configure_offset_reset()

    async def create_preload_topics(self, past: PreloadSettings) -> None:
        """Creates the topics that will be preloaded with data, and retries until all of them exist."""
        client = self._world.add_client()
        if past.archive_partitions:
            await self._create_topic(client, ARCHIVE, partitions=past.archive_partitions)
        while past.offsets_kb and not await CoordinatorLink(client, GROUP).try_to_find():
            await client.retry_pause()
        while past.transactional_ids and not await CoordinatorLink(client, "idle", key_type=TRANSACTION).try_to_find():
            await client.retry_pause()
        share_key = str(ShareKey("unused", PartitionKey(UNUSED_TOPIC_ID, 0)))
        while past.share_partitions and not await CoordinatorLink(client, share_key, key_type=SHARE).try_to_find():
            await client.retry_pause()

    def start(self) -> None:
        """Starts all clients."""
        world, settings = self._world, self.settings
        self._start_producers()
        self.consumers = [self._spawn(self._make_consumer()) for _ in range(settings.consumers)]
        self.members = [self._spawn(self._make_member(number)) for number in range(settings.group_members)]
        if interval_ms := settings.admin_interval_ms:
            self.admin = self._spawn_periodic(partial(Admin, replication_factor=self._replication_factor()), interval_ms)
        if interval_ms := settings.delete_interval_ms:
            for timeout_ms in self._timeouts_ms:
                make_deleter = partial(Deleter, topic_partitions=self.topic_partitions, timeout_ms=timeout_ms)
                self.deleters.append(self._spawn_periodic(make_deleter, interval_ms))
        if settings.reassign_interval_ms:
            self.reassigner = self._spawn(self._make_reassigner())
            world.trace.listeners.append(self.reassigner.on_event)
        if interval_ms := settings.move_log_interval_ms:
            self.mover = self._spawn_periodic(DirectoryMover, interval_ms)
        for _ in range(settings.hoarders):
            self.hoarders.append(self._spawn(SlowConsumer(client=world.add_client(), topic_partitions=self.topic_partitions)))
        for _ in range(settings.lag_watchers):
            watcher = LagWatcher(client=world.add_client(), recording=self.recording, group=GROUP, topic_partitions=self.topic_partitions)
            self.lag_watchers.append(self._spawn(watcher))
        if interval_ms := settings.dead_client_interval_ms:
            self.dead_clients = self._spawn(DeadClients(world, interval_ms=interval_ms, timeout_ms=settings.session_timeout_ms))
        if interval_ms := settings.question_interval_ms:
            self.list_offsets_client = self._spawn_periodic(partial(ListOffsetsClient, topic_partitions=self.topic_partitions), interval_ms)
        if interval_ms := settings.limit_interval_ms:
            self.quota_admin = self._spawn_periodic(QuotaAdmin, interval_ms)
        if settings.config_interval_ms:
            self.config_admin = self._spawn(self._make_config_admin())
        if interval_ms := settings.upgrade_interval_ms:
            self.upgrader = self._spawn_periodic(Upgrader, interval_ms)
        if interval_ms := settings.guest_interval_ms:
            make_acl_client = partial(AclClient, guest=world.add_client(GUEST), topic_partitions=self.topic_partitions)
            self.acl_client = self._spawn_periodic(make_acl_client, interval_ms)
        if interval_ms := settings.scale_interval_ms:
            make_scaler = partial(Scaler, world=world, min_members=world.settings.node_count, death_share=settings.death_share)
            self.scaler = self._spawn_periodic(make_scaler, interval_ms)
        for group in self._writer_groups:
            group.start()
        if self.shares is not None:
            self.shares.start()

    def replace_producers(self, *, acks: int) -> None:
        """Starts new producers with a different `acks`. The old producers finish their pending batches and stop."""
        _stop(*self.producers)
        self.style = Style(acks=acks, idempotent=acks == ACKS_ALL)
        self._start_producers()

    async def configure_topics(self, key: str, value: str) -> None:
        """Sets a config on every topic of the workload, and retries until that succeeds."""
        client = self._world.add_client()
        request = alter_configs_request(*((ResourceType.TOPIC, topic, {key: value}) for topic in self.topics))
        while True:
            response = await client.call_with_retries(ApiKey.INCREMENTAL_ALTER_CONFIGS, request)
            codes = [each.error_code for each in response.responses]
            result = " ".join(map(error_name, codes))
            self.recording.note(
                client.name, phrase("events.set-config", key=key, value=value, topics=", ".join(self.topics), result=result)
            )
            if not any(codes):
                return
            await client.retry_pause()

    def stop_disruptions(self) -> None:
        """Stops the disruptive clients, so that the cluster can converge.

        Pending reassignments and scaling steps finish, quotas are removed, the hot partitions stop changing, and group members stop
        crashing and leaving. A crashed member keeps its partitions until its session expires, so a group whose members keep crashing might
        never stabilize.
        """
        for member in self.members:
            member.may_crash_or_leave = False
        if self.skew is not None:
            self.skew.hold()
        _stop(self.dead_clients, self.quota_admin, self.config_admin, self.reassigner, self.scaler)

    def stop_writing(self) -> None:
        """Tells the producers and the admin clients to finish their pending operations and stop."""
        _stop(*self.producers, self.admin, *self.deleters, self.mover, self.list_offsets_client, self.acl_client, self.upgrader)
        for group in self._writer_groups:
            _stop(*group.writers)

    def stop_reading(self) -> None:
        if self.table is not None:
            self.table.stop_reading()
        if self.shares is not None:
            self.shares.stop()
        _stop(*self.consumers, *self.hoarders, *self.lag_watchers, *self.members)

    def final_reader(self) -> FinalReader:
        return FinalReader(client=self._world.add_client(), recording=self.recording, topic_partitions=self.topic_partitions)

    def _initial_assignment(self, partitions: int) -> list[CreatableReplicaAssignment]:
        """Returns a replica assignment that uses only the first `crowded_brokers` brokers, as if the others had joined later. If that
        setting is 0, the list is empty and the controller places the replicas.
        """
        brokers, factor = self.settings.crowded_brokers, self._replication_factor()
        return [
            CreatableReplicaAssignment(
                partition_index=partition, broker_ids=[1 + (partition + place) % brokers for place in range(min(factor, brokers))]
            )
            for partition in range(partitions if brokers else 0)
        ]

    # Conditions that a run waits for

    def stuck_since(self, since_us: int) -> list[str]:
        """Returns one message for each partition that has not acknowledged a batch created after `since_us`, for an unstable group, and for
        an unfinished scaling step.
        """
        latest = self.recording.last_acknowledged_us
        topic_partitions = [*self.topic_partitions, *(each for group in self._writer_groups for each in group.topic_partitions)]
        found = [
            f"{partition_name(topic_partition)} acknowledged no batch"
            for topic_partition in topic_partitions
            if latest.get(topic_partition, -1) <= since_us
        ]
        if not self.group_is_stable():
            held = [sorted(map(partition_name, member.assigned)) for member in self.members]
            found.append(phrase("violations.owners", held=held))
        if self.scaler is not None and not self.scaler.finished:
            found.append(f"a scaling step has not finished: {self.scaler.current_step}")
        return found

    def writing_finished(self) -> bool:
        return not self.unfinished_writers()

    def unfinished_writers(self) -> list[str]:
        """Returns the class names of the clients that have not finished since `stop_writing`."""
        changing = (
            self.admin,
            *self.deleters,
            self.reassigner,
            self.mover,
            self.quota_admin,
            self.list_offsets_client,
            self.acl_client,
            self.upgrader,
        )
        others = [each for each in (*changing, self.dead_clients) if each is not None]
        groups = [group for group in self._writer_groups if not all(writer.finished for writer in group.writers)]
        single = [client for client in (*self.producers, *others) if not client.finished]
        return [type(client).__name__ for client in (*groups, *single)]

    def group_is_stable(self) -> bool:
        """Returns whether each partition is assigned to exactly one member, according to the members."""
        held = [topic_partition for member in self.members for topic_partition in member.assigned]
        return not self.members or sorted(held) == sorted(self.topic_partitions)

    def group_committed(self, next_offsets: Mapping[TopicAndPartition, int], first_offsets: Mapping[str, int]) -> bool:
        """Returns whether the group has committed up to `next_offsets`. Records below `first_offsets` have been deleted and count as
        consumed.
        """
        done = self.recording.committed
        return not self.members or all(
            max(done.get(topic_partition, 0), first_offsets.get(partition_name(topic_partition), 0)) >= offset
            for topic_partition, offset in next_offsets.items()
        )

    # Creating clients

    def _spawn(self, client: _AnyRunnable) -> _AnyRunnable:
        self._world.heap.spawn(client.run())
        return client

    def _spawn_periodic(self, make_client: Callable[..., _AnyRunnable], interval_ms: int) -> _AnyRunnable:
        """Starts a client that runs one operation at a time, on a machine of its own."""
        return self._spawn(make_client(client=self._world.add_client(), recording=self.recording, interval_ms=interval_ms))

    def _start_producers(self) -> None:
        for number in range(self.settings.producers):
            producer = self._make_producer(number)
            self.producers.append(producer)
            producer.start()

    def _client(self) -> SimClient:
        client = self._world.add_client()
        client.versions[ApiKey.PRODUCE] = client.rng.choice(PRODUCE_VERSIONS)
        client.versions[ApiKey.FETCH] = client.rng.choice(FETCH_VERSIONS)
        return client

    def _make_producer(self, number: int) -> Producer:
        client, settings = self._client(), self.settings
        style = draw_producer_style(self._rng, settings, self.style)
        style = attrs.evolve(style, timeout_ms=self._timeouts_ms[number % len(self._timeouts_ms)])
        send_loops = 1 if style.max_in_flight == 1 else 4
        unusual = UnusualBatches(self._world.rng(f"{client.name}/odd"), self.recording.unusual_timestamps)
        is_unusual = self._unusual_rng.random() < settings.odd_share
        if style.idempotent and number < settings.librdkafka_producers:
            style = attrs.evolve(style, like_librdkafka=True, max_in_flight=settings.max_in_flight)
            send_loops = PIPELINE_SEND_LOOPS * len(self.topic_partitions)
            is_unusual = False  # An unusual batch is random, and would not keep its timestamps when it is rebuilt for a new epoch.
        per_loop_ms = MS_PER_SECOND * settings.producers * send_loops // max(1, settings.batches_per_second)
        return Producer(
            client=client,
            recording=self.recording,
            settings=settings,
            style=style,
            topic_partitions=self.topic_partitions,
            send_loops=send_loops,
            interval_ms=max(1, per_loop_ms),
            skew=self.skew,
            payload=unusual if is_unusual else build_payload,
        )

    def _make_skew(self) -> Skew:
        settings, world = self.settings, self._world
        return Skew(
            heap=world.heap,
            topic_partitions=self.topic_partitions,
            exponent=settings.skew,
            shift_ms=settings.skew_shift_ms,
            make_rng=world.rng,
        )

    def _make_consumer(self) -> Consumer:
        return Consumer(client=self._client(), recording=self.recording, settings=self.settings, topic_partitions=self.topic_partitions)

    def _make_member(self, number: int) -> GroupMember | ConsumerMember:
        is_static = self._rng.random() < self.settings.static_share
        uses_consumer_protocol = self._world.rng(f"member-{number}").random() < self.settings.consumer_protocol_share
        make_member = ConsumerMember if uses_consumer_protocol else partial(GroupMember, protocol=self._protocol)
        return make_member(
            client=self._client(),
            recording=self.recording,
            settings=self.settings,
            group=GROUP,
            topics=self.topics,
            instance_id=f"instance-{number}" if is_static else None,
        )

    def _make_config_admin(self) -> ConfigAdmin:
        return ConfigAdmin(
            world=self._world,
            recording=self.recording,
            settings=self.settings,
            topics=self.topics,
            table_topics=[name for name, kind in ((TABLE_TOPIC, self.table), (CHANGELOG_TOPIC, self.changelog)) if kind is not None],
            other_topics=self.ledger.topics if self.ledger is not None else (),
            group=GROUP,
        )

    def _make_reassigner(self) -> Reassigner:
        return Reassigner(
            world=self._world,
            client=self._world.add_client(),
            recording=self.recording,
            topic_partitions=self.topic_partitions,
            group_partitions=GROUP_PARTITIONS if self.settings.group_members else 0,
            min_replicas=self.settings.min_insync_replicas,
            interval_ms=self.settings.reassign_interval_ms,
        )

    def _replication_factor(self) -> int:
        return min(self.settings.replication_factor, len(self._world.machines))

    def _min_isr_config(self) -> CreatableTopicConfig:
        return CreatableTopicConfig(name="min.insync.replicas", value=str(self.settings.min_insync_replicas))

    async def _create_topic(
        self, client: SimClient, name: str, *, partitions: int | None = None, configs: Sequence[CreatableTopicConfig] = ()
    ) -> None:
        """Creates a topic, and retries until it exists."""
        count = self.settings.partitions if partitions is None else partitions
        assignments = self._initial_assignment(count)
        topic = CreatableTopic(
            name=name,
            num_partitions=-1 if assignments else count,
            replication_factor=-1 if assignments else self._replication_factor(),
            assignments=assignments,
            configs=list(configs) or [self._min_isr_config()],
        )
        request = CreateTopicsRequest(topics=[topic], timeout_ms=CREATE_TIMEOUT_MS)
        while True:
            response = await client.call_with_retries(ApiKey.CREATE_TOPICS, request)
            code = response.topics[0].error_code
            self.recording.note(client.name, phrase("events.create-topic", name=name, error=error_text(ErrorCode(code).name)))
            if code in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS):
                return
            await client.retry_pause()
