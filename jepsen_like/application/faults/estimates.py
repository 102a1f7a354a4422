"""Estimates what each trial costs and finds, and derives from that its place in the order and its shard. No estimate ends a wait."""

from __future__ import annotations

import math
import statistics
import zlib
from collections.abc import Iterable
from typing import NamedTuple

from jepsen_like.application import thresholds
from jepsen_like.application.faults.trials import INSTANCE_GROUP, Duration, Trial
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import Observations
from jepsen_like.application.selection import split_repetition
from raftkafka.cluster.faults.plans import plan_length_s


class Usual(NamedTuple):
    """How long a trial takes for a quick service, and how many known bugs it shows. docs/internals/chaos-runs.md has the method."""

    seconds: float
    bug_count: int


USUAL = {
    "instance/pause": Usual(2, 1),
    "leadership/pause-broker": Usual(68, 0),
    "instance/outage": Usual(2, 2),
    "leadership/offline-topic": Usual(9, 1),
    "leadership/offline-partition": Usual(9, 0),
    "leadership/kill-leader-undetected": Usual(9, 0),
    "leadership/kill-group-coordinator-undetected": Usual(9, 2),
    "leadership/rolling-restart": Usual(8, 0),
    "leadership/change-port": Usual(8, 1),
    "broker/kill-leader-with-lag": Usual(8, 2),
    "leadership/election-in-validation": Usual(8, 1),
    "leadership/stale-metadata": Usual(8, 0),
    "leadership/flap-leaders": Usual(7, 1),
    "leadership/flap-coordinators": Usual(7, 0),
    "broker/kill-group-coordinator": Usual(6, 3),
    "leadership/isolate-leader": Usual(6, 0),
    "leadership/reassign": Usual(6, 0),
    "leadership/incomplete-metadata": Usual(6, 1),
    "request/prolonged": Usual(15, 1),
    "request/start": Usual(12, 1),
    "request/rebalance": Usual(10, 1),
    "request/busy": Usual(12, 0),
    "request/idle": Usual(7, 0),
    "request/last-record": Usual(5, 1),
    "request/burst": Usual(7, 0),
    "request/reconnect": Usual(4, 0),
    "request/shutdown": Usual(4, 0),
    "request/rejected-produce": Usual(4, 2),
    "instance/restart": Usual(3, 1),
    "instance/kill-at-random": Usual(3, 0),
    "request/lost-produce-response": Usual(3, 3),
    "instance/kill-at-commit": Usual(2, 7),
    "instance/kill-at-output": Usual(2, 0),
    "instance/kill-at-handler": Usual(2, 1),
    "leadership/kill-transaction-coordinator-undetected": Usual(9, 0),
    "broker/kill-transaction-coordinator": Usual(6, 1),
    "instance/kill-at-transaction": Usual(2, 0),
    "request/abort-at-produce": Usual(3, 4),
    "request/abort-at-commit": Usual(3, 0),
    "instance/kill-at-fetch": Usual(2, 0),
    "leadership/truncate-and-regrow": Usual(15, 1),
    "leadership/restart-follower": Usual(9, 1),
    "leadership/reassign-follower": Usual(8, 0),
    "request/offset-reset": Usual(18, 0),
}
"""The shards take these rows in turn. The trials that most services get come first, sorted by their time, so that the shards are even.

`expected_s` adds the session timeout to the pause, and its length to an outage.
"""
_OVERHEAD_S = 4.0
"""What any other trial takes in addition to the durations of its faults."""
_ENDING_S = 10.0
"""What a quick service needs from the last trial to the report."""
_RECENT_COUNT = 15


class Slowdowns:
    """Learns how many times longer than their estimates the trials take.

    The variants of one fault follow each other in a thorough run, and share the error of their estimate. So they predict each other, but
    count only once for the other faults.
    """

    def __init__(self) -> None:
        self._by_fault: dict[str, list[float]] = {}
        self._typical = 1.0

    def add(self, trial: Trial, slowdown: float) -> None:
        earlier = self._by_fault.pop(_key(trial), [])
        self._by_fault[_key(trial)] = [*earlier, slowdown][-_RECENT_COUNT:]
        # The first values keep a single fault from deciding the median.
        medians = [1.0, 1.0, *map(statistics.median, self._by_fault.values())]
        self._typical = statistics.median(medians[-_RECENT_COUNT:])

    def expected_for(self, trial: Trial) -> float:
        return statistics.median([self._typical, self._typical, *self._by_fault.get(_key(trial), ())])


