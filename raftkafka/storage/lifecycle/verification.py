"""Tells at startup what each log should contain, finds the logs that have lost their end, and keeps the evidence for the next process.

Neither a clean shutdown marker nor an unchanged boot id proves that a log is complete, because files can be removed or damaged at any time.
A log that may end earlier than it did is *incomplete*. It must not lead, because its followers would truncate their logs to its end. A hole
before the end (`damage/`) makes no follower truncate, so it does not make a log incomplete, unless its records may be uncommitted: another
leader would drop them together with all later ones, whereas this replica would commit the later ones without them.

| previous process | a log must reach |
| --- | --- |
| left a current `log-bounds` file | its recorded bounds |
| shut down gracefully without that file, as releases up to 0.4.0 do | its checkpointed high watermark; without that, nothing proves it |
| was killed without that file, or could not write it | nothing proves the log complete |
| left an outdated file from this boot, or from a graceful shutdown | at least the end in that file |
| ended with a reboot | its checkpointed recovery point; the broker has left every ISR and ELR anyway |
| was running when its files were copied | only its start, because the files are from different moments; the controller trusts no copy |

Invariant: a log stays incomplete, also across restarts, until the controller has unfenced the broker. By then the controller has removed
the replica from the ISR and the ELR, and will not elect it without comparing logs (`controller/unclean_recovery.py`).
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping

import attrs

from raftkafka.base.disk import Disk, FileWrite
from raftkafka.base.errors import DiskError
from raftkafka.base.ids import NO_DIRECTORY_ID, DirectoryId, PartitionKey, TopicPartition
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.storage.bounds_file import (
    BOUNDS_FILE,
    OUTDATED_BOUNDS_FILE,
    UNFINISHED_BOUNDS_FILE,
    UNKNOWN_OFFSET,
    BoundsFile,
    BoundsRow,
    LogBounds,
    LogState,
    RecordedLog,
    RecordedLogs,
    encode_bounds,
    read_bounds,
)
from raftkafka.storage.checkpoints import HIGH_WATERMARK_FILE, LOG_START_OFFSET_FILE, RECOVERY_POINT_FILE
from raftkafka.storage.directories.log_directory import LogDirectory
from raftkafka.storage.directories.placement import LogPlacement
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import NO_EPOCH
from raftkafka.storage.recovery.consistency import Expectation

_INCOMPLETE_STATES = (LogState.INCOMPLETE, LogState.INCOMPLETE_AND_NEEDS_SCAN)
_SCAN_STATES = (LogState.NEEDS_SCAN, LogState.INCOMPLETE_AND_NEEDS_SCAN)


@attrs.define(eq=False, repr=False, kw_only=True)
class LogVerification:
    """The `log-bounds` files of a node, and the logs that they show to be incomplete."""

    _logs: Mapping[PartitionKey, PartitionLog]
    _disk: Disk
    _placement: LogPlacement
    _observe: Callable[[ObservedEvent], None]
    _is_enabled: bool

    incomplete: dict[PartitionKey, None] = attrs.field(factory=dict)
    """The partitions whose logs may lack records, until the controller knows about them."""
    was_killed: bool = False
    """Whether the previous process left its running marker during this boot."""
    expects_files: bool = False
    """Whether the previous process was of a release that writes `log-bounds`."""
    is_copy: bool = False
    """Whether the files are a copy, such as a restored backup."""
    is_live_copy: bool = False
    """Whether the files were copied while their process ran."""
    _previous: dict[LogDirectory, RecordedLogs] = attrs.field(factory=dict)
    _unrecorded: set[LogDirectory] = attrs.field(factory=set)
    _outdated: dict[LogDirectory, RecordedLogs] = attrs.field(factory=dict)
    """The files that are not current, but whose logs no power failure can have shortened."""
    _missing_rows: dict[LogDirectory, dict[PartitionKey, RecordedLog]] = attrs.field(factory=dict)
    """The rows of the logs that were missing at startup."""
    _files: dict[LogDirectory, BoundsFile] = attrs.field(factory=dict)
    _lists_all_logs: bool = False

    @property
    def _directory_count(self) -> int:
        return len(self._placement.directories)

    # Startup.

    def read(self, directory: LogDirectory) -> None:
        """Reads the file that the previous process left in a directory. Raises `DiskError`."""
        last = read_bounds(self._disk, directory.file(BOUNDS_FILE)) if self._is_enabled else None
        if last is not None:
            self._previous[directory] = last
        elif any(self._disk.exists(directory.file(name)) for name in (UNFINISHED_BOUNDS_FILE, OUTDATED_BOUNDS_FILE)):
            self._unrecorded.add(directory)
            last = read_bounds(self._disk, directory.file(OUTDATED_BOUNDS_FILE))
        # An interrupted start may have removed the clean shutdown marker that belongs to a final file.
        if last is not None and self._current(directory) is None and (last.is_from_this_boot or last.is_final):
            self._outdated[directory] = last

    def was_open(self, directory: LogDirectory, key: PartitionKey) -> bool:
        """Returns whether the previous process had the log of a partition in this directory."""
        return directory in self._previous and key in self._previous[directory].logs

    def recorded_end(self, directory: LogDirectory, key: PartitionKey) -> tuple[int, int]:
        """Returns the leader epoch and the offset at which a log ended when it was last open in this directory, or -1 for both."""
        if not self.was_open(directory, key):
            return -1, -1
        bounds = self._previous[directory].logs[key].bounds
        return bounds.last_epoch, bounds.end_offset

    def correct_checkpoints(self, directory: LogDirectory, key: PartitionKey, place: TopicPartition) -> None:
        """Gives a log the offsets of the directory from which an operator has moved it, and corrects its start by the recorded one.

        A corrupt log start offset would delete records, or bring them back. A higher offset deletes records on every replica, so it
        replaces a readable checkpoint only if it cannot be corrupt itself.
        """
        source = self._moved_by_operator_from(directory, key, place) or directory
        if source is not directory:
            directory.log_start_offsets[place] = source.log_start_offsets.get(place, 0)
            directory.recovery_points[place] = source.recovery_points.get(place, 0)
            directory.high_watermarks[place] = source.high_watermarks.get(place, 0)
        bounds = self._recorded_bounds(source, key)
        if bounds is None:
            if all(self._current(each) is not None for each in self._placement.directories) and not self._are_rows_gone():
                directory.forget(place)  # The previous process did not have this log, so the offsets are those of an earlier topic.
            return
        knows_deletions = bounds.first_file_offset != UNKNOWN_OFFSET
        is_confirmed = self.was_open(source, key) and self._previous[source].logs[key].is_start_confirmed
        is_more_reliable = is_confirmed or directory.has_lost(LOG_START_OFFSET_FILE)
        if bounds.min_start_offset < directory.log_start_offsets.get(place, 0) or (knows_deletions and is_more_reliable):
            directory.log_start_offsets[place] = bounds.min_start_offset

    def expectation(self, directory: LogDirectory, key: PartitionKey, place: TopicPartition) -> Expectation | None:
        """Returns what a log should contain, or None if logs are not verified."""
        if not self._is_enabled:
            return None
        recorded = self._recorded_bounds(directory, key)
        if self.is_live_copy:
            bounds = LogBounds(min_start_offset=0 if recorded is None else recorded.start_offset)
        elif recorded is None:
            known_end = max(self._checkpointed_end(directory, key, place), self._outdated_end(key))
            bounds = known_end._replace(min_start_offset=directory.log_start_offsets.get(place, 0))
        else:
            former = self._moved_by_operator_from(directory, key, place)
            if former is not None:  # The oldest file still tells which segments the operator has added.
                recorded = recorded._replace(first_file_offset=self._previous[former].logs[key].bounds.first_file_offset)
            bounds = recorded
        has_lost_rows = self.is_live_copy or directory in self._unrecorded or directory in self._outdated
        last_file = self._previous.get(directory) or self._outdated.get(directory)
        has_run_in_this_boot = self.was_killed or (last_file is not None and last_file.is_from_this_boot)
        may_have_lost_power = not (directory.clean or has_run_in_this_boot)
        # No power failure corrupts a checkpoint. Without it, any invalid data may have been durable, so it counts as damage.
        knows_durable_data = RECOVERY_POINT_FILE not in directory.corrupt_checkpoints
        return Expectation(
            bounds=bounds,
            # If the checkpoints know no records, the log may have restarted at any offset since.
            knows_start=recorded is not None or bounds.start_offset < bounds.end_offset,
            knows_end=bounds is recorded,
            may_be_torn=may_have_lost_power and knows_durable_data,
            was_closed=directory.clean,
            needs_scan=has_lost_rows or any(row.state in _SCAN_STATES for row in self._previous_rows(key)),
        )

    def verify(self, directory: LogDirectory, log: PartitionLog, expected: Expectation | None) -> None:
        """Checks the end of a log that has just been opened."""
        if expected is None:
            return
        if log.offline_reason is not None:
            self.incomplete[log.key] = None
            log.damage.expect_end(expected.bounds)
            log.knows_files = False
            return
        if (reason := self._check_end(directory, log, expected)) is not None:
            self.mark_incomplete(log.key, log.topic, reason=reason)
        has_grown = expected.knows_end and log.log_end_offset > expected.bounds.end_offset
        if has_grown or reason is not None or self.is_copy:
            log.damage.is_unconfirmed = log.bounds.end_offset > 0

    def treat_as_copy(self) -> None:
        """Makes every log keep the records that diverge from its leader's, also if it is not open yet."""
        self.is_copy = True
        for log in self._logs.values():
            if log.log_end_offset > 0:
                log.damage.is_unconfirmed = True
                self.record(log)

    def find_missing(self) -> None:
        """Finds the logs that are missing. Call it when all logs are open."""
        current = [self._current(directory) for directory in self._placement.directories]
        self._lists_all_logs = not self._are_rows_gone() and all(previous is not None and previous.lists_all_logs for previous in current)
        for directory in self._placement.online():
            previous = self._current(directory)
            if previous is None:
                continue
            missing = [key for key in previous.logs if key not in self._logs]
            self.incomplete.update(dict.fromkeys(key for key in missing if not _may_vanish(previous, key)))

    def begin_recording(self) -> None:
        """Replaces the files. Call it after `find_missing`."""
        for directory in self._placement.online():
            self._missing_rows[directory] = {key: self._missing_row(directory, key) for key in self.incomplete if key not in self._logs}
            try:
                path, rows = directory.file(BOUNDS_FILE), self._rows_of(directory)
                file = BoundsFile(self._disk, path, rows, lists_all_logs=self._lists_all_logs, directory_count=self._directory_count)
                self._disk.delete(directory.file(OUTDATED_BOUNDS_FILE))
            except DiskError as error:
                self._stop_recording(directory, error)
                continue
            self._files[directory] = file
            for key in self._placement.keys_in(directory):
                self._logs[key].bounds_row = file.rows[key]

    def may_have_had(self, key: PartitionKey, assigned: DirectoryId = NO_DIRECTORY_ID) -> bool:
        """Returns whether a replica that is not new, but has no log, may have had records.

        If the metadata has `assigned` it to a log directory, it had a log. The file that listed that log is gone together with that
        directory, or with another one to which the log has moved since.
        """
        is_row_gone = assigned != NO_DIRECTORY_ID and not (assigned in self._placement.online_ids() and self.has_had(key))
        return self._is_enabled and (key in self.incomplete or not self._lists_all_logs or is_row_gone)

    def has_had(self, key: PartitionKey) -> bool:
        """Returns whether the previous process had the log of a partition. The offset checkpoints cannot show that, without topic ids."""
        return bool(self._previous_rows(key))

    def mark_incomplete(self, key: PartitionKey, topic: str, *, reason: str) -> None:
        """Records that a replica may lack records that it had."""
        self.incomplete[key] = None
        self._observe(observed("log-incomplete", topic=topic, partition=key.partition, reason=reason))

    def bounds_of_missing(self, key: PartitionKey, place: TopicPartition) -> LogBounds:
        """Returns the offsets that the previous process recorded for a log that is now in no directory. They are 0 if unknown."""
        directories = [directory for directory in self._previous if self.was_open(directory, key) and not self.is_live_copy]
        recorded = (self._recorded_bounds(directory, key) for directory in directories)
        known_ends = [self._outdated_end(key), *(self._checkpointed_end(directory, key, place) for directory in directories)]
        return next(filter(None, recorded), max(known_ends)).without_files()

    def reported(self) -> None:
        """Records that every replica has a log, and that the controller knows about the incomplete ones.

        While a directory is offline, a missing log cannot be created. It keeps its rows, so that a later process knows where it ended.
        """
        incomplete, self.incomplete = self.incomplete, {}
        self._lists_all_logs = True
        if self._placement.offline_count() == 0:
            self._missing_rows = {}
        self._previous = {}
        self._outdated = {}
        for directory, file in self._online_files():
            for key in incomplete:
                if key not in self._logs and key in self._missing_rows.get(directory, {}):
                    continue
                if self._placement.get(key) is not directory:
                    file.remove(key)
                elif key in file.rows:
                    file.rows[key].set_state(self._state_of(key))
            file.mark_all_logs_listed()

    # Changes while the node runs.

    def record(self, log: PartitionLog) -> None:
        """Writes the row of a log that is new, has moved to another directory, or whose damage has changed."""
        directory = self._placement.of(log.key)
        file = self._files.get(directory)
        if file is not None and directory.offline_reason is None:
            try:
                log.bounds_row = file.put(log.key, RecordedLog(self._state_of(log.key), log.bounds))
            except DiskError as error:
                self._stop_recording(directory, error)

    def forget(self, directory: LogDirectory, log: PartitionLog) -> None:
        """Frees the row of a log that has left a directory. The row of an incomplete log stays until the log is reported."""
        log.bounds_row = BoundsRow()
        file = self._files.get(directory)
        if file is not None and directory.offline_reason is None and log.key not in self.incomplete:
            file.remove(log.key)

    def final_write(self, directory: LogDirectory) -> FileWrite:
        """Returns the write that makes the file durable in a graceful shutdown."""
        path, rows = directory.file(BOUNDS_FILE), self._rows_of(directory)
        data = encode_bounds(
            self._disk, path, rows, lists_all_logs=self._lists_all_logs, directory_count=self._directory_count, is_final=True
        )
        return FileWrite(path, data)

    def _check_end(self, directory: LogDirectory, log: PartitionLog, expected: Expectation) -> str | None:
        """Records where a log had ended if it no longer does, and returns why it may lack records at its end, or None."""
        if _has_newer_epoch_at_end(log, expected):
            directory.high_watermarks.pop(TopicPartition(log.topic, log.partition), None)  # It belongs to other records.
            log.damage.expect_end(expected.bounds)
            return f"the log had ended in leader epoch {expected.bounds.last_epoch}, but has records of a newer one there"
        if expected.knows_start and log.log_end_offset < expected.bounds.end_offset:
            # After a reboot, the recorded epoch may be outdated.
            log.damage.expect_end(expected.bounds._replace(last_epoch=max(expected.bounds.last_epoch, log.last_record_epoch)))
            return f"the log ends at offset {log.log_end_offset} instead of {log.damage.expected_end_offset}"
        if expected.knows_end and 0 <= log.last_record_epoch < expected.bounds.last_epoch:
            log.damage.expect_end(expected.bounds)
            return f"the log ends in leader epoch {log.last_record_epoch} instead of {expected.bounds.last_epoch}"
        aborts = log.segments.active.transaction_index.entries
        if aborts and aborts[-1].last_offset >= log.log_end_offset:
            # A backup of a running node is expected to end early. It only needs the markers again, and its partition does not wait.
            end_offset = log.log_end_offset if self.is_live_copy else aborts[-1].last_offset + 1
            log.damage.expect_end(LogBounds(end_offset=end_offset, last_epoch=max(log.last_record_epoch, 0)))
            return f"the log ends at offset {log.log_end_offset}, but had an abort marker at offset {aborts[-1].last_offset}"
        # A kill can leave one append unrecorded, but that needs no scan.
        if expected.knows_end and log.damage.is_unconfirmed and 0 < expected.bounds.end_offset < log.log_end_offset:
            return f"the log ends at offset {log.log_end_offset} instead of {expected.bounds.end_offset}"
        high_watermark = directory.high_watermarks.get(TopicPartition(log.topic, log.partition), 0)
        for hole in log.damage.unaccepted_holes:
            if hole.end_offset > high_watermark:
                return f"the log cannot read the offsets {hole}, which may be uncommitted"
        if any(row.state in _INCOMPLETE_STATES for row in self._previous_rows(log.key)):
            return "an earlier process could not prove the log complete"
        for other in self._previous:  # A directory that had failed still lists the log that another one has replaced since.
            epoch, end_offset = self.recorded_end(other, log.key)
            if other is not directory and self._current(other) is not None and _ends_before(log, epoch=epoch, end_offset=end_offset):
                log.damage.expect_end(LogBounds(end_offset=end_offset, last_epoch=epoch))
                return f"the log ends at offset {log.log_end_offset}, but a later one in {other.path} has ended at {end_offset}"
        if expected.knows_end or self.is_live_copy:
            return None
        if (previous := self._current(directory)) is not None:
            # A kill during the creation of a log leaves it empty and without a row. If the file lacks rows, it may replace a lost log.
            is_new = log.log_end_offset == 0 and previous.lists_all_logs
            return None if is_new else f"{BOUNDS_FILE} does not list the log"
        if directory.clean and self.expects_files:  # The checkpoints end at the high watermark, which lags on a follower.
            return f"{BOUNDS_FILE} is missing or corrupt"
        if directory.clean:
            return f"neither {BOUNDS_FILE} nor {HIGH_WATERMARK_FILE} is readable" if directory.has_lost(HIGH_WATERMARK_FILE) else None
        if self.was_killed:
            return f"the previous process was killed and left no {BOUNDS_FILE} file"
        return f"the previous process could not write {BOUNDS_FILE}" if directory in self._unrecorded else None

    def _moved_by_operator_from(self, directory: LogDirectory, key: PartitionKey, place: TopicPartition) -> LogDirectory | None:
        """Returns the directory from which an operator has moved a log. The broker's own move first writes the target's checkpoints."""
        if self.was_open(directory, key) or directory.may_claim_more(place, -1):
            return None
        return next((each for each in self._previous if self._current(each) is not None and self.was_open(each, key)), None)

    def _are_rows_gone(self) -> bool:
        """Returns whether the previous process had rows that damage has removed, or that were in a directory that is gone."""
        return any(each.has_lost_rows or each.directory_count > self._directory_count for each in self._previous.values())

    def _previous_rows(self, key: PartitionKey) -> list[RecordedLog]:
        """Returns what the previous process recorded for a log, even before a reboot. The offsets may then be out of date."""
        return [previous.logs[key] for previous in self._previous.values() if key in previous.logs]

    def _current(self, directory: LogDirectory) -> RecordedLogs | None:
        """Returns the previous file of a directory, unless a reboot may have undone updates of it."""
        previous = self._previous.get(directory)
        return previous if previous is not None and (previous.is_from_this_boot or directory.clean) else None

    def _recorded_bounds(self, directory: LogDirectory, key: PartitionKey) -> LogBounds | None:
        """Returns the bounds that the previous process recorded. A log that has just moved has its row in its former directory."""
        for each in (directory, *self._previous):
            previous = self._current(each)
            if previous is not None and key in previous.logs:
                bounds = previous.logs[key].bounds
                return bounds if each is directory else bounds.without_files()
        return None

    def _checkpointed_end(self, directory: LogDirectory, key: PartitionKey, place: TopicPartition) -> LogBounds:
        """Returns the end that a log must reach according to the offset checkpoints."""
        end_offset = (directory.high_watermarks if directory.clean else directory.recovery_points).get(place, 0)
        last_epoch = max((row.bounds.last_epoch for row in self._previous_rows(key)), default=0)
        return LogBounds(end_offset=end_offset, last_epoch=last_epoch)

    def _outdated_end(self, key: PartitionKey) -> LogBounds:
        """Returns where a log ended according to an outdated file. If it was truncated since, it wrongly seems to have lost its end."""
        rows = (outdated.logs[key].bounds for outdated in self._outdated.values() if key in outdated.logs and not self.is_live_copy)
        return max((LogBounds(end_offset=row.end_offset, last_epoch=row.last_epoch) for row in rows), default=LogBounds())

    def _missing_row(self, directory: LogDirectory, key: PartitionKey) -> RecordedLog:
        # The files may be there without their topic id. Only the full row then still has their log start offset.
        bounds = None if self.is_live_copy else self._recorded_bounds(directory, key)
        return RecordedLog(LogState.INCOMPLETE, bounds or LogBounds())

    def _rows_of(self, directory: LogDirectory) -> dict[PartitionKey, RecordedLog]:
        rows = {key: self._missing_row(directory, key) for key in self.incomplete if key not in self._logs}
        rows |= {key: row for key, row in self._missing_rows.get(directory, {}).items() if key not in self._logs}
        for key in self._placement.keys_in(directory):
            rows[key] = RecordedLog(self._state_of(key), self._logs[key].bounds)
        return rows

    def _state_of(self, key: PartitionKey) -> LogState:
        log = self._logs[key]
        if log.must_be_recovered or (log.damage.needs_scan and key in self.incomplete):
            return LogState.INCOMPLETE_AND_NEEDS_SCAN
        if log.damage.needs_scan:
            return LogState.NEEDS_SCAN
        return LogState.INCOMPLETE if key in self.incomplete else LogState.COMPLETE

    def _online_files(self) -> list[tuple[LogDirectory, BoundsFile]]:
        return [(directory, file) for directory, file in self._files.items() if directory.offline_reason is None]

    def _stop_recording(self, directory: LogDirectory, error: DiskError) -> None:
        """Renames a file that cannot be kept up to date. Without a graceful shutdown, the next process cannot prove its logs complete."""
        self._files.pop(directory, None)
        self._observe(observed("checkpoint-not-written", path=directory.file(BOUNDS_FILE), reason=str(error)))
        with contextlib.suppress(DiskError):
            self._disk.rename(directory.file(BOUNDS_FILE), directory.file(OUTDATED_BOUNDS_FILE))


