"""Searches one partition log on a simulated disk: appends, rolls, truncations, retention, compaction, moves and three kinds of restart.

The search plays the replica manager. It decides the high watermark, and completes the log manager's fsyncs at random times.
"""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Callable, Sequence
from itertools import pairwise

import attrs

from raftkafka.base.disk import Persist
from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import UNEXPECTED_FAILURE
from raftkafka.base.ids import DirectoryId, NodeId, PartitionKey, TopicId, TopicPartition, random_id
from raftkafka.base.rules import Rules
from raftkafka.base.scheduler import run_to_completion
from raftkafka.config.broker import BrokerSettings
from raftkafka.config.topic import LogConfig
from raftkafka.simulation.clock import EPOCH_MS
from raftkafka.simulation.components import log_checks
from raftkafka.simulation.components.log_model import LogModel, ModelBatch, ModelProducer, ModelRecord
from raftkafka.simulation.components.walk import Walk, require, require_equal
from raftkafka.simulation.disk import KilledMidStep, SimDisk
from raftkafka.storage.batches.compression import Compression
from raftkafka.storage.batches.keyed_records import batch_of, keyed_records, plain_records
from raftkafka.storage.directories.meta_properties import MetaProperties, write_meta_properties
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.producers import AppendOrigin
from raftkafka.storage.record_batch import (
    MAX_SEQUENCE,
    NO_PRODUCER_ID,
    BatchHeader,
    ControlType,
    Record,
    build_batch,
    build_end_transaction_marker,
    patch_offset_and_epoch,
    read_header,
)
from raftkafka.storage.removal import Reason

STEPS = 120
STEPS_AFTER_RECREATION = 25
TOPIC = "events"
IDEMPOTENT_IDS, TRANSACTIONAL_IDS = (11, 12), (21, 22, 23)
CHECK_INTERVAL_MS = 100
BROKER_EPOCH = 1
TIMESTAMP_SPREAD_MS = 500
FULL_CHECK_SHARE = 0.08
"""The fraction of the operations after which the whole log is read. It is always read after a restart."""


def run_seed(seed: int, disabled_rules: Rules) -> None:
    """Runs one seed. Raises `Violation` if the log differs from its model."""
    walk = Walk("log", seed)
    walk.limits.pop("LAST_CLIENT_EPOCH", None)  # No coordinator limits the epochs here.
    with walk.running():
        search = LogSearch(walk, disabled_rules)
        walk.run(search.operations(), search.check, steps=STEPS)
        search.check_contents()
        if walk.chance(0.5):
            search.recreate_topic()
            walk.run(search.operations(), search.check, steps=STEPS_AFTER_RECREATION)
            search.check_contents()
        search.interrupt_removal()


def _as_cleaned_by_a_leader(batch: ModelBatch) -> bytes:
    """Returns the bytes of a batch. A marker or a batch with a tombstone gets a delete horizon that has passed, or soon will."""
    if batch.marker is None and all(record.value is not None for record in batch.records):
        return batch.data
    header = read_header(batch.data)
    plain = plain_records(batch.data, header)
    return batch_of(list(keyed_records(plain, header)), plain, header, new_horizon_ms=header.base_timestamp)


