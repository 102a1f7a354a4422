"""The clients of the random walks. Each request checks a success response against the committed history when the broker sends it."""

from __future__ import annotations

import itertools
import random
from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.coordinator import verification
from raftkafka.coordinator.share_states import ShareKey, ShareStateRequest, StateApi
from raftkafka.protocol.fetch_codec import FetchPartition, FetchRequestData
from raftkafka.protocol.messages import share_acknowledge, share_fetch
from raftkafka.protocol.messages.share_fetch import PartitionData
from raftkafka.protocol.produce_codec import ProducePartitionResult
from raftkafka.replication.delete_records import DeletedRecords
from raftkafka.replication.markers import MarkerEntry
from raftkafka.replication.partition import Partition
from raftkafka.replication.values import FetchReply, ProduceEntry, ProducerTransaction
from raftkafka.share.share_partition import AcknowledgeType
from raftkafka.share.state_records import decode_state, read_key
from raftkafka.simulation.components.replication.history import Entry, entries_in
from raftkafka.simulation.components.replication.pairs import Waiter
from raftkafka.simulation.components.replication.watched_world import TIMEOUT_MS, Broker, Request, WatchedWorld
from raftkafka.simulation.components.replication.world import TOPIC
from raftkafka.simulation.invariants.responses import is_final
from raftkafka.storage.record_batch import Record, build_batch

GROUP = "workers"
TRANSACTION = ProducerTransaction(transactional_id="orders", has_own_epoch=False, knows_abortable=True)


@attrs.frozen
class Batch:
    """A producer's batch. Each value is unique in the walk."""

    values: tuple[bytes, ...]
    data: bytes


@attrs.define(eq=False)
class Member:
    """A member of the share group, with its session on one broker and the records that it has acquired there."""

    member_id: str
    epochs: itertools.count[int] = attrs.field(factory=itertools.count)
    acquired: list[Entry] = attrs.field(factory=list)