def _has_newer_epoch_at_end(log: PartitionLog, expected: Expectation) -> bool:
    """Returns whether a log has the uncommitted record of a later leader in place of its recorded last record, as a backup may."""
    if not expected.knows_end:
        return False
    recorded = expected.bounds
    knows_epoch = recorded.last_epoch > 0 or recorded.first_file_offset != UNKNOWN_OFFSET  # Earlier releases recorded neither.
    had_records = recorded.start_offset < recorded.end_offset
    return knows_epoch and had_records and log.epochs.epoch_at(recorded.end_offset - 1) > recorded.last_epoch


def _ends_before(log: PartitionLog, *, epoch: int, end_offset: int) -> bool:
    """Returns whether a log ends before another one. The offsets decide unless both are known to end in different leader epochs."""
    if epoch > 0 and log.last_record_epoch not in (NO_EPOCH, epoch):
        return log.last_record_epoch < epoch
    return log.log_end_offset < end_offset


def _may_vanish(previous: RecordedLogs, key: PartitionKey) -> bool:
    """Returns whether a power failure may have removed a log without any loss. A graceful shutdown does not fsync an empty log."""
    recorded = previous.logs[key]
    return not previous.is_from_this_boot and recorded.state is LogState.COMPLETE and recorded.bounds.end_offset == 0
