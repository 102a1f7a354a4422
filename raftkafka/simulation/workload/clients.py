"""Creates all clients of a run from its settings and seed, starts them, and stops them in stages."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.coordinator.share_states import ShareKey
from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
)
from raftkafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from raftkafka.simulation.client import GUEST, RequestLost, SimClient
from raftkafka.simulation.preload import ARCHIVE, UNUSED_TOPIC_ID, PreloadSettings
from raftkafka.simulation.workload.admin import Admin
from raftkafka.simulation.workload.asker import Asker
from raftkafka.simulation.workload.batch import build_payload
from raftkafka.simulation.workload.changelog import CHANGELOG_TOPIC, ChangelogClients
from raftkafka.simulation.workload.consumer import Consumer, FinalReader
from raftkafka.simulation.workload.consumer_member import ConsumerMember
from raftkafka.simulation.workload.coordinator_link import SHARE, TRANSACTION, CoordinatorLink
from raftkafka.simulation.workload.dead_clients import DeadClients
from raftkafka.simulation.workload.deleter import Deleter
from raftkafka.simulation.workload.directory_mover import DirectoryMover
from raftkafka.simulation.workload.group_member import COOPERATIVE, RANGE, GroupMember
from raftkafka.simulation.workload.guest import Guest
from raftkafka.simulation.workload.hoarder import Hoarder
from raftkafka.simulation.workload.known_cluster import Slot, key_of
from raftkafka.simulation.workload.lag_watcher import LagWatcher
from raftkafka.simulation.workload.ledger_clients import LedgerClients
from raftkafka.simulation.workload.limiter import Limiter
from raftkafka.simulation.workload.odd_batch import OddBatches
from raftkafka.simulation.workload.producer import Producer
from raftkafka.simulation.workload.reassigner import Reassigner
from raftkafka.simulation.workload.recording import Recording, error_name
from raftkafka.simulation.workload.scaler import Scaler
from raftkafka.simulation.workload.settings import Style, WorkloadSettings, draw_producer_style, draw_style
from raftkafka.simulation.workload.share_clients import ShareClients
from raftkafka.simulation.workload.skew import Skew
from raftkafka.simulation.workload.table import TABLE_TOPIC
from raftkafka.simulation.workload.table_clients import TableClients
from raftkafka.simulation.workload.upgrader import Upgrader
from raftkafka.simulation.world import World

GROUP = "readers"
TOPIC_NAMES = ("records", "orders", "events", "payments")
GROUP_PARTITIONS = 2
"""The partition count of `__consumer_offsets`, as configured in `simulation.cluster`."""
CREATE_TIMEOUT_MS = 3_000
ACKS_ALL = -1
SET = 0
"""The SET operation of IncrementalAlterConfigs."""
MS_PER_SECOND = 1_000
PIPELINE_LANES = 6
"""Send loops per partition, which keep a pipelining producer sending while it waits for responses."""
KEPT_FOR_EVER = CreatableTopicConfig(name="retention.ms", value="-1")
"""Disables retention, because atomicity can be checked only while all records of a transaction are still in the log."""

PRODUCE_VERSIONS = (8, 9, 11, 13)
FETCH_VERSIONS = (11, 12, 12, 16, 17)


class Clients:
    """All clients of one run. `recording` holds their history."""

    def __init__(self, world: World, settings: WorkloadSettings) -> None:
        self.settings = settings
        self._world = world
        self._rng = world.rng("workload")
        self._odd_rng = world.rng("odd")
        self._style = draw_style(self._rng, settings)
        self._protocol = self._rng.choice((RANGE, COOPERATIVE))
        self.recording = Recording(world.heap, world.trace, self._style.options)
        self.topics = TOPIC_NAMES[: settings.topics]
        self.slots: Sequence[Slot] = [(topic, partition) for topic in self.topics for partition in range(settings.partitions)]
        self.producers: list[Producer] = []
        self.consumers: list[Consumer] = []
        self.members: list[GroupMember | ConsumerMember] = []
        self.admin: Admin | None = None
        self.deleter: Deleter | None = None
        self.reassigner: Reassigner | None = None
        self.mover: DirectoryMover | None = None
        self.limiter: Limiter | None = None
        self.guest: Guest | None = None
        self.upgrader: Upgrader | None = None
        self.scaler: Scaler | None = None
        self.asker: Asker | None = None
        self.dead_clients: DeadClients | None = None
        self.hoarders: list[Hoarder] = []
        self.lag_watchers: list[LagWatcher] = []
        self.skew = self._make_skew() if settings.skew else None
        self.table = TableClients(world, settings, self.recording) if settings.table_writers else None
        self.changelog = ChangelogClients(world, settings, self.recording) if settings.changelog_writers else None
        self.ledger = LedgerClients(world, settings, self.recording) if settings.transactional_writers else None
        self.shares = ShareClients(world, settings, self.recording, self.topics) if settings.share_members else None

    # The phases of a run

    async def create_topics(self) -> None:
        """Creates the workload's topics, and retries until all of them exist."""
        client = self._world.add_client()
        for topic in self.topics:
            while not await self._create_topic(client, topic):
                await client.retry_pause()
        for topic in self.ledger.topics if self.ledger is not None else ():
            while not await self._create_topic(client, topic, configs=[self._minimum(), KEPT_FOR_EVER]):
                await client.retry_pause()
        while self.table is not None and not await self._create_topic(
            client, TABLE_TOPIC, partitions=self.settings.table_partitions, configs=self.table.configs
        ):
            await client.retry_pause()
        while self.changelog is not None and not await self._create_topic(
            client, CHANGELOG_TOPIC, partitions=self.settings.table_partitions, configs=self.changelog.configs
        ):
            await client.retry_pause()
        if self.shares is not None:
            await self.shares.begin_at_the_start()

    async def create_past(self, past: PreloadSettings) -> None:
        """Creates the topics that will be preloaded with data, and retries until all of them exist."""
        client = self._world.add_client()
        while past.archive_partitions and not await self._create_topic(client, ARCHIVE, partitions=past.archive_partitions):
            await client.retry_pause()
        while past.offsets_kb and not await CoordinatorLink(client, GROUP).exists():
            await client.retry_pause()
        while past.transactional_ids and not await CoordinatorLink(client, "idle", key_type=TRANSACTION).exists():
            await client.retry_pause()
        share_key = str(ShareKey("unused", PartitionKey(UNUSED_TOPIC_ID, 0)))
        while past.share_partitions and not await CoordinatorLink(client, share_key, key_type=SHARE).exists():
            await client.retry_pause()

    def start(self) -> None:
        """Starts all clients."""
        heap = self._world.heap
        self.producers = [self._make_producer(number) for number in range(self.settings.producers)]
        self.consumers = [self._make_consumer() for _ in range(self.settings.consumers)]
        self.members = [self._make_member(number) for number in range(self.settings.group_members)]
        for producer in self.producers:
            producer.start()
        for consumer in self.consumers:
            heap.spawn(consumer.run())
        for member in self.members:
            heap.spawn(member.run())
        if self.settings.admin_interval_ms:
            self.admin = Admin(
                client=self._world.add_client(),
                recording=self.recording,
                interval_ms=self.settings.admin_interval_ms,
                replication_factor=self._replication_factor(),
            )
            heap.spawn(self.admin.run())
        if self.settings.delete_interval_ms:
            self.deleter = Deleter(
                client=self._world.add_client(),
                recording=self.recording,
                slots=self.slots,
                interval_ms=self.settings.delete_interval_ms,
            )
            heap.spawn(self.deleter.run())
        if self.settings.reassign_interval_ms:
            self.reassigner = self._make_reassigner()
            self._world.trace.listeners.append(self.reassigner.heard)
            heap.spawn(self.reassigner.run())
        if self.settings.move_log_interval_ms:
            client = self._world.add_client()
            self.mover = DirectoryMover(client=client, recording=self.recording, interval_ms=self.settings.move_log_interval_ms)
            heap.spawn(self.mover.run())
        self.hoarders = [Hoarder(client=self._world.add_client(), slots=self.slots) for _ in range(self.settings.hoarders)]
        for hoarder in self.hoarders:
            heap.spawn(hoarder.run())
        self.lag_watchers = [
            LagWatcher(client=self._world.add_client(), recording=self.recording, group=GROUP, slots=self.slots)
            for _ in range(self.settings.lag_watchers)
        ]
        for watcher in self.lag_watchers:
            heap.spawn(watcher.run())
        if self.settings.dead_client_interval_ms:
            interval_ms, timeout_ms = self.settings.dead_client_interval_ms, self.settings.session_timeout_ms
            self.dead_clients = DeadClients(self._world, interval_ms=interval_ms, timeout_ms=timeout_ms)
            heap.spawn(self.dead_clients.run())
        if self.settings.question_interval_ms:
            client, interval_ms = self._world.add_client(), self.settings.question_interval_ms
            self.asker = Asker(client=client, recording=self.recording, slots=self.slots, interval_ms=interval_ms)
            heap.spawn(self.asker.run())
        if self.settings.limit_interval_ms:
            client = self._world.add_client()
            self.limiter = Limiter(client=client, recording=self.recording, interval_ms=self.settings.limit_interval_ms)
            heap.spawn(self.limiter.run())
        if self.settings.upgrade_interval_ms:
            client = self._world.add_client()
            self.upgrader = Upgrader(client=client, recording=self.recording, interval_ms=self.settings.upgrade_interval_ms)
            heap.spawn(self.upgrader.run())
        if self.settings.guest_interval_ms:
            client, host = self._world.add_client(GUEST), self._world.add_client()
            interval_ms = self.settings.guest_interval_ms
            self.guest = Guest(client=client, host=host, recording=self.recording, slots=self.slots, interval_ms=interval_ms)
            heap.spawn(self.guest.run())
        if self.settings.scale_interval_ms:
            self.scaler = Scaler(
                world=self._world,
                client=self._world.add_client(),
                recording=self.recording,
                interval_ms=self.settings.scale_interval_ms,
                min_members=self._world.settings.node_count,
                death_share=self.settings.death_share,
            )
            heap.spawn(self.scaler.run())
        if self.table is not None:
            self.table.start()
        if self.changelog is not None:
            self.changelog.start()
        if self.ledger is not None:
            self.ledger.start()
        if self.shares is not None:
            self.shares.start()

    def replace_producers(self, *, acks: int) -> None:
        """Starts new producers with a different `acks`. The old producers finish their pending batches and stop."""
        for producer in self.producers:
            producer.running = False
        self._style = Style(acks=acks, idempotent=acks == ACKS_ALL)
        others = [self._make_producer(number) for number in range(self.settings.producers)]
        self.producers += others
        for producer in others:
            producer.start()

    async def configure_topics(self, key: str, value: str) -> None:
        """Sets a config on every topic of the workload, and retries until that succeeds."""
        client = self._world.add_client()
        config = AlterableConfig(name=key, config_operation=SET, value=value)
        request = IncrementalAlterConfigsRequest(
            resources=[
                AlterConfigsResource(resource_type=ResourceType.TOPIC, resource_name=topic, configs=[config]) for topic in self.topics
            ]
        )
        while True:
            try:
                response = await client.call_any_broker(ApiKey.INCREMENTAL_ALTER_CONFIGS, request)
            except RequestLost:
                await client.retry_pause()
                continue
            codes = [each.error_code for each in response.responses]
            self.recording.note(client.name, f"set {key}={value} for {', '.join(self.topics)}: {' '.join(map(error_name, codes))}")
            if not any(codes):
                return
            await client.retry_pause()

    def calm_down(self) -> None:
        """Stops the disruptive clients, so that the cluster can converge.

        Pending reassignments and scaling steps finish, quotas are removed, the hot partitions stop changing, and group members stop
        crashing and leaving. A crashed member keeps its partitions until its session expires, so a group whose members keep crashing might
        never stabilize.
        """
        for member in self.members:
            member.is_restless = False
        if self.dead_clients is not None:
            self.dead_clients.running = False
        if self.skew is not None:
            self.skew.hold()
        if self.limiter is not None:
            self.limiter.running = False
        if self.reassigner is not None:
            self.reassigner.running = False
        if self.scaler is not None:
            self.scaler.running = False

    def stop_writing(self) -> None:
        """Tells the producers and the admin clients to finish their pending operations and stop."""
        for producer in self.producers:
            producer.running = False
        for other in (self.admin, self.deleter, self.mover, self.asker, self.guest, self.upgrader):
            if other is not None:
                other.running = False
        if self.table is not None:
            self.table.stop_writing()
        if self.changelog is not None:
            self.changelog.stop_writing()
        if self.ledger is not None:
            self.ledger.stop_writing()

    def stop_reading(self) -> None:
        if self.table is not None:
            self.table.stop_reading()
        if self.shares is not None:
            self.shares.stop()
        for consumer in self.consumers:
            consumer.running = False
        for hoarder in self.hoarders:
            hoarder.running = False
        for watcher in self.lag_watchers:
            watcher.running = False
        for member in self.members:
            member.running = False

    def final_reader(self) -> FinalReader:
        return FinalReader(client=self._world.add_client(), recording=self.recording, slots=self.slots)

    def _crowded(self, partitions: int) -> list[CreatableReplicaAssignment]:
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
        slots = [*self.slots, *(each for kind in (self.table, self.changelog, self.ledger) if kind is not None for each in kind.slots)]
        found = [f"{key_of(slot)} acknowledged no batch" for slot in slots if latest.get(slot, -1) <= since_us]
        if not self.group_is_stable():
            held = [sorted(map(key_of, member.assigned)) for member in self.members]
            found.append(f"the group's partitions are not each with one member: {held}")
        if self.scaler is not None and not self.scaler.finished:
            found.append(f"the operator is not done: {self.scaler.doing}")
        return found

    def writing_finished(self) -> bool:
        changing = (self.admin, self.deleter, self.reassigner, self.mover, self.limiter, self.asker, self.guest, self.upgrader)
        others = [each for each in (*changing, self.dead_clients) if each is not None]
        if any(kind is not None and not kind.writing_finished for kind in (self.table, self.changelog, self.ledger)):
            return False
        return all(producer.finished for producer in self.producers) and all(other.finished for other in others)

    def group_is_stable(self) -> bool:
        """Returns whether each partition is assigned to exactly one member, according to the members."""
        held = [slot for member in self.members for slot in member.assigned]
        return not self.members or sorted(held) == sorted(self.slots)

    def group_committed(self, next_offsets: Mapping[Slot, int], first_offsets: Mapping[str, int]) -> bool:
        """Returns whether the group has committed up to `next_offsets`. Records below `first_offsets` have been deleted and count as
        consumed.
        """
        done = self.recording.committed
        return not self.members or all(
            max(done.get(slot, 0), first_offsets.get(key_of(slot), 0)) >= offset for slot, offset in next_offsets.items()
        )

    # Creating clients

    def _client(self) -> SimClient:
        client = self._world.add_client()
        client.versions[ApiKey.PRODUCE] = client.rng.choice(PRODUCE_VERSIONS)
        client.versions[ApiKey.FETCH] = client.rng.choice(FETCH_VERSIONS)
        return client

    def _make_producer(self, number: int) -> Producer:
        client, settings = self._client(), self.settings
        style = draw_producer_style(self._rng, settings, self._style)
        lanes = 1 if style.max_in_flight == 1 else 4
        odd = OddBatches(self._world.rng(f"{client.name}/odd"), self.recording.odd_times)
        is_odd = self._odd_rng.random() < settings.odd_share
        if style.idempotent and number < settings.librdkafka_producers:
            style = attrs.evolve(style, like_librdkafka=True, max_in_flight=settings.max_in_flight)
            lanes = PIPELINE_LANES * len(self.slots)
            is_odd = False  # An unusual batch is random, and would not keep its timestamps when it is rebuilt for a new epoch.
        per_lane_ms = MS_PER_SECOND * settings.producers * lanes // max(1, settings.batches_per_second)
        return Producer(
            client=client,
            recording=self.recording,
            settings=settings,
            style=style,
            slots=self.slots,
            lanes=lanes,
            interval_ms=max(1, per_lane_ms),
            skew=self.skew,
            payload=odd if is_odd else build_payload,
        )

    def _make_skew(self) -> Skew:
        settings, world = self.settings, self._world
        return Skew(heap=world.heap, slots=self.slots, exponent=settings.skew, shift_ms=settings.skew_shift_ms, chance=world.rng)

    def _make_consumer(self) -> Consumer:
        return Consumer(client=self._client(), recording=self.recording, settings=self.settings, slots=self.slots)

    def _make_member(self, number: int) -> GroupMember | ConsumerMember:
        is_static = self._rng.random() < self.settings.static_share
        share = self.settings.consumer_protocol_share
        if share and self._world.rng(f"member-{number}").random() < share:
            return ConsumerMember(
                client=self._client(),
                recording=self.recording,
                settings=self.settings,
                group=GROUP,
                topics=self.topics,
                instance_id=f"instance-{number}" if is_static else None,
            )
        return GroupMember(
            client=self._client(),
            recording=self.recording,
            settings=self.settings,
            group=GROUP,
            topics=self.topics,
            protocol=self._protocol,
            instance_id=f"instance-{number}" if is_static else None,
        )

    def _make_reassigner(self) -> Reassigner:
        return Reassigner(
            client=self._world.add_client(),
            recording=self.recording,
            slots=self.slots,
            group_partitions=GROUP_PARTITIONS if self.settings.group_members else 0,
            node_ids=range(1, len(self._world.machines) + 1),
            min_replicas=self.settings.min_insync_replicas,
            interval_ms=self.settings.reassign_interval_ms,
        )

    def _replication_factor(self) -> int:
        return min(self.settings.replication_factor, len(self._world.machines))

    def _minimum(self) -> CreatableTopicConfig:
        return CreatableTopicConfig(name="min.insync.replicas", value=str(self.settings.min_insync_replicas))

    async def _create_topic(
        self, client: SimClient, name: str, *, partitions: int | None = None, configs: Sequence[CreatableTopicConfig] = ()
    ) -> bool:
        count = self.settings.partitions if partitions is None else partitions
        assignments = self._crowded(count)
        topic = CreatableTopic(
            name=name,
            num_partitions=-1 if assignments else count,
            replication_factor=-1 if assignments else self._replication_factor(),
            assignments=assignments,
            configs=list(configs) or [self._minimum()],
        )
        request = CreateTopicsRequest(topics=[topic], timeout_ms=CREATE_TIMEOUT_MS)
        try:
            response = await client.call_any_broker(ApiKey.CREATE_TOPICS, request)
        except RequestLost:
            return False
        code = response.topics[0].error_code
        self.recording.note(client.name, f"create topic {name}: {ErrorCode(code).name}")
        return code in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS)
