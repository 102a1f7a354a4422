"""The checker's result types: the anomalies and the verdict."""

from __future__ import annotations

import enum
from collections.abc import Mapping

import attrs


class Outcome(enum.Enum):
    """The result of a check. UNKNOWN means that nothing was written or nothing was read, so the history proves nothing."""

    VALID = "valid"
    INVALID = "invalid"
    UNKNOWN = "unknown"


@attrs.frozen(kw_only=True)
class Anomaly:
    """A violation of the log's guarantees, unless the workload allows it. `operations` are indexes into the history."""

    kind: str
    key: str | None
    text: str
    operations: tuple[int, ...]
    offsets: tuple[int, ...] = ()
    """The offsets at which a duplicated value is stored."""
    count: int = 1
    """The number of values that an `unseen` anomaly stands for."""


@attrs.frozen(kw_only=True)
class Availability:
    """The availability of sends during all occurrences of one fault.

    `unserved_s` is the part of `seconds` that lies in gaps of at least a second without an acknowledgement. It equals `seconds` if nothing
    was ever acknowledged. `longest_gap_s` is the longest time without an acknowledgement.
    """

    fault: str
    times: int
    seconds: float
    acknowledged: int
    unserved_s: float
    longest_gap_s: float

    @property
    def share(self) -> float:
        """The fraction of the time in which the cluster was available."""
        if not self.seconds:
            return 1.0 if self.acknowledged else 0.0
        return 1 - self.unserved_s / self.seconds


@attrs.frozen(kw_only=True)
class Outage:
    """A period in which `subject`, usually a partition, was unavailable. `fault` names the faults that were active, if any."""

    begin_s: float
    end_s: float
    subject: str
    fault: str

    @property
    def seconds(self) -> float:
        return self.end_s - self.begin_s

    def __str__(self) -> str:
        return f"{self.seconds:.1f} s ({self.subject}, from {self.begin_s:.1f} s, during {self.fault or 'no fault'})"


@attrs.frozen(kw_only=True)
class Lag:
    """The worst lag of a key: at `time_ns`, a poll by `process` missed a value that had been known to exist for `lag_ns`."""

    key: str
    process: int | str
    time_ns: int
    lag_ns: int


@attrs.frozen(kw_only=True)
class Verdict:
    """The result of a check. `reason` explains the outcome.

    `unseen` is a series of (time in ns, number of acknowledged values not yet read) over all keys. `consume_counts` says how many values
    one group member consumed once, twice, and so on.
    """

    outcome: Outcome
    reason: str
    anomalies: tuple[Anomaly, ...]
    allowed: tuple[Anomaly, ...]
    counts: Mapping[str, int]
    availability: tuple[Availability, ...]
    unseen: tuple[tuple[int, int], ...]
    lags: tuple[Lag, ...]
    consume_counts: Mapping[int, int]
    outages: tuple[Outage, ...] = ()
    """The outages of a second or more. They do not affect the outcome."""
