"""The log manager: loads and recovers all logs of a node, creates and deletes them, and runs checkpoints, retention, flushes and shutdown.

Invariants
- Each partition has one directory. A log is identified by topic id, so a recreated topic never sees the records of its predecessor.
- The clean shutdown marker is durably removed before `ready`. Once a node serves, any exit other than a clean shutdown is unclean (D9).
- The clean shutdown marker is written only after all logs are durable. Nothing is appended once the shutdown has closed a log.
- A log with corrupt or missing batches stays online (`damage/`). A failed disk operation takes the log directory offline with all its logs.
  If no other directory is left, the process must exit (`failure`).
- A log that may be in a failed directory is not recreated in another directory.
- A partition directory without a readable topic id is opened only if this broker is known to have had a log of that topic.
- The runtime must execute the effects in the order given.

Sources: Apache Kafka's file formats; KIP-112, KIP-858 (failed directories), KIP-966 (the broker epoch in the marker);
docs/internals/invariants.md D9.
"""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from functools import partial

from raftkafka.base.disk import Disk, FileWrite, Persist, write_new_file
from raftkafka.base.errors import ApiError, CorruptRecord, DiskError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.ids import LOST_DIRECTORY_ID, NO_DIRECTORY_ID, DirectoryId, PartitionKey, TopicPartition
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.base.rules import Rule
from raftkafka.base.scheduler import run_to_completion
from raftkafka.base.texts import phrase
from raftkafka.config.broker import BrokerSettings
from raftkafka.config.topic import LogConfig
from raftkafka.storage.checkpoints import (
    CLEAN_SHUTDOWN_FILE,
    PARTITION_METADATA_FILE,
    encode_clean_shutdown,
    encode_partition_metadata,
)
from raftkafka.storage.cleaner.log_cleaner import LogCleaner
from raftkafka.storage.damage.examination import examining
from raftkafka.storage.directories.log_directory import LogDirectory
from raftkafka.storage.directories.moves import LogMoves
from raftkafka.storage.directories.names import existing_names, free_name
from raftkafka.storage.directories.placement import LogPlacement
from raftkafka.storage.directories.relocation import LogRelocation
from raftkafka.storage.lifecycle.checkpointing import LogCheckpoints
from raftkafka.storage.lifecycle.closing import STOPPING as STOPPING
from raftkafka.storage.lifecycle.closing import DirectoryShutdown
from raftkafka.storage.lifecycle.flushes import Flush, LogFlushes
from raftkafka.storage.lifecycle.loading import (
    CHECK_US,
    LOGS_PER_STEP,
    MOVES_PER_FAILURE,
    Found,
    FoundLog,
    Generation,
    LoadingProgress,
    finding_logs,
    finding_replaced,
    write_generation,
)
from raftkafka.storage.lifecycle.removal import LogRemoval
from raftkafka.storage.lifecycle.retention import LogRetention
from raftkafka.storage.lifecycle.verification import LogVerification
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.recovery.consistency import Expectation
from raftkafka.storage.recovery.incarnations import Incarnations
from raftkafka.storage.recovery.log_recovery import opening_log
from raftkafka.storage.recovery.running_marker import RunningMarker
from raftkafka.storage.removal import Reason

CLEAN_EPOCH_UNKNOWN = -1