class LogSearch:
    """A log, its model, and the operations that change both."""

    def __init__(self, walk: Walk, disabled_rules: Rules) -> None:
        self._walk = walk
        self._rng = rng = walk.rng
        self._model = LogModel()
        self._key = PartitionKey(TopicId(b"the-topic-id-16b"), 0)
        self._disk = SimDisk()
        self._log_dirs = rng.choice((["data"], ["data"], ["data", "data-2"]))
        for path in self._log_dirs:
            self._disk.make_dir(path)
            write_meta_properties(
                self._disk, path, MetaProperties(node_id=NodeId(1), directory_id=DirectoryId(random_id(rng)), cluster_id="c")
            )
        self._settings = BrokerSettings(
            disabled_rules=disabled_rules,
            log_cleaner_backoff_ms=CHECK_INTERVAL_MS,
            log_retention_check_interval_ms=CHECK_INTERVAL_MS,
            log_flush_offset_checkpoint_interval_ms=rng.choice((CHECK_INTERVAL_MS, 60_000)),
        )
        self._policies = rng.choice(((("delete",),), (("delete",),), (("compact",),), (("delete",), ("compact",), ("compact", "delete"))))
        self._has_retention = walk.chance(0.4)
        self._expiration_ms = rng.choice((3_000, 86_400_000))
        self._delete_retention_ms = rng.choice((0, CHECK_INTERVAL_MS, 2_000))
        self._config = self._draw_config()
        self._producer_ids = rng.sample((NO_PRODUCER_ID, *IDEMPOTENT_IDS, *TRANSACTIONAL_IDS), rng.randint(2, 5))
        self._key_count = rng.choice((2, 6, 30))
        self._now_ms = 0
        self._leader_epoch = self._coordinator_epoch = self._value_count = 0
        self._persists: deque[Persist] = deque()
        self._kept_end = 0
        """The end of the records that must survive if the current operation is interrupted."""
        self._start()
        self._flush()

    def operations(self) -> dict[Callable[[], None], float]:
        return {
            self._append: 20,
            self._end_transaction: 7,
            self._advance_high_watermark: 7,
            self._pass_time: 6,
            self._complete_fsyncs: 5,
            self._retry: 3,
            self._append_invalid: 2,
            self._roll: 3,
            self._compact: 4,
            self._begin_epoch: 2,
            self._truncate: 3,
            self._truncate_fully: 0.2,
            self._delete_records: 1,
            self._flush: 1,
            self._reconfigure: 1,
            self._move: 1,
            self._shut_down: 1,
            self._kill: 1.5,
            self._kill_mid_step: 1,
            self._lose_power: 1,
        }

    def check(self) -> None:
        self._take_outputs()
        log_checks.check_state(self._log, self._model)
        if self._walk.chance(FULL_CHECK_SHARE):
            self.check_contents()

    def check_contents(self) -> None:
        log_checks.check_contents(self._log, self._model, self._rng, wall_ms=self._wall_ms, delete_retention_ms=self._delete_retention_ms)

    @property
    def _log(self) -> PartitionLog:
        log = self._manager.get(self._key)
        assert log is not None, "the log manager has lost the log"
        return log

    @property
    def _wall_ms(self) -> int:
        return EPOCH_MS + self._now_ms

    # Appends

    def _append(self) -> None:
        """Appends a batch that is valid for its producer."""
        producer_id = self._rng.choice(self._producer_ids)
        producer = self._model.producers.get(producer_id)
        if producer_id == NO_PRODUCER_ID:
            epoch = sequence = -1
        elif producer is None:
            epoch, sequence = 0, self._rng.choice((0, 0, MAX_SEQUENCE - 3))
        elif self._may_continue(producer_id, producer) and (producer.transaction is not None or self._walk.chance(0.9)):
            epoch, sequence = producer.epoch, producer.next_sequence
        elif producer.transaction is None:
            epoch, sequence = producer.epoch + 1, 0
        else:
            return
        self._write(self._data_batch(producer_id, epoch=epoch, sequence=sequence))

    def _may_continue(self, producer_id: int, producer: ModelProducer) -> bool:
        """Returns whether the log must accept the next sequence number: it must know the producer, or has forgotten it completely."""
        return self._model.must_remember(producer_id, producer.proof_offset) or self._log.producers.get(producer_id) is None

    def _end_transaction(self) -> None:
        """Appends a marker, usually for an open transaction. It keeps the producer's epoch, or bumps it as in KIP-890."""
        open_ids = [each for each, producer in self._model.producers.items() if producer.transaction is not None]
        if not open_ids and self._walk.chance(0.7):
            return
        producer_id = self._rng.choice(open_ids if open_ids and self._walk.chance(0.9) else TRANSACTIONAL_IDS)
        producer = self._model.producers.get(producer_id)
        self._coordinator_epoch += self._walk.chance(0.2)
        epoch = 0 if producer is None else producer.epoch + self._walk.chance(0.4)
        self._write(self._marker(producer_id, epoch=epoch, coordinator_epoch=self._coordinator_epoch))

    def _write(self, batch: ModelBatch) -> None:
        """Appends a batch as the leader or as a follower."""
        as_follower = self._walk.chance(0.4)
        role = "follower" if as_follower else "leader"
        kind = batch.marker.name if batch.marker is not None else f"sequence {batch.base_sequence}"
        self._walk.note(
            f"the {role} appends [{batch.base_offset}, {batch.next_offset}) in epoch {batch.leader_epoch}: "
            f"producer {batch.producer_id}, producer epoch {batch.producer_epoch}, {kind}"
        )
        data = bytearray(batch.data)
        if as_follower:
            data = bytearray(_as_cleaned_by_a_leader(batch))
            patch_offset_and_epoch(data, 0, base_offset=batch.base_offset, leader_epoch=batch.leader_epoch)
            result = self._log.append_as_follower(data)
        else:
            origin = AppendOrigin.CLIENT if batch.marker is None else AppendOrigin.COORDINATOR
            result = self._log.append_as_leader(data, leader_epoch=batch.leader_epoch, wall_ms=self._wall_ms, origin=origin)
        expected = (batch.base_offset, batch.next_offset - 1, False)
        require_equal((result.base_offset, result.last_offset, result.duplicate), expected, "append", "(first, last, is duplicate)")
        self._model.append(batch)

    def _retry(self) -> None:
        """Sends one of a producer's recent batches again, which must be recognized as a duplicate."""
        model = self._model
        recent = [
            batch
            for producer_id, producer in model.producers.items()
            for batch in producer.recent
            if model.must_remember(producer_id, batch.base_offset)
            and (batch is producer.recent[-1] or batch.base_offset >= model.cleanable_end)
        ]
        if recent:
            batch = self._rng.choice(recent)
            self._walk.note(f"producer {batch.producer_id} retries the batch at {batch.base_offset}")
            result = self._log.append_as_leader(bytearray(batch.data), leader_epoch=self._leader_epoch, wall_ms=self._wall_ms)
            require_equal((result.base_offset, result.duplicate), (batch.base_offset, True), "duplicates", "(offset, is duplicate)")

    def _append_invalid(self) -> None:
        """Sends a batch or a marker that the log must reject."""
        model = self._model
        known = [(each, producer) for each, producer in model.producers.items() if model.must_remember(each, producer.proof_offset)]
        if not known:
            return
        producer_id, producer = self._rng.choice(known)
        epoch, sequence = producer.epoch, producer.next_sequence
        cases = [("a gap in its sequence", ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, epoch, (sequence + 1) & MAX_SEQUENCE, None)] * 2
        cases.append(("a new epoch that does not start at 0", ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, epoch + 1, 1, None))
        markers = []
        if epoch > 0:
            cases.append(("an old epoch", ErrorCode.INVALID_PRODUCER_EPOCH, epoch - 1, sequence, None))
            markers.append(("a marker of an old epoch", ErrorCode.INVALID_PRODUCER_EPOCH, epoch - 1, 0, self._coordinator_epoch))
        if producer.coordinator_epoch > 0 and model.must_remember(producer_id, producer.marker_offset) and not model.cleanable_end:
            markers.append(
                ("a marker of an old coordinator", ErrorCode.TRANSACTION_COORDINATOR_FENCED, epoch, 0, producer.coordinator_epoch - 1)
            )
        text, expected, epoch, sequence, coordinator_epoch = self._rng.choice([*cases, *markers])
        self._walk.note(f"producer {producer_id} sends {text}")
        if coordinator_epoch is None:
            batch, origin = self._data_batch(producer_id, epoch=epoch, sequence=sequence), AppendOrigin.CLIENT
        else:
            batch = self._marker(producer_id, epoch=epoch, coordinator_epoch=coordinator_epoch)
            origin = AppendOrigin.COORDINATOR
        code = ErrorCode.NONE
        try:
            self._log.append_as_leader(bytearray(batch.data), leader_epoch=self._leader_epoch, wall_ms=self._wall_ms, origin=origin)
        except ApiError as error:
            code = error.code
        require_equal(code.name, expected.name, "rejections", f"the error for {text} of producer {producer_id}")

    def _data_batch(self, producer_id: int, *, epoch: int, sequence: int) -> ModelBatch:
        rng, base_offset = self._rng, self._model.end_offset
        records = []
        for offset in range(base_offset, base_offset + rng.choice((1, 1, 2, 4))):
            self._value_count += 1
            value = None if self._walk.chance(0.15) else b"%d" % self._value_count + bytes(rng.choice((0, 0, 60)))
            timestamp = self._wall_ms + rng.choice((0, 0, rng.randint(-TIMESTAMP_SPREAD_MS, TIMESTAMP_SPREAD_MS)))
            records.append(ModelRecord(offset, timestamp, b"k%d" % rng.randrange(self._key_count), value))
        is_transactional = producer_id in TRANSACTIONAL_IDS
        data = build_batch(
            [Record(0, record.timestamp, record.key, record.value) for record in records],
            compression=rng.choice((Compression.NONE,) * 5 + (Compression.GZIP,)),
            producer_id=producer_id,
            producer_epoch=epoch,
            base_sequence=sequence,
            is_transactional=is_transactional,
        )
        return attrs.evolve(
            self._next_batch(bytes(data), producer_id, epoch),
            next_offset=base_offset + len(records),
            max_timestamp=max(record.timestamp for record in records),
            records=tuple(records),
            base_sequence=sequence,
            is_transactional=is_transactional,
        )

    def _marker(self, producer_id: int, *, epoch: int, coordinator_epoch: int) -> ModelBatch:
        marker = self._rng.choice((ControlType.COMMIT, ControlType.ABORT))
        data = build_end_transaction_marker(
            producer_id=producer_id, producer_epoch=epoch, control_type=marker, coordinator_epoch=coordinator_epoch, timestamp=self._wall_ms
        )
        return attrs.evolve(self._next_batch(bytes(data), producer_id, epoch), marker=marker, coordinator_epoch=coordinator_epoch)

    def _next_batch(self, data: bytes, producer_id: int, producer_epoch: int) -> ModelBatch:
        return ModelBatch(
            base_offset=self._model.end_offset,
            next_offset=self._model.end_offset + 1,
            leader_epoch=self._leader_epoch,
            max_timestamp=self._wall_ms,
            appended_ms=self._wall_ms,
            producer_id=producer_id,
            producer_epoch=producer_epoch,
            data=data,
            previous=self._model.last_batch,
        )

    # Replication

    def _advance_high_watermark(self) -> None:
        model = self._model
        ends = [batch.next_offset for batch in model.batches if batch.next_offset > model.high_watermark]
        if ends:
            model.high_watermark = self._rng.choice((ends[-1], self._rng.choice(ends)))
            model.replicated_end = max(model.replicated_end, model.high_watermark)
            self._walk.note(f"the high watermark advances to {model.high_watermark}")

    def _begin_epoch(self) -> None:
        self._leader_epoch += self._rng.randint(1, 2)

    def _truncate(self) -> None:
        """Truncates above the high watermark, or sometimes below it as after an unclean election."""
        model = self._model
        lowest = max(model.deleted_end, model.start_offset, model.cleanable_end, model.trusted_end - 1) + 1
        if self._walk.chance(0.7):
            lowest = max(lowest, model.high_watermark)
        ends = [batch for batch in model.batches if batch.next_offset >= lowest]
        if not ends:
            return
        last = self._rng.choice(ends[-self._rng.choice((2, 4, len(ends))) :])
        removed = next((batch for batch in model.batches if batch.base_offset >= last.next_offset), None)
        offset = last.next_offset if removed is None else self._rng.randrange(removed.base_offset, removed.next_offset)
        self._walk.note(f"the log is truncated to {offset}")
        self._kept_end = last.next_offset
        self._begin_epoch()
        self._log.truncate_to(offset, Reason.DIVERGENCE)
        model.return_to(last, end_offset=last.next_offset)

    def _truncate_fully(self) -> None:
        offset = self._model.end_offset + self._rng.randint(0, 3)
        self._walk.note(f"the log restarts at {offset}")
        self._log.truncate_fully_and_start_at(offset, Reason.DIVERGENCE)
        self._model.restart_at(offset)
        self._begin_epoch()
        self._flush()

    def interrupt_removal(self) -> None:
        """Crashes while the whole log is removed. Its first part must not remain alone, because compaction may have relied on the rest."""
        self._flush()
        log = self._log
        end_offset = log.log_end_offset
        self._disk.changes_before_kill = self._rng.randrange(4 * len(log.segments) + 4)
        try:
            log.truncate_fully_and_start_at(log.log_start_offset, Reason.DAMAGE)
        except KilledMidStep as interrupted:
            self._walk.note(f"the broker removes the whole log, and is killed before it changes {interrupted}")
        self._disk.changes_before_kill = None
        if self._walk.chance(0.5):
            self._walk.note("the power fails")
            self._disk.crash(self._rng)
        self._start()
        log = self._log
        require(log.offline_reason is None, "log-online", f"the log is offline: {log.offline_reason}")
        is_whole = log.log_end_offset == end_offset and not log.damage.holes
        require(is_whole or not log.size_bytes, "recovery", f"the log has kept the offsets below {log.log_end_offset} of {end_offset}")

    def _delete_records(self) -> None:
        model = self._model
        offset = self._rng.randint(model.start_offset, model.high_watermark)
        self._walk.note(f"the records below {offset} are deleted")
        self._log.advance_log_start(offset)
        model.advance_start(offset)

    def recreate_topic(self) -> None:
        """Deletes the topic and creates one with the same name, whose log must inherit nothing. Earlier fsyncs may still be pending."""
        self._walk.note("the topic is deleted and created again")
        self._manager.delete(self._key, self._now_ms, Reason.TOPIC_DELETION)
        if self._walk.chance(0.7):
            self._manager.checkpoint({})
        if self._walk.chance(0.3):
            self._complete_fsyncs()
        self._model = LogModel()
        self._key = PartitionKey(TopicId(random_id(self._rng)), 0)
        self._manager.create(self._key, TOPIC, self._config, self._now_ms)

    # Background work

    def _roll(self) -> None:
        self._walk.note(f"a segment starts at {self._model.end_offset}")
        self._log.roll()

    def _compact(self) -> None:
        """Does all that a round of the cleaner needs. Independent operations would rarely cause the two rounds that remove a marker."""
        if self._config.compact:
            self._advance_high_watermark()
            self._roll()
            self._flush()
            for _ in range(3):
                self._pass_time()

    def _reconfigure(self) -> None:
        self._config = self._draw_config()
        self._log.configure(self._config)

    def _draw_config(self) -> LogConfig:
        rng = self._rng
        config = LogConfig(
            cleanup_policy=rng.choice(self._policies),
            segment_bytes=rng.choice((400, 600, 1_500, 1 << 20)),
            index_interval_bytes=rng.choice((1, 150, 4_096)),
            retention_ms=rng.choice((-1, 2_000, 10_000)) if self._has_retention else -1,
            retention_bytes=rng.choice((-1, 1_500)) if self._has_retention else -1,
            min_cleanable_dirty_ratio=0.01,
            delete_retention_ms=self._delete_retention_ms,
            producer_id_expiration_ms=self._expiration_ms,
        )
        self._walk.note(
            f"cleanup.policy={','.join(config.cleanup_policy)}, segment.bytes={config.segment_bytes}, retention.ms={config.retention_ms}, "
            f"retention.bytes={config.retention_bytes}, producer.id.expiration.ms={config.producer_id_expiration_ms}"
        )
        return config

    def _move(self) -> None:
        if len(self._log_dirs) > 1:
            path = self._rng.choice(self._log_dirs)
            self._walk.note(f"the log starts to move to {path}")
            self._manager.move(TopicPartition(TOPIC, self._key.partition), path)

    def _pass_time(self) -> None:
        """Advances the clock, and runs some steps of the work that is due. The rest continues between later operations."""
        duration_ms = self._rng.choice((2, CHECK_INTERVAL_MS, CHECK_INTERVAL_MS, 1_000, 2_500))
        self._walk.note(f"{duration_ms} ms pass")
        self._now_ms += duration_ms
        completes_fsyncs = self._walk.chance(0.7)
        self._manager.checkpoint({self._key: self._model.high_watermark})
        for _ in range(self._rng.choice((1, 3, 30))):
            self._tick()
            if completes_fsyncs:
                self._complete_all_fsyncs()
            if self._manager.next_deadline_ms() > self._now_ms + 2:
                break
            self._now_ms += 2

    def _tick(self) -> None:
        model, log = self._model, self._log
        if self._config.compact:
            stable = model.highest_stable_offset(log.producers.snapshot_end_offset)
            model.cleanable_end = max(model.cleanable_end, min(stable, log.segments.active.base_offset))
            model.trusted_end = max(model.trusted_end, model.high_watermark if model.cleanable_end else 0)
        idle_ms = {each: self._wall_ms - known.last_timestamp for each, known in model.producers.items() if known.transaction is None}
        expired = [each for each in idle_ms if idle_ms[each] >= self._expiration_ms]
        early_ms = 2 * TIMESTAMP_SPREAD_MS if model.cleanable_end else 0  # Compaction may remove the latest record of a batch.
        model.expired_ends.update({each: model.end_offset for each in idle_ms if idle_ms[each] + early_ms >= self._expiration_ms})
        is_checking = self._manager.retention.next_deadline_ms() <= self._now_ms
        self._manager.tick(self._now_ms, self._wall_ms)
        for producer_id in expired if is_checking else ():
            entry = self._log.producers.get(producer_id)
            is_kept = entry is not None and entry.last_timestamp == model.producers[producer_id].last_timestamp
            require(not is_kept, "producer-expiry", f"producer {producer_id} has expired, but the log keeps its state")
        self._accept_retention()

    def _accept_retention(self) -> None:
        """Checks that retention was allowed to delete the records below a new log start offset."""
        model, log, config = self._model, self._log, self._config
        start_offset = log.log_start_offset
        if start_offset <= model.start_offset:
            return
        self._walk.note(f"retention deletes the records below {start_offset}")
        require(config.delete, "retention", f"records were deleted with cleanup.policy={config.cleanup_policy}")
        require(start_offset <= model.high_watermark, "retention", f"records above the high watermark {model.high_watermark} were deleted")
        deleted = [
            batch
            for batch in model.batches
            if model.cleanable_end <= batch.base_offset and model.start_offset < batch.next_offset <= start_offset
        ]
        is_old = config.retention_ms >= 0 and all(self._wall_ms - batch.max_timestamp > config.retention_ms for batch in deleted)
        is_large = 0 <= config.retention_bytes <= log.size_bytes
        may_be_both = config.retention_ms >= 0 and config.retention_bytes >= 0
        require(is_old or is_large or may_be_both or not deleted, "retention", f"the records below {start_offset} have not expired")
        model.advance_start(start_offset)

    def _take_outputs(self) -> None:
        for output in self._manager.drain():
            if isinstance(output, Persist):
                self._persists.append(output)
            else:
                require(output.kind not in (UNEXPECTED_FAILURE, "log-offline"), "log-online", str(output))
                require(output.kind != "log-cleaned" or self._config.compact, "compaction", "the cleanup.policy of the log lacks compact")
                if output.kind in ("log-cleaned", "log-moved"):
                    self._walk.note(str(output))

    def _complete_fsyncs(self) -> None:
        self._take_outputs()
        for _ in range(self._rng.randint(0, len(self._persists))):
            self._complete_fsync()

    def _complete_all_fsyncs(self) -> None:
        self._take_outputs()
        while self._persists:
            self._complete_fsync()

    def _complete_fsync(self) -> None:
        persist = self._persists.popleft()
        self._disk.persist(persist)
        self._manager.persisted(persist.token)
        self._take_outputs()

    def _flush(self) -> None:
        """Makes the whole log and the checkpoints durable."""
        self._walk.note("the log is flushed")
        self._complete_all_fsyncs()
        log = self._log
        plan = log.plan_flush(log.log_end_offset)
        self._disk.persist(Persist(0, writes=log.take_writes(), syncs=plan.syncs))
        log.flushed(plan.end_offset)
        self._manager.checkpoint({self._key: self._model.high_watermark})
        self._complete_all_fsyncs()

    # Restarts

    def _start(self) -> None:
        self._disk.kill()
        self._persists.clear()
        self._model.rebuilds_producers()
        self._manager = manager = LogManager(
            disk=self._disk, log_dirs=self._log_dirs, settings=self._settings, rng=random.Random(self._rng.getrandbits(32))
        )
        manager.load(self._wall_ms)
        self._complete_all_fsyncs()
        manager.registered(BROKER_EPOCH)
        manager.create(self._key, TOPIC, self._config, self._now_ms)
        manager.high_watermark_of = lambda key: self._model.high_watermark

    def _shut_down(self) -> None:
        self._walk.note("the broker shuts down gracefully")
        self._take_outputs()
        run_to_completion(self._manager.closing())
        self._complete_all_fsyncs()
        if self._walk.chance(0.3):
            self._disk.crash(self._rng)
        self._start()
        log_checks.check_state(self._log, self._model)
        self.check_contents()

    def _kill(self) -> None:
        self._walk.note("the broker is killed")
        known = self._last_deleted_batches()
        self._recover(kept_end=self._model.end_offset)
        forgotten = known - self._last_deleted_batches()
        require(not forgotten, "duplicates", f"the log has forgotten the deleted batches with these (producer id, offset): {forgotten}")

    def _last_deleted_batches(self) -> set[tuple[int, int]]:
        """Returns the (producer id, last offset) of each producer's last batch, if it is deleted and the producer may still retry it."""
        model = self._model
        last_batches = {(entry.producer_id, entry.batches[-1].last_offset) for entry in self._log.producers.entries if entry.batches}
        last_batches -= {(batch.producer_id, batch.next_offset - 1) for batch in model.superseded}
        return {(each, offset) for each, offset in last_batches if model.expired_ends.get(each, 0) <= offset < model.start_offset}

    def _kill_mid_step(self) -> None:
        """Kills the process between two file changes of a truncation or of the background work."""
        self._disk.changes_before_kill = self._rng.randrange(6)
        self._kept_end = self._model.end_offset
        try:
            self._rng.choice((self._truncate, self._pass_time, self._pass_time))()
        except KilledMidStep as interrupted:
            self._walk.note(f"the broker is killed before it changes {interrupted}")
            self._accept_retention()
            self._recover(kept_end=self._kept_end)
        self._disk.changes_before_kill = None

    def _lose_power(self) -> None:
        durable_end = self._log.recovery_point
        self._walk.note(f"the power fails; the recovery point is {durable_end}")
        self._disk.crash(self._rng)
        self._recover(kept_end=durable_end, after_power_failure=True)

    def _recover(self, *, kept_end: int, after_power_failure: bool = False) -> None:
        """Restarts after a crash. The log must be an earlier state of itself, which has all batches below `kept_end`."""
        model = self._model
        kept = [batch for batch in model.batches if model.start_offset < batch.next_offset <= kept_end]
        self._start()
        log = self._log
        self._walk.note(f"the log has recovered [{log.log_start_offset}, {log.log_end_offset})")
        require(log.offline_reason is None, "log-online", f"the log is offline: {log.offline_reason}")
        require(log.log_start_offset <= model.start_offset, "recovery", f"the log started at {model.start_offset} before the crash")
        headers = [header for header, _ in log_checks.read_batches(log, 1 << 20)]
        last = model.last_batch
        if headers:
            last = model.written.get((headers[-1].base_offset, headers[-1].partition_leader_epoch))
            require(last is not None, "recovery", f"the last batch, at {headers[-1].base_offset}, was never appended")
        is_complete = last is model.last_batch and log.log_end_offset == model.end_offset
        if not is_complete:
            self._begin_epoch()
            model.return_to(last, end_offset=log.log_end_offset)
        model.start_offset = log.log_start_offset
        if kept:
            require(headers and kept[-1] in model.batches, "recovery", f"the batch at {kept[-1].base_offset} is lost")
        if not is_complete and (not headers or log.log_end_offset < max(model.deleted_end, model.trusted_end)):
            # Deletion or compaction has relied on lost batches. A replica would fetch the same ones again, but this search appends others.
            self._truncate_fully()
        elif after_power_failure and self._joins_two_histories(headers, durable_end=kept_end):
            self._truncate_fully()
        log_checks.check_state(self._log, model)
        self.check_contents()

    def _joins_two_histories(self, headers: Sequence[BatchHeader], *, durable_end: int) -> bool:
        """Returns whether a power failure has undone a truncation, and a newer segment starts exactly where the restored batches end.

        Nothing in the files tells this log from an intact one (`search/exclusions.py`).
        """
        base_offsets = {segment.base_offset for segment in self._log.segments}
        batches = [self._model.written.get((header.base_offset, header.partition_leader_epoch)) for header in headers]
        for before, batch in pairwise(batches):
            if before is None or batch is None or batch.base_offset not in base_offsets or batch.base_offset <= durable_end:
                continue
            is_seamless = before.next_offset == batch.base_offset and before.leader_epoch < batch.leader_epoch
            if is_seamless and batch.previous is not before:
                return True
        return False