class Clients:
    """Sends requests for the partition `key` to `broker`, which may have old metadata."""

    def __init__(self, world: WatchedWorld, rng: random.Random) -> None:
        self._world = world
        self._rng = rng
        self._numbers = itertools.count()
        self._idempotent: list[Batch] = []
        self._open_transactions: list[int] = []
        self.verifications: list[tuple[Broker, Callable[[], None]]] = []
        """The responses that the transaction coordinator has not sent yet."""
        self._members: dict[tuple[Broker, PartitionKey, int], Member] = {}
        self._deliveries: dict[tuple[PartitionKey, Entry], list[tuple[int, Member]]] = defaultdict(list)
        self._accepted_in_epoch: dict[tuple[PartitionKey, Entry], int] = {}

    def _timeout_ms(self) -> int:
        return self._rng.choice((50, TIMEOUT_MS, TIMEOUT_MS, TIMEOUT_MS))

    def _any_offset(self, partition: Partition) -> int:
        return self._rng.choice((partition.high_watermark, self._rng.randint(partition.log.log_start_offset, partition.log.log_end_offset)))

    def _sent(self, request: Request, kind: Waiter, key: PartitionKey) -> None:
        if not request.has_response:
            request.waits(kind, key)
        self._world.process_pending(request.broker.node)

    def _succeeded(self, request: Request) -> None:
        if request.kind is not None:
            self._world.successes[request.kind] += 1

    # Producers.

    def _batch(self, **header: Any) -> Batch:
        values = tuple(b"<%d>" % next(self._numbers) for _ in range(self._rng.choice((1, 1, 2))))
        records = [Record(0, self._world.now_ms, self._rng.choice((b"a", b"b", b"c")), value) for value in values]
        return Batch(values, build_batch(records, **header))

    def produce(self, broker: Broker, key: PartitionKey) -> None:
        self._produce(broker, key, self._batch(), acks=-1)

    def produce_with_acks_one(self, broker: Broker, key: PartitionKey) -> None:
        self._produce(broker, key, self._batch(), acks=1)

    def produce_idempotently(self, broker: Broker, key: PartitionKey) -> None:
        self._idempotent.append(self._batch(producer_id=next(self._numbers), producer_epoch=0, base_sequence=0))
        for _ in range(self._rng.randint(1, 2)):
            self._produce(broker, key, self._idempotent[-1], acks=-1)

    def retry(self, broker: Broker, key: PartitionKey) -> None:
        """Sends a recent batch again. It may have gone to another leader."""
        if self._idempotent:
            self._produce(broker, key, self._rng.choice(self._idempotent[-3:]), acks=-1)

    def begin_transaction(self, broker: Broker, key: PartitionKey) -> None:
        producer_id = next(self._numbers)
        batch = self._batch(producer_id=producer_id, producer_epoch=0, base_sequence=0, is_transactional=True)
        asked: list[tuple[verification.VerificationRequest, verification.ResultsCallback]] = []
        broker.node.manager.transactional.ask = lambda *arguments: asked.append(arguments)
        request = self._produce(broker, key, batch, acks=-1, transaction=TRANSACTION)

        def verify(asking: verification.VerificationRequest, respond: verification.ResultsCallback) -> None:
            self._open_transactions.append(producer_id)
            request.keys = ()  # From now on it waits for the commit, which is no longer a wait for verification.
            respond(dict.fromkeys(asking.partitions, ErrorCode.NONE), self._world.instant)
            self._world.process_pending(broker.node)

        for arguments in asked:
            self.verifications.append((broker, partial(verify, *arguments)))

    def _produce(
        self, broker: Broker, key: PartitionKey, batch: Batch, *, acks: int, transaction: ProducerTransaction | None = None
    ) -> Request:
        history = self._world.histories[key]

        def check(results: list[ProducePartitionResult]) -> None:
            (result,) = results
            if result.error_code:
                return
            self._succeeded(request)
            for offset, value in enumerate(batch.values, result.base_offset):
                claim = f"broker {broker.node_id} acknowledges {value!r} at offset {offset} with acks={acks}"
                # A retry can append the same value at the same offset in another leader epoch.
                found = [entry for entry in history.all_appended() if (entry.offset, entry.value) == (offset, value)]
                found.sort(key=history.is_committed)
                assert found, f"{claim}, but no leader has appended it there"
                if acks == -1:
                    history.require_committed(found[-1], claim)
                else:
                    assert history.is_committed(found[-1]) or _is_stored(broker, key, found[-1]), f"{claim}, but has not stored it"

        request, before = broker.request(check), broker.last_entry(key)
        broker.node.manager.produce(
            [ProduceEntry(key, TOPIC, bytearray(batch.data))],
            acks=acks,
            timeout_ms=self._timeout_ms(),
            wall_ms=self._world.now_ms,
            now_ms=self._world.now_ms,
            done=request,
            transaction=transaction,
        )
        if transaction is not None:
            self._sent(request, Waiter.VERIFICATION, key)
        elif acks == 1:
            self._sent(request, Waiter.ACKS_ONE_FLUSH, key)
        else:
            self._sent(request, Waiter.IDEMPOTENT_RETRY if broker.last_entry(key) == before else Waiter.ACKS_ALL, key)
        return request

    def end_transaction(self, broker: Broker, key: PartitionKey) -> None:
        """Writes a marker. If no transaction is open, it is that of a transaction that added the partition and wrote nothing."""
        producer_id = self._open_transactions.pop(0) if self._open_transactions else next(self._numbers)
        before = broker.last_entry(key)
        after: list[Entry | None] = []

        def check(results: list[ProducePartitionResult]) -> None:
            if not results[0].error_code:
                marker = after[0] if after else broker.last_entry(key)
                assert marker != before, "a marker succeeds, but was not appended"
                self._world.histories[key].require_committed(marker, f"broker {broker.node_id} acknowledges a marker")
                self._succeeded(request)

        request = broker.request(check)
        commits = self._rng.random() < 0.5
        entry = MarkerEntry(key=key, producer_id=producer_id, producer_epoch=0, commits=commits, coordinator_epoch=0, has_own_epoch=False)
        now_ms = self._world.now_ms
        broker.node.manager.write_markers([entry], timeout_ms=self._timeout_ms(), wall_ms=now_ms, now_ms=now_ms, done=request)
        after.append(broker.last_entry(key))
        self._sent(request, Waiter.MARKER, key)

    # Administrators and consumers.

    def delete_records(self, broker: Broker, key: PartitionKey, before_offset: int | None = None) -> None:
        history = self._world.histories[key]
        offset = self._any_offset(broker.node.partition(key)) if before_offset is None else before_offset
        last_deleted = history.entry(broker.node_id, offset - 1)

        def check(results: list[DeletedRecords]) -> None:
            (result,) = results
            if result.error_code:
                return
            self._succeeded(request)
            history.require_committed(last_deleted, "DeleteRecords succeeds")
            image = broker.node.image
            registration = image.partition(key)
            if registration is None:  # The metadata that has completed the request has also deleted the topic.
                return
            for node_id in registration.replicas:
                if node_id == broker.node_id or not image.brokers[node_id].fenced:
                    start_offset = history.highest_log_start[node_id]
                    assert start_offset >= result.low_watermark >= offset, f"DeleteRecords succeeds, but broker {node_id} has the records"

        request = broker.request(check)
        broker.node.manager.delete_records([(key, offset)], timeout_ms=self._timeout_ms(), now_ms=self._world.now_ms, done=request)
        self._sent(request, Waiter.DELETE_RECORDS, key)

    def consume(self, broker: Broker, key: PartitionKey) -> None:
        """Fetches from a leader or a follower. A large `min_bytes` keeps the fetch waiting through many changes."""
        history, partition = self._world.histories[key], broker.node.partition(key)
        offset = self._any_offset(partition)

        def check(reply: FetchReply) -> None:
            (result,) = reply.results
            if not result.error_code:
                self._succeeded(request)
                history.require_committed(history.entry(broker.node_id, result.high_watermark - 1), "a consumer gets a high watermark")
                for entry in entries_in(*result.records):
                    history.require_committed(entry, f"a consumer gets a record from broker {broker.node_id}")

        request = broker.request(check)
        fetch = FetchRequestData(
            partitions=[FetchPartition(None, key.topic_id, key.partition, offset, 1 << 20)],
            max_wait_ms=self._timeout_ms(),
            min_bytes=self._rng.choice((1, 1 << 20)),
            isolation_level=self._rng.randint(0, 1),
        )
        broker.node.manager.fetch(fetch, version=17, now_ms=self._world.now_ms, done=request)
        self._sent(request, Waiter.CONSUMER_FETCH, key)

    # Share groups.

    def initialize_group(self, broker: Broker, key: PartitionKey) -> None:
        """Creates the state of the consuming group if it has none, and that of another group, which is always a write."""
        for group_id, state_epoch in ((GROUP, 0), ("idle", next(self._numbers))):
            broker.coordinate(StateApi.INITIALIZE, group_id, {key: ShareStateRequest(state_epoch=state_epoch)}, lambda results: None)

    def share_fetch(self, broker: Broker, key: PartitionKey) -> None:
        number = self._rng.randrange(3)
        member = self._members.setdefault((broker, key, number), Member(f"member-{next(self._numbers)}"))
        entries = self._take_acquired(member) if self._rng.random() < 0.2 else []
        kind = AcknowledgeType.ACCEPT

        def check(response: share_fetch.ShareFetchResponse) -> None:
            for result in (result for topic in response.responses for result in topic.partitions):
                if entries and not result.acknowledge_error_code:
                    self._check_acknowledged(broker, key, member, entries, kind)
                if result.acquired_records:
                    self._succeeded(request)
                    self._check_acquired(broker, key, member, result)

        request = broker.request(check)
        batches = [share_fetch.AcknowledgementBatch(first_offset=e.offset, last_offset=e.offset, acknowledge_types=[kind]) for e in entries]
        partition = share_fetch.FetchPartition(partition_index=key.partition, acknowledgement_batches=batches)
        fetch = share_fetch.ShareFetchRequest(
            group_id=GROUP,
            member_id=member.member_id,
            share_session_epoch=next(member.epochs),
            max_wait_ms=self._timeout_ms(),
            min_bytes=self._rng.choice((1, 1, 1, 1 << 20)),
            max_records=1,
            batch_size=1,
            topics=[share_fetch.FetchTopic(topic_id=key.topic_id, partitions=[partition])],
        )
        broker.share.fetch(fetch, request, self._world.instant, connection=member, room=lambda: 1 << 20, authorize=lambda topic_id: None)
        self._sent(request, Waiter.SHARE_FETCH, key)

    def share_acknowledge(self, broker: Broker, key: PartitionKey) -> None:
        """Acknowledges a record. It fetches first, so that a member is likely to hold one."""
        self.share_fetch(broker, key)
        members = [member for place, member in self._members.items() if place[:2] == (broker, key) and member.acquired]
        if not members:
            return
        member = self._rng.choice(members)
        entries = self._take_acquired(member)
        kind = self._rng.choice((*[AcknowledgeType.ACCEPT] * 4, AcknowledgeType.RELEASE, AcknowledgeType.RENEW))

        def check(response: share_acknowledge.ShareAcknowledgeResponse) -> None:
            if not response.responses[0].partitions[0].error_code:
                self._succeeded(request)
                self._check_acknowledged(broker, key, member, entries, kind)

        request = broker.request(check)
        batches = [
            share_acknowledge.AcknowledgementBatch(first_offset=entry.offset, last_offset=entry.offset, acknowledge_types=[kind])
            for entry in entries
        ]
        partition = share_acknowledge.AcknowledgePartition(partition_index=key.partition, acknowledgement_batches=batches)
        acknowledgement = share_acknowledge.ShareAcknowledgeRequest(
            group_id=GROUP,
            member_id=member.member_id,
            share_session_epoch=next(member.epochs),
            is_renew_ack=kind is AcknowledgeType.RENEW,
            topics=[share_acknowledge.AcknowledgeTopic(topic_id=key.topic_id, partitions=[partition])],
        )
        broker.share.acknowledge(acknowledgement, request, self._world.instant, connection=member, authorize=lambda topic_id: None)
        self._sent(request, Waiter.SHARE_ACKNOWLEDGEMENT, key)

    def _take_acquired(self, member: Member) -> list[Entry]:
        """Returns one of the member's records, if it has any."""
        return [member.acquired.pop(self._rng.randrange(len(member.acquired)))] if member.acquired else []

    def _check_acquired(self, broker: Broker, key: PartitionKey, member: Member, result: PartitionData) -> None:
        leader_epoch = broker.node.partition(key).leader_epoch
        for entry in entries_in(result.records or b""):
            self._world.histories[key].require_committed(entry, f"a share consumer gets a record from broker {broker.node_id}")
            if any(each.first_offset <= entry.offset <= each.last_offset for each in result.acquired_records):
                member.acquired.append(entry)
                self._deliveries[key, entry].append((leader_epoch, member))
                # A replaced leader delivers records until its session lapses, and the walks do not tie sessions to elections.
                was_accepted = self._accepted_in_epoch.get((key, entry), leader_epoch + 1) <= leader_epoch
                assert not was_accepted or self._may_have_lost_share_state(key), f"{entry} was accepted, and is delivered again"

    def _check_acknowledged(
        self, broker: Broker, key: PartitionKey, member: Member, entries: Sequence[Entry], kind: AcknowledgeType
    ) -> None:
        for entry in entries:
            if kind is AcknowledgeType.ACCEPT:
                assert self._is_complete(key, entry.offset), f"{entry} is accepted, but no committed share state says so"
                self._accepted_in_epoch[key, entry] = max(epoch for epoch, each in self._deliveries[key, entry] if each is member)
            elif kind is AcknowledgeType.RENEW and entry.offset >= (partition := broker.node.partition(key)).log.log_start_offset:
                known = [each for each in self._deliveries[key, entry] if each[0] <= partition.leader_epoch]
                _, owner = sorted(known, key=lambda each: each[0])[-1]
                assert owner is member, f"the lock on {entry} is renewed, but the record has been delivered to another member"

    def _is_complete(self, key: PartitionKey, offset: int) -> bool:
        """Returns whether a committed record of the share coordinator shows that the group needs this offset no more."""
        for state_key in self._world.state_keys:
            history = self._world.histories[state_key]
            for entry in history.all_appended():
                if entry.key and entry.value and read_key(entry.key) == ShareKey(GROUP, key) and history.is_committed(entry):
                    state = decode_state(entry.value)
                    if is_final(state, offset):
                        return True
        return False

    def _may_have_lost_share_state(self, key: PartitionKey) -> bool:
        histories = self._world.histories
        states = [histories[state_key] for state_key in self._world.state_keys]
        return histories[key].may_have_lost_records or any(h.may_have_lost_records or any(h.highest_log_start.values()) for h in states)


def _is_stored(broker: Broker, key: PartitionKey, entry: Entry) -> bool:
    """Returns whether the broker's disk has the record, and has synced it if `flush.messages` requires that."""
    log, disk = broker.node.logs.get(key), broker.node.disk
    if log is None or entry.value is None or broker.world.histories[key].entry(broker.node_id, entry.offset) != entry:
        return False
    for path in (segment.log_path for segment in log.segments if segment.size_bytes):
        synced_bytes, size_bytes = disk.unsynced_range(path)
        if entry.value in disk.peek(path)[: synced_bytes if log.config.flush_messages == 1 else size_bytes]:
            return True
    return False