class LogManager:
    """Manages the logs of one node. `drain` returns events and `Persist` effects. Report each completed `Persist` with `persisted`."""

    def __init__(
        self,
        *,
        disk: Disk,
        log_dirs: Sequence[str],
        settings: BrokerSettings | None = None,
        default_config: LogConfig | None = None,
        rng: random.Random | None = None,
        failures: Failures | None = None,
    ) -> None:
        self.previous_broker_epoch = CLEAN_EPOCH_UNKNOWN
        """The broker epoch of the previous process, if it lost no data: it shut down cleanly, or was killed without a reboot of the host.

        Otherwise -1. It also becomes -1 if loading sets `lost`.
        """
        self.is_copy = False
        """Whether the files are a copy, such as a restored backup (`recovery/running_marker.py`). `identify` sets it."""
        self.lost = False
        """Whether any log may have lost written data unnoticed. `verification.incomplete` lists the logs whose loss is known."""
        self.failure: str | None = None
        """The reason why the process must exit, such as the failure of the last log directory.

        A running broker would keep the leadership of logs that it can neither read nor write, and no other replica would take over.
        """
        self.broker_epoch = CLEAN_EPOCH_UNKNOWN
        """The broker epoch of this process, set by `registered`. No log is created before that."""
        self.on_replaced: Callable[[PartitionLog], None] | None = None
        """Called with the new log object when a move to another directory completes."""
        self.failures = failures if failures is not None else Failures()
        """Contains unexpected exceptions, so that each affects only one log."""
        self._disk = disk
        self._settings = settings = settings or BrokerSettings()
        self._default_config = default_config or LogConfig()
        """A log uses this config, and deletes nothing, until `configure` gives it its topic's config."""
        self._rng = rng or random.Random(0)
        self.placement = LogPlacement(log_dirs)
        self._logs: dict[PartitionKey, PartitionLog] = {}
        self._outputs: list[Persist | ObservedEvent] = []
        self._flushes = LogFlushes(self._emit)
        self._removal = LogRemoval(disk, self._rng, self._emit)
        self._running = RunningMarker(disk, self.placement.online, self._settings.disabled_rules)
        self.incarnations = Incarnations(disk, self.placement.online)
        # The verification would find the records that a clean shutdown without an fsync has lost, and so hide that rule's hazard.
        unsafe_trust_logs = not settings.disabled_rules.isdisjoint((Rule.VERIFY_LOGS, Rule.SYNC_BEFORE_MARKER))
        self.verification = LogVerification(
            logs=self._logs, disk=disk, placement=self.placement, observe=self._emit, is_enabled=not unsafe_trust_logs
        )
        self.damaged: dict[PartitionKey, PartitionLog] = {}
        """The logs that have a hole whose loss no operator has accepted."""
        self.damage_changes: dict[PartitionKey, None] = {}
        """The logs that need an examination, or whose holes have changed. The component that acts on that clears it."""
        self._without_topic_id: dict[TopicPartition, tuple[LogDirectory, str]] = {}
        """The directories that have records but no readable topic id. The metadata may show to which topic they belong."""
        self._unchecked: dict[PartitionKey, None] = {}
        """The logs that were found at startup, until `check_assignment` has compared them with the metadata."""
        self._withdrawing: dict[LogDirectory, None] = {}
        self._unsafe_hide_offline_logs = Rule.REPORT_OFFLINE_REPLICAS in settings.disabled_rules
        self._is_identified = False
        self._loading = False
        self._loaded = False
        self._stopping = False
        self._closed = False
        self.retention = LogRetention(
            logs=self._logs,
            removal=self._removal,
            interval_ms=settings.log_retention_check_interval_ms,
            producer_interval_ms=settings.producer_id_expiration_check_interval_ms,
            high_watermark=lambda key: self.high_watermark_of(key),  # noqa: PLW0108 (its owner sets another later)
            observe=self._emit,
            report_offline=self._report_offline,
        )
        """Deletes the segments that exceed the retention time or size."""
        self._checkpoints = LogCheckpoints(
            logs=self._logs,
            disk=disk,
            placement=self.placement,
            flushes=self._flushes,
            retention=self.retention,
            interval_ms=min(settings.log_flush_offset_checkpoint_interval_ms, settings.log_flush_start_offset_checkpoint_interval_ms),
            failed=self._checkpoints_failed,
        )
        self.high_watermark_of: Callable[[PartitionKey], int] = self._checkpoints.high_watermark
        """Returns a log's current high watermark. It defaults to the checkpointed value, and the node replaces it with the live one."""
        self.moves = LogRelocation(
            disk=disk,
            moves=LogMoves(disk, self._rng, self._emit),
            placement=self.placement,
            flushes=self._flushes,
            removal=self._removal,
            disabled_rules=self._settings.disabled_rules,
            log_of=self.get,
            has_log_at=lambda path: any(log.directory == path for log in self),
            high_watermark=lambda log: self.checkpointed_high_watermark(log.key),
            replace_checkpoints=self._checkpoints.replace_now,
            log_replaced=self._log_replaced,
            directory_failed=self._directory_failed,
            observe=self._emit,
        )
        self.cleaner = LogCleaner(
            disk=disk,
            settings=settings,
            disabled_rules=self._settings.disabled_rules,
            limit=self._cleanable_end,
            is_paused=self._is_cleaning_paused,
            hosts=lambda log: self._logs.get(log.key) is log,
            persist=lambda paths: self._flushes.begin(Flush(), syncs=paths),
            observe=self._emit,
        )

    @property
    def ready(self) -> bool:
        """Whether it is safe to serve: the logs are loaded and the previous clean shutdown markers are durably removed."""
        return self._loaded and not self._withdrawing

    @property
    def shut_down(self) -> bool:
        """Whether the clean shutdown is complete: all logs and the markers are durable."""
        return self._closed and not self._flushes.in_flight

    def load(self, wall_ms: int) -> None:
        """Opens all logs synchronously, for callers that have nothing else to do. Serve only when `ready`."""
        del wall_ms
        self.identify()
        run_to_completion(self.loading())

    def identify(self) -> None:
        """Reads the directory ids and how the previous process exited. The broker needs these to register before its logs are open."""
        self._loading = True
        self._running.load()
        self._in_each(lambda directory: directory.load_identity(self._disk))
        if self.placement.online_ids():
            self._in_each(_require_identity)
        self._running.identify()
        self.incarnations.load()
        self.is_copy = self.verification.is_copy = self._running.is_copy
        self.verification.is_live_copy = self._running.is_copy_of_running_node
        self.verification.was_killed = self._running.is_from_this_boot()
        self.verification.expects_files = self._running.has_written_bounds()
        epochs = list(dict.fromkeys(directory.clean_broker_epoch for directory in self.placement.directories))
        if len(epochs) == 1 and epochs[0] is not None and not self._running.is_copy_of_running_node:
            self.previous_broker_epoch = epochs[0]
        elif not self._settings.like_kafka:  # In Apache Kafka, even a kill without a reboot is an unclean shutdown.
            self.previous_broker_epoch = self._running.killed_epoch()
        self._is_identified = True
        if self.lost:
            self._note_data_loss()

    def loading(self) -> Generator[int, None, None]:
        """Opens all logs in steps, and recovers those that need it. Ends early if the node is shutting down."""
        progress = LoadingProgress(self._emit)
        found = {directory.path: Found() for directory in self.placement.directories}
        for directory in list(self.placement.online()):
            with self._using(directory):
                yield from directory.loading_checkpoints(self._disk, self._emit)
                self.verification.read(directory)
                yield from finding_logs(self._disk, directory, found[directory.path], self._emit, with_generations=self.placement.several)
        replaced = yield from finding_replaced([log for each in found.values() for log in each.logs], self.verification.recorded_end)
        replaced_paths = {log.path for log in replaced}
        for directory in list(self.placement.online()):
            logs = [log for log in found[directory.path].logs if log.path not in replaced_paths]
            progress.log_count += len(logs)
            with self._using(directory):
                yield from self._correcting_start_offsets(directory, logs)
                yield from self._open_logs(directory, logs, progress)
        if self._stopping:
            return
        self.moves.remove_superseded(replaced)
        self._in_each(lambda directory: self._note_without_topic_id(directory, found[directory.path].without_topic_id))
        for directory in list(self.placement.online()):
            with self._using(directory):
                yield from self.moves.restarting_moves(found[directory.path].copies)
        self.verification.find_missing()
        if any(log.offline_reason is not None for log in self._logs.values()):
            self._note_data_loss()
        elif self.verification.incomplete:  # A kill before `renew` would make the files a copy, whose recorded ends do not count.
            self._running.withdraw(has_recovered=False)
        self.verification.begin_recording()
        self._running.renew(self.previous_broker_epoch)
        self._loading = False
        self._loaded = True
        progress.ended()
        unsafe_keep_markers = Rule.CLEAR_SHUTDOWN_MARKER in self._settings.disabled_rules
        if not unsafe_keep_markers:
            self._withdraw_markers()
        self.retention.begin()
        self._checkpoints.due_by(0)

    def treat_as_copy(self) -> None:
        """Records that the controller has found the files outdated. The next process learns that from `log-bounds` or the marker."""
        self.verification.treat_as_copy()
        if self._loading:
            self._running.mark_copy()

    def registered(self, broker_epoch: int) -> None:
        """Records the broker epoch of this process, and writes the running marker."""
        if self._stopping:  # The shutdown may have passed on the previous epoch already.
            return
        self.broker_epoch = broker_epoch
        self._running.write(broker_epoch)
        self.incarnations.registered()

    def get(self, key: PartitionKey) -> PartitionLog | None:
        """Returns the log of a partition, or None."""
        return self._logs.get(key)

    def __iter__(self) -> Iterator[PartitionLog]:
        return iter(self._logs.values())

    def __len__(self) -> int:
        return len(self._logs)

    def create(
        self,
        key: PartitionKey,
        topic: str,
        config: LogConfig,
        now_ms: int,
        *,
        directory_id: DirectoryId = NO_DIRECTORY_ID,
        is_new: bool = True,
        is_added: bool = False,
    ) -> PartitionLog:
        """Returns the log of a partition, and creates an empty one if there is none. A same-named log with another topic id is set aside.

        `directory_id` is the directory that the metadata assigns. Raises KAFKA_STORAGE_ERROR if the replica is not new and its log may be
        in a failed directory, or if the shutdown has begun. `is_added` means that a reassignment adds the replica.
        """
        log = self._logs.get(key)
        if log is not None:
            log.configure(config)
            return log
        if self._stopping:  # The clean shutdown marker would vouch for a log that the shutdown neither closes nor flushes.
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, STOPPING)
        if not is_new and self.verification.may_have_had(key, directory_id):
            self.verification.mark_incomplete(key, topic, reason="the log is missing, and starts empty")
        try:
            return self._create_anywhere(key, topic, config, now_ms, directory_id=directory_id, is_new=is_new, is_added=is_added)
        except (ApiError, DiskError):
            self.placement.lost(key)
            raise

    def _create_anywhere(
        self, key: PartitionKey, topic: str, config: LogConfig, now_ms: int, *, directory_id: DirectoryId, is_new: bool, is_added: bool
    ) -> PartitionLog:
        place = TopicPartition(topic, key.partition)
        former_bounds = self.verification.bounds_of_missing(key, place)  # The creation makes the directory forget its checkpoints.
        while True:
            directory = self.placement.choose(place, directory_id, is_new=is_new)
            is_displaced = directory_id not in (NO_DIRECTORY_ID, directory.directory_id)
            try:
                log = self._create_in(directory, key, topic, config, now_ms, may_have_older_log=is_displaced or is_added)
            except DiskError as error:
                if not self.placement.several:
                    raise
                self._directory_failed(self.placement.named_by(error) or directory, str(error))
                continue
            if not is_new:
                log.damage.expect_end(former_bounds)
            self._add(directory, log)
            if is_displaced:
                self.placement.mark_reassigned(key)
            if not is_new:
                self.placement.mark_recreated(key)
            return log

    def check_assignment(self, key: PartitionKey, assigned: DirectoryId) -> None:
        """Distrusts a log that was found at startup, if the metadata assigns it to a directory that is not online.

        That directory may have a newer log. If it may return, the replica is offline until then. Only the first call has an effect.
        """
        if key not in self._unchecked:
            return
        del self._unchecked[key]
        log = self._logs[key]
        if log.offline_reason is not None or assigned in (NO_DIRECTORY_ID, LOST_DIRECTORY_ID, *self.placement.online_ids()):
            return
        if self.placement.offline_count() == 0:
            self.verification.mark_incomplete(key, log.topic, reason="the partition was assigned to a log directory that is gone")
        else:
            log.offline_reason = "the partition is assigned to a log directory that has failed, so this log may be outdated"
            self._emit(_offline_event(log, log.offline_reason))
            self.placement.lost(key)

    def adopting(self, key: PartitionKey, topic: str) -> Generator[int, None, None]:
        """Opens the directory of a replica that is not new, if that directory has lost its topic id. It takes several steps."""
        place = TopicPartition(topic, key.partition)
        directory, name = self._without_topic_id.pop(place, (None, ""))
        if directory is None or directory.offline_reason is not None or not self.verification.has_had(key):
            return
        expected = self.verification.expectation(directory, key, place)
        if expected is None or (expected.may_be_torn and not expected.bounds.end_offset):
            return  # A power failure may have brought back the directory of an earlier topic with this name.
        found = FoundLog(directory=directory, name=name, place=place, topic_id=key.topic_id)
        self.verification.correct_checkpoints(directory, key, place)
        try:
            self._disk.replace_file(f"{found.path}/{PARTITION_METADATA_FILE}", encode_partition_metadata(key.topic_id))
            yield from self._open_logs(directory, [found], LoadingProgress(self._emit))
        except DiskError as error:
            self._emit(observed("log-ignored", directory=found.path, reason=str(error)))

    def examining(self, log: PartitionLog) -> Generator[int, None, None]:
        """Examines a log in steps (`damage/examination.py`)."""
        return examining(self._disk, log)

    def delete(self, key: PartitionKey, now_ms: int, reason: Reason) -> None:
        """Takes a log out of service immediately, and deletes its files after `file.delete.delay.ms`. They stay if the disk fails."""
        found = self._take_out(key)
        if found is not None:
            log, directory = found
            due_ms = now_ms + log.config.file_delete_delay_ms
            if self._removal.schedule(directory, log.directory, f"{log.topic}-{log.partition}", reason, due_ms=due_ms):
                self._checkpoints.due_by(now_ms)  # A new topic with the same name must not find these offsets.
            self.verification.forget(directory, log)

    def mark_missing(self, key: PartitionKey) -> None:
        """Records that the log which was opened for a partition is not its own. Call it before `set_aside`."""
        self.verification.incomplete[key] = None

    def set_aside(self, key: PartitionKey, now_ms: int, *, why: str) -> None:
        """Takes a stray log out of service. Its files are kept under another name, because no deletion was requested."""
        found = self._take_out(key)
        if found is not None:
            log, directory = found
            if self._removal.try_set_aside(directory, log.directory.rpartition("/")[2], f"{log.topic}-{log.partition}", why=why):
                self._checkpoints.due_by(now_ms)
            self.verification.forget(directory, log)

    def _take_out(self, key: PartitionKey) -> tuple[PartitionLog, LogDirectory] | None:
        if self._stopping:  # The final `log-bounds` may already list the log, so the next start would miss it. That start sets it aside.
            return None
        log = self._logs.pop(key, None)
        self.damaged.pop(key, None)
        self._unchecked.pop(key, None)
        self.moves.forget(key)
        directory = self.placement.get(key)
        self.placement.remove(key)
        if log is None or directory is None:
            return None
        directory.drop(log)
        self._checkpoints.forget(key)
        self._flushes.forget(key)
        log.close_files()
        return log, directory

    def move(self, place: TopicPartition, path: str) -> None:
        """Moves a partition's log to another directory, or records where to create it.

        Raises LOG_DIR_NOT_FOUND, KAFKA_STORAGE_ERROR, or REPLICA_NOT_AVAILABLE if there is no log yet.
        """
        target = self.placement.named(path)
        if target is None:
            raise ApiError(ErrorCode.LOG_DIR_NOT_FOUND, f"{path} is not a log directory of this broker; see log.dirs")
        if target.offline_reason is not None:
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"the log directory {path} is offline: {target.offline_reason}")
        log = next((log for log in self._logs.values() if (log.topic, log.partition) == place), None)
        if log is None:
            self.placement.want(place, target)
            raise ApiError(ErrorCode.REPLICA_NOT_AVAILABLE, f"this broker has no replica of {place} yet")
        self.moves.move(log, target)

    def space(self, directory: LogDirectory) -> tuple[int, int]:
        """Returns the total and usable bytes of a directory's file system. Raises `DiskError`."""
        return self._disk.space(directory.path)

    def checkpointed_high_watermark(self, key: PartitionKey) -> int:
        """Returns the last reported high watermark, or the one loaded from disk, or 0."""
        return self._checkpoints.high_watermark(key)

    def checkpoint(self, high_watermarks: Mapping[PartitionKey, int]) -> None:
        """Records the high watermarks and writes all checkpoint files that have changed."""
        for key, high_watermark in high_watermarks.items():
            log = self._logs.get(key)
            if log is not None:  # a replica that no consumer reads would otherwise keep every transaction in memory
                log.producers.forget_replicated(high_watermark)
        self._checkpoints.write(high_watermarks)

    def tick(self, now_ms: int, wall_ms: int) -> None:
        """Runs the work that is due: retention, checkpoints, moves, delayed deletions, cleaning and flushes.

        Does nothing until all logs are open, because a checkpoint would omit the logs that are still closed.
        """
        if self._loading:
            return
        try:
            self.retention.tick(now_ms, wall_ms)
        except Exception as error:  # The failing log has already left the queue, so the next tick continues with the others.
            self.failures.contain(error, part="retention")
        self._checkpoints.tick(now_ms)
        if not self._stopping and self.moves.tick(now_ms, delete_delay_ms=self._default_config.file_delete_delay_ms):
            self._checkpoints.due_by(now_ms)
        self._removal.tick(now_ms)
        try:
            self.cleaner.tick(now_ms, wall_ms)
        except Exception as error:
            self.failures.contain(error, part="cleaner")
            self.cleaner.failed(error)
        self._flushes.tick(now_ms, self.placement.of)

    def next_deadline_ms(self) -> int:
        """Returns when `tick` must be called next."""
        if self._loading:
            return NEVER_MS
        deadline = min(
            self.retention.next_deadline_ms(),
            self._checkpoints.next_deadline_ms(),
            self._removal.next_deadline_ms(),
            self.cleaner.next_deadline_ms(),
            self._flushes.deadline_ms(),
        )
        return deadline if self._stopping else min(deadline, self.moves.next_deadline_ms())

    @property
    def has_pending_work(self) -> bool:
        """Whether there are new outputs since the last `drain`, or a new flush request that may have moved the deadline."""
        return self._flushes.requested or bool(self._outputs or self.damage_changes)

    def drain(self) -> list[Persist | ObservedEvent]:
        """Returns and clears the pending effects and events, in order."""
        outputs, self._outputs = self._outputs, []
        self._flushes.requested = False
        return outputs

    def persisted(self, token: int) -> None:
        """Handles a completed `Persist`."""
        flush = self._flushes.ended(token)
        for log, end_offset in flush.logs:
            log.flushed(end_offset)
        self.cleaner.persisted(token)
        flush.done()

    def persist_failed(self, token: int, error: DiskError) -> None:
        """Handles a failed `Persist`. The durable state of its logs is unknown, so they go offline with their directory.

        The directory then gets no clean shutdown marker.
        """
        flush = self._flushes.ended(token)
        self._note_data_loss()
        if flush.failed is not None:
            flush.failed(error)
            return
        for log, _ in flush.logs:
            log.failed(error)
            self._report_offline(log, str(error))
        if flush.directory is not None and self.placement.several:
            self._directory_failed(flush.directory, str(error))
        elif not self.ready:
            self.failure = f"cannot remove the clean shutdown marker: {error}"
        self.cleaner.persist_failed(token, error)

    def closing(self) -> Generator[int, None, None]:
        """Closes all logs permanently, in steps. Each directory is flushed, and then its clean shutdown marker is written.

        The process may exit once `shut_down` is true. A failed disk operation prevents the marker, so the next startup recovers that
        directory. If the logs were still loading, they are unmodified and the existing marker remains valid.
        """
        self._stopping = True
        self.cleaner.stop()
        self.moves.stop()
        if not self._loading:
            for directory in list(self.placement.online()):
                shutdown = DirectoryShutdown(
                    directory=directory,
                    logs=self._logs_in(directory),
                    flushes=self._flushes,
                    unsafe_skip_sync=Rule.SYNC_BEFORE_MARKER in self._settings.disabled_rules,
                    report_offline=self._report_offline,
                    observe=self._emit,
                    finish=partial(self._finish_shutdown, directory),
                )
                yield from shutdown.closing()
        self._closed = True

    def _logs_in(self, directory: LogDirectory) -> list[PartitionLog]:
        return [self._logs[key] for key in self.placement.keys_in(directory)] if self.placement.several else list(self._logs.values())

    def _finish_shutdown(self, directory: LogDirectory) -> None:
        for log in self._logs_in(directory):
            self._checkpoints.note(directory, log)
        bounds = self.verification.final_write(directory)
        # A process that has not applied its registration has not modified any log, so it passes on the previous epoch, as after a kill.
        broker_epoch = self.broker_epoch if self.broker_epoch >= 0 else self.previous_broker_epoch
        clean_marker = FileWrite(directory.file(CLEAN_SHUTDOWN_FILE), encode_clean_shutdown(broker_epoch))
        writes = [*directory.changed_checkpoints(), *self.incarnations.missing_writes(directory), bounds, clean_marker]
        self._flushes.begin(Flush(directory=directory), writes=writes, syncs=[self._running.mark_stopped(directory, bounds.data)])

    # Loading.

    @contextlib.contextmanager
    def _using(self, directory: LogDirectory) -> Iterator[None]:
        """Takes a directory offline if the block fails. The error propagates if it is the only directory."""
        try:
            yield
        except (DiskError, CorruptRecord) as error:
            if not self.placement.several:
                raise
            self._directory_failed(directory, str(error))

    def _in_each(self, do: Callable[[LogDirectory], object]) -> None:
        """Runs `do` on each online directory."""
        for directory in list(self.placement.online()):
            with self._using(directory):
                do(directory)

    def _note_without_topic_id(self, directory: LogDirectory, places: Mapping[TopicPartition, str]) -> None:
        for place, name in places.items():
            if any((log.topic, log.partition) == place for log in self):  # Free the name, because that log may move here later.
                self._removal.set_aside(directory, name, name, why="its partition.metadata file has no readable topic id")
            else:
                self._without_topic_id[place] = (directory, name)

    def _correcting_start_offsets(self, directory: LogDirectory, logs: Sequence[FoundLog]) -> Generator[int, None, None]:
        """Corrects the checkpointed log start offsets, and makes higher ones durable before recovery deletes the segments below them.

        Otherwise a power failure could bring back the lower offset and only some of those segments, which would look like a hole.
        """
        checkpointed = dict(directory.log_start_offsets)
        for count, each in enumerate(logs, 1):
            self.verification.correct_checkpoints(directory, PartitionKey(each.topic_id, each.place.partition), each.place)
            if count % LOGS_PER_STEP == 0:
                yield LOGS_PER_STEP * CHECK_US
        if any(offset > checkpointed.get(place, 0) for place, offset in directory.log_start_offsets.items()):
            with contextlib.suppress(DiskError):  # On a full disk, the deletion of those segments lets the node start.
                directory.store_loaded_start_offsets(self._disk)

    def _open_logs(self, directory: LogDirectory, logs: Sequence[FoundLog], progress: LoadingProgress) -> Generator[int, None, None]:
        for each in logs:
            if self._stopping or directory.offline_reason is not None:
                return
            key = PartitionKey(each.topic_id, each.place.partition)
            expected = self.verification.expectation(directory, key, each.place)
            try:
                log = yield from progress.watch(each, self._opening(each, expected))
            except (DiskError, CorruptRecord):
                raise
            except Exception as error:
                self.failures.contain(error, part="recovery", log=each.path)
                log = self._offline(each, error)
            self.verification.verify(directory, log, expected)
            self._add(directory, log)
            self._unchecked[key] = None
            if log.offline_reason is not None and not self._unsafe_hide_offline_logs:
                self.placement.lost(key)

    def _opening(self, found: FoundLog, expected: Expectation | None) -> Generator[int, None, PartitionLog]:
        """Opens a log with the offsets from its directory's checkpoints. Recovers it unless the directory had a clean shutdown."""
        directory, place = found.directory, found.place
        log = yield from opening_log(
            self._disk,
            found.path,
            topic=place.topic,
            partition=place.partition,
            topic_id=found.topic_id,
            config=self._default_config,
            log_start_offset=directory.log_start_offsets.get(place, 0),
            recovery_point=directory.recovery_points.get(place, 0),
            clean=directory.clean,
            observe=self._emit,
            disabled_rules=self._settings.disabled_rules,
            nothing_lost=self.previous_broker_epoch != CLEAN_EPOCH_UNKNOWN,
            expected=expected,
            before_loss=self._note_data_loss,
            before_scan=lambda: directory.revoke_clean_marker(self._disk),
        )
        clean_end_offset = directory.clean_end_offsets.get(place, 0)
        if clean_end_offset <= log.log_end_offset and not log.damage.is_unconfirmed:  # Restored segments may not be compacted.
            log.clean_end_offset = clean_end_offset
        return log

    def _offline(self, found: FoundLog, error: Exception) -> PartitionLog:
        """Returns an offline placeholder for a log that failed to open. Its files stay untouched."""
        log = PartitionLog(
            disk=self._disk,
            directory=found.path,
            topic=found.place.topic,
            partition=found.place.partition,
            topic_id=found.topic_id,
            config=self._default_config,
            log_start_offset=found.directory.log_start_offsets.get(found.place, 0),
        )
        log.offline_reason = str(error)
        self._emit(_offline_event(log, f"{type(error).__name__}: {error}"))
        return log

    def _withdraw_markers(self) -> None:
        """Overwrites the clean shutdown markers with empty files, which count as missing. A power failure could undo a plain deletion."""
        self._withdrawing = {directory: None for directory in self.placement.online() if directory.clean}
        for directory in self._withdrawing:
            flush = Flush(directory=directory, done=partial(self._withdrawing.pop, directory))
            self._flushes.begin(flush, writes=[FileWrite(directory.file(CLEAN_SHUTDOWN_FILE), b"")])

    # Log placement.

    def _create_in(
        self, directory: LogDirectory, key: PartitionKey, topic: str, config: LogConfig, now_ms: int, *, may_have_older_log: bool
    ) -> PartitionLog:
        """Creates an empty log. With `may_have_older_log`, a disk that is not in `log.dirs` may return with an earlier one."""
        place = TopicPartition(topic, key.partition)
        self._set_predecessors_aside(place, now_ms)
        path = directory.file(free_name(self._disk, directory, place))
        self._disk.make_dir(path)
        write_new_file(self._disk, f"{path}/{PARTITION_METADATA_FILE}", encode_partition_metadata(key.topic_id))
        if self.placement.several or may_have_older_log:
            failed_count = self.placement.offline_count()
            write_generation(self._disk, path, Generation(self.broker_epoch, failed_count * MOVES_PER_FAILURE))
        directory.forget(place)
        if directory.may_claim_more(place, -1):  # The checkpoint still has the offsets of an earlier log with this name.
            self._checkpoints.replace_now(directory)
        log = PartitionLog(
            disk=self._disk,
            directory=path,
            topic=topic,
            partition=key.partition,
            topic_id=key.topic_id,
            config=config,
            disabled_rules=self._settings.disabled_rules,
        )
        log.configure(config)
        return log

    def _add(self, directory: LogDirectory, log: PartitionLog) -> None:
        self._logs[log.key] = log
        self.placement.put(log.key, directory)
        log.decisions = self._settings.decisions
        log.on_flush_wanted = self._want_flush
        log.on_offset_lowered = self._checkpoints.offset_lowered
        log.on_disk_failure = self._disk_failed
        log.on_corruption = self._log_corrupted
        log.damage.on_change = partial(self._damage_changed, log.key)
        self._damage_changed(log.key, None)

    def _log_replaced(self, directory: LogDirectory, log: PartitionLog) -> None:
        """Switches to the new log object after a move."""
        self._flushes.forget(log.key)
        old = self._logs.get(log.key)
        source = self.placement.get(log.key)
        # The high watermark that this directory has loaded may belong to a deleted topic with the same name.
        directory.high_watermarks[TopicPartition(log.topic, log.partition)] = self._checkpoints.high_watermark(log.key)
        self._add(directory, log)
        if old is not None and source is not None:
            source.drop(old)
            self.verification.forget(source, old)
        self._checkpoints.note(directory, log)
        self._want_flush(log)  # The copy was synced before it received the last records.
        if self.on_replaced is not None:
            self.on_replaced(log)

    def _set_predecessors_aside(self, place: TopicPartition, now_ms: int) -> None:
        """Renames the directories that an earlier topic with exactly this name has left behind."""
        found = [(each, name) for each in self.placement.online() for name in existing_names(self._disk, each, place)]
        if not found:
            return
        for other in [log.key for log in self._logs.values() if (log.topic, log.partition) == place]:
            self.set_aside(other, now_ms, why="a new topic has the same name, and the old topic's log was never deleted")
        for directory, name in found:
            self._removal.set_aside(directory, name, str(place), why="it does not belong to any known topic")

    # Failures.

    def _note_data_loss(self) -> None:
        """Records that written data may be lost or is about to be truncated. Neither this process nor the next one may claim a complete
        log.
        """
        self.lost = True
        if not self._loaded:
            self.previous_broker_epoch = CLEAN_EPOCH_UNKNOWN
        if self._is_identified:  # The markers say how the previous process exited, so `identify` must read them first.
            self._running.withdraw(has_recovered=not self._loading)

    def _emit(self, output: Persist | ObservedEvent) -> None:
        self._outputs.append(output)

    def _report_offline(self, log: PartitionLog, reason: str) -> None:
        """Logs a disk error that took a log offline. `_log_corrupted` logs all other failures."""
        if log.offline_reason is not None and not log.is_corrupt:
            self._emit(_offline_event(log, reason))

    def _damage_changed(self, key: PartitionKey, reason: str | None) -> None:
        """Reports the damage of a log, or its end, to the operator, to the node and to the next process."""
        log = self._logs.get(key)
        if log is None:
            return
        self.verification.record(log)
        if reason is not None:
            self._emit(observed("log-damaged", topic=log.topic, partition=log.partition, reason=reason))
        if key in self.damaged or log.damage.may_be_damaged:
            self.damage_changes[key] = None
        if log.damage.may_be_damaged:
            self.damaged[key] = log
        elif self.damaged.pop(key, None) is not None:
            self._emit(observed("log-repaired", topic=log.topic, partition=log.partition))
            self._want_flush(log)  # The cleaner may have waited for this.

    def _log_corrupted(self, log: PartitionLog) -> None:
        """Reports a corrupt log to the operator, to the controller and to the next process."""
        if self._unsafe_hide_offline_logs or log is not self._logs.get(log.key):
            return
        self._emit(_offline_event(log, log.offline_reason or ""))
        self.placement.lost(log.key)
        self.verification.record(log)

    def _disk_failed(self, log: PartitionLog) -> None:
        """Handles a disk failure in a log. A shutdown in progress continues, because the process exits anyway and writes no marker."""
        self._note_data_loss()
        if self._stopping:
            return
        if not self.placement.several:
            self.failure = phrase("reasons.only-directory-failed", reason=log.offline_reason)
            return
        directory = self.placement.get(log.key)
        if directory is not None and log is self._logs.get(log.key):
            self._directory_failed(directory, log.offline_reason or "")

    def _checkpoints_failed(self, directory: LogDirectory, error: DiskError) -> None:
        """Reports a failed checkpoint write. The directory goes offline if the node has other directories."""
        self._emit(observed("checkpoint-not-written", path=error.path, reason=str(error)))
        if self.placement.several and not self._stopping:
            self._directory_failed(directory, str(error))

    def _directory_failed(self, directory: LogDirectory, reason: str) -> None:
        """Takes a directory and all its logs offline until the process restarts."""
        if directory.offline_reason is not None:
            return
        self._note_data_loss()
        keys = self.placement.failed(directory, reason)
        self._emit(observed("log-directory-failed", path=directory.path, reason=reason, logs=len(keys)))
        for key in keys:
            log = self._logs[key]
            log.offline_reason = log.offline_reason or f"its log directory has failed: {reason}"
        self.moves.give_up(directory)
        self._withdrawing.pop(directory, None)  # The marker left there will have a different epoch from that of the next clean shutdown.
        if not any(True for _ in self.placement.online()) and not self._stopping:
            self.failure = f"every log directory has failed; the last error was: {reason}"

    # Background work.

    def _want_flush(self, log: PartitionLog) -> None:
        self._flushes.want(log)
        if log.config.compact:
            self.cleaner.note(log)

    def _is_cleaning_paused(self, log: PartitionLog) -> bool:
        return (
            log.damage.may_be_damaged  # compaction would make the holes look like its own gaps
            or log.damage.is_unconfirmed  # the stored high watermark may cover the uncommitted records of a restored directory
            or log in self.moves  # the copy may already have a record whose tombstone or transaction marker the cleaner would remove
        )

    def _cleanable_end(self, log: PartitionLog) -> int:
        """Returns the offset below which the log is committed and has no open transactions."""
        unsafe_compact_uncommitted = Rule.CLEAN_BELOW_HIGH_WATERMARK in self._settings.disabled_rules
        if unsafe_compact_uncommitted:
            return log.log_end_offset
        high_watermark = min(self.high_watermark_of(log.key), log.log_end_offset)
        if high_watermark < log.producers.snapshot_end_offset:
            return 0  # a transaction that the snapshot shows as ended may have an unreplicated marker, which a truncation can remove
        return log.last_stable_offset(high_watermark)


def _require_identity(directory: LogDirectory) -> None:
    """Rejects a directory without an id when the other directories have one. It is probably an empty mount point."""
    if directory.directory_id == NO_DIRECTORY_ID:
        raise CorruptRecord(f"{directory.path} has no meta.properties")


def _offline_event(log: PartitionLog, reason: str) -> ObservedEvent:
    return observed("log-offline", topic=log.topic, partition=log.partition, reason=reason)
