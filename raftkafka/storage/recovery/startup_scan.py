"""The common part of the scan after a crash (`crash_recovery.py`) and the scan of a damaged log (`damage/opening.py`)."""

from __future__ import annotations

from collections.abc import Callable
from typing import ClassVar

import attrs

from raftkafka.base.disk import Disk
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.storage.checkpoints import OFFSET_GAPS_FILE
from raftkafka.storage.recovery.consistency import Expectation
from raftkafka.storage.removal import StrayLog, remove_segment
from raftkafka.storage.segment import LogSegment


@attrs.define(eq=False, repr=False, kw_only=True)
class StartupScan:
    """A scan of the segments of one log, which may shorten the log. A subclass gives the reason for its stray log."""

    _STRAY_REASON: ClassVar[str]

    segments: list[LogSegment]
    _disk: Disk
    _directory: str
    _expected: Expectation
    _recovery_point: int
    _index_interval_bytes: int
    _observe: Callable[[ObservedEvent], None]
    _before_loss: Callable[[], None]
    _has_gaps: bool = attrs.field(init=False)
    _stray: StrayLog = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        self._has_gaps = self._disk.exists(f"{self._directory}/{OFFSET_GAPS_FILE}")
        self._stray = StrayLog(self._disk, self._directory, why=self._STRAY_REASON, observe=self._observe)

    def _report_truncation(self, end_offset: int, **details: object) -> None:
        self._observe(observed("log-tail-truncated", directory=self._directory, end_offset=end_offset, **details))

    def _set_aside_from(self, index: int) -> None:
        """Moves the segments from `index` on to the stray log, newest first."""
        for segment in reversed(self.segments[index:]):
            self._observe(observed("log-segment-dropped", directory=self._directory, base_offset=segment.base_offset))
            self._set_aside(segment)
        del self.segments[index:]

    def _set_aside(self, segment: LogSegment) -> None:
        """Durably moves a segment to the stray log. A power failure could otherwise bring back only this one, and start the log there."""
        remove_segment(self._disk, segment, self._stray)
        self._disk.fsync(segment.log_path)