def expected_s(trial: Trial, seen: Observations) -> float:
    """Returns how long a trial will probably take for this application."""
    measured = seen.measured
    seconds = _usual(trial).seconds + (measured.output_delay_s or 0.0)
    commit_interval_s = measured.commit_interval_s or 0.0
    if commit_interval_s <= thresholds.RARE_COMMITS_S or trial.needs_commits:
        seconds += commit_interval_s / 2
    for step in (*trial.steps, *trial.meanwhile):
        fault = step.fault
        if fault.requests.at in ("commit", "output", "transaction"):
            seconds += commit_interval_s
        match fault.kind:
            case "kill-instance" | "restart-instance":
                seconds += measured.start_s
            case "expire-offsets":
                seconds += measured.start_s + commit_interval_s
            case "kill-instance-in-outage":
                seconds += measured.start_s + max((fault.amount or 0) / 1000, commit_interval_s)
            case "pause-instance":
                timeout_s = max((session.timeout_s for session in seen.sessions.values()), default=0.0)
                seconds += timeout_s if timeout_s < math.inf else thresholds.RETURN_TO_WORK_S
    return seconds


def ending_s(measured: Measurements) -> float:
    """Returns how long a run that finds no error will probably take after its last trial."""
    return _ENDING_S + (measured.output_delay_s or 0.0) + (measured.commit_interval_s or 0.0)


def most_productive_first(trials: Iterable[Trial], seen: Observations) -> list[Trial]:
    """Sorts the trials by the bugs that they find per second.

    The essential ones come first, because a run cannot pass without them. Those that excuse an exit come last, because any other trial
    would have to wait a minute after them. The trials of `--thorough` follow all default ones, which would otherwise wait for the many
    variants of one fault.
    """

    def bugs_per_s(trial: Trial) -> float:
        # The added bug stands for the unknown ones. A repetition finds only what the earlier ones have missed.
        return (_usual(trial).bug_count + 1) / trial.repetition / expected_s(trial, seen)

    return sorted(trials, key=lambda trial: (not trial.is_essential, trial.needs_thorough, trial.has_outage, -bugs_per_s(trial)))


def longest_first(trials: Iterable[Trial], seen: Observations) -> list[Trial]:
    """Sorts the trials so that several jobs end at about the same time. Those of the instances stay in front, in their order."""

    def place(trial: Trial) -> tuple[bool, float]:
        return trial.has_outage, -math.inf if trial.group == INSTANCE_GROUP else -expected_s(trial, seen)

    return sorted(trials, key=place)


def shard_of(trial: Trial, shard_count: int) -> int:
    """Returns the shard of a trial. Only its name counts, because the shards may measure differently, and so plan different trials."""
    key = _key(trial)
    _, _, short_name = key.partition("/")
    first_name, _ = split_repetition(trial.name)
    if key in USUAL and (key == first_name or not trial.is_in_round):
        row = list(USUAL).index(key)
    else:
        row = int(short_name) - 1 if trial.is_from_plan else zlib.crc32(first_name.encode())
    return (row + trial.repetition - 1) % shard_count + 1


def _usual(trial: Trial) -> Usual:
    # A fault that affects only one request ends with it.
    lasting = [step for step in trial.steps if trial.duration is not Duration.UNTIL_HIT or step.fault.requests.times != 1]
    return USUAL.get(_key(trial)) or Usual(_OVERHEAD_S + plan_length_s(lasting), 0)


def _key(trial: Trial) -> str:
    """Returns the name without a topic, a role, a situation and a repetition."""
    first_name, _ = split_repetition(trial.name)
    return "/".join(first_name.split("/")[:2])
