"""Decides whether the application works again after a fault. Every wait of a trial only polls `recovery_at`."""

from __future__ import annotations

import enum
import math
from collections.abc import Iterator, Mapping, Sequence

import attrs

from jepsen_like.application import activity, thresholds
from jepsen_like.application.checks.pauses import Pause, activities_in_pause
from jepsen_like.application.checks.recoveries import Recovery
from jepsen_like.application.checks.rejections import UsualRejections, accepting_since_s
from jepsen_like.application.checks.resumption import Activity, InputTimes, RegularWork, activities_since, processing_resumed_s
from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import End, Observations
from jepsen_like.application.open_transactions import blocked_until_s
from raftkafka.base.errors import ErrorCode


class Obstacle(enum.StrEnum):
    """Why the run cannot tell whether the application has recovered. Each value follows the word "because"."""

    INPUT_ENDED = "the input had ended"
    FEW_INPUTS = "the input file had too few lines left"
    FEW_REPLICAS = "a topic had fewer in-sync replicas than its min.insync.replicas"
    NO_ATTEMPT = "the application did not try to write, and may have had nothing to write"
    OUTPUT_UNREADABLE = "an output command was failing"
    NO_INPUT_ACCEPTED = "no input was accepted"
    NO_WORK = "the application did no work after a fault"
    NO_SPARE_BROKER = "no broker can stay away if a topic has fewer than three replicas, or needs all of them for a write"
    NO_EFFECT = "the fault did not take effect"
    NO_FAILOVER = "some partitions got no new leader"


@attrs.frozen
class Unmeasured:
    """The wait is over without a result. If the application has not even moved a record, further faults would test nothing."""

    obstacle: Obstacle
    has_worked: bool = True


@attrs.frozen
class Waiting:
    """The wait continues. `so_far` would be its result if it ended now."""

    so_far: Recovery


@attrs.frozen(kw_only=True)
class Wait:
    """What the run waits for. `Recovery` explains the fields that it shares with this class."""

    fault_s: float
    absent_nodes: tuple[int, ...] = ()
    follows_failover: bool = True
    needs_commits: bool = False
    """Whether a group that commits rarely must commit too. Every fault would otherwise take a whole commit interval."""
    limit_s: float | None = None
    """Replaces the default limit. The application's usual intervals are added to either."""
    is_stall_allowed: bool = False
    """Whether the run would restart a stalled application and continue."""
    pause: Pause | None = None
    """The pause of the input during the wait."""


@attrs.frozen(kw_only=True)
class InputState:
    """The recent inputs of a run, and what is known about their output."""

    fed: Sequence[FedInput]
    output_s: Mapping[str, float | None] | None = None
    """When each input reached the output. It is None if the inputs need not reach one."""
    needed_count: int = thresholds.RESUMED_INPUT_COUNT
    per_s: float = math.inf
    usual_rejections: UsualRejections | None = None
    """It is None if the run produces the inputs itself, because the brokers accept every record in the end."""
    read_s: float = math.inf
    """When the run last read the outputs."""
    has_output_command: bool = False
    last_absent_s: Mapping[str, float] = attrs.field(factory=dict)
    """For each input that a command has printed, when the last reading began that still lacked it."""
    is_output_failing: bool = False
    has_ended: bool = False
    is_running_low: bool = False

    def undated_output_s(self, since_s: float) -> dict[str, float]:
        """Returns when a command first printed each output that is new since a time, but that the application may have written before."""
        printed_s = {}
        for fed in self.fed:
            done_s = (self.output_s or {}).get(fed.id)
            earliest_s = max(fed.sent_s, self.last_absent_s.get(fed.id, math.inf))
            if done_s is not None and earliest_s < since_s < done_s:
                printed_s[fed.id] = done_s
        return printed_s


def recovery_at(
    seen: Observations, work: RegularWork, inputs: InputState | None, wait: Wait, *, since_s: float, now_s: float
) -> Recovery | Waiting | Unmeasured:
    """Returns the state of a wait that began at `since_s`, when every partition had a leader."""
    measured = seen.measured
    awaits_commits = wait.needs_commits or (measured.commit_interval_s or 0.0) <= thresholds.RARE_COMMITS_S
    if not awaits_commits:
        work = attrs.evolve(work, committed=frozenset())
    if wait.pause is not None and inputs is not None:
        activities = list(activities_in_pause(seen, wait.pause, inputs.fed, inputs.output_s or {}, since_s=since_s, now_s=now_s))
    else:
        activities = [*activities_since(seen, work, since_s), *_input_activities(inputs, since_s)]
    slowest = max(activities, key=lambda each: (each.resumed_s, each.is_due), default=Activity("work", since_s))
    # A process that ends during the wait does not count, or one that crashes again and again would make the wait endless.
    blocked_s = max(0.0, blocked_until_s(seen, now_s, ended_before_s=since_s) - since_s)
    recovery = Recovery(
        fault_s=wait.fault_s,
        absent_nodes=wait.absent_nodes,
        since_s=since_s,
        took_s=max(0.0, min(slowest.resumed_s, now_s) - since_s),
        usual_s=_usual_s(measured, awaits_commits=awaits_commits) + blocked_s + (thresholds.HEARTBEAT_INTERVAL_S if wait.pause else 0.0),
        has_resumed=slowest.resumed_s < math.inf,
        slowest_activity=slowest.text,
        follows_failover=wait.follows_failover,
        has_users_limit=wait.limit_s is not None,
        is_in_pause=wait.pause is not None,
    )

    # After a failover, each partition needs a moment to get new records.
    fed = {send.partition for send in activity.since(seen.inputs, since_s) if send.offset is not None}
    is_fed_everywhere = bool(work.fetched) and work.fetched <= fed
    if now_s - since_s < (thresholds.SAMPLE_S if wait.follows_failover and not is_fed_everywhere else thresholds.REACTION_S):
        return Waiting(recovery)

    has_worked = recovery.is_in_pause or has_worked_since(seen, since_s)
    had_time_to_start = now_s - since_s > blocked_s + activity.return_to_work_s(measured)
    obstacle = None if recovery.has_resumed else _obstacle(seen, inputs, since_s)
    if recovery.has_resumed or obstacle is not None:
        # The next fault needs working instances. While a broker is away or the input is paused, another wait follows.
        is_ready = bool(wait.absent_nodes) or recovery.is_in_pause or (has_worked and not _is_any_instance_starting(seen, now_s))
        if not is_ready and not had_time_to_start:
            return Waiting(attrs.evolve(recovery, slowest_activity="work in every instance"))
        if obstacle is None and (is_ready or has_worked):
            return recovery
        return Unmeasured(obstacle or Obstacle.NO_WORK, has_worked)

    doubt = _doubt(slowest, inputs, wait, since_s=since_s, now_s=now_s)
    # Without a failover, no client waits for a long timeout. Unless the user has said what a stall means, silence then ends the trials,
    # and the final check of the progress decides whether it is an error.
    ends_at_silence = wait.limit_s is None and not wait.is_stall_allowed
    if not wait.follows_failover and had_time_to_start and (doubt is not None or (ends_at_silence and not has_worked)):
        return Unmeasured(doubt or Obstacle.NO_WORK, has_worked)
    if _proven_stall_s(slowest, inputs, wait, since_s=since_s, now_s=now_s) <= _limit_s(wait, inputs, measured) + recovery.usual_s:
        return Waiting(recovery)
    return recovery if doubt is None else Unmeasured(doubt, has_worked)


def needs_reading(seen: Observations, work: RegularWork, inputs: InputState, wait: Wait, *, since_s: float, now_s: float) -> bool:
    """Returns whether a reading of the output commands could end a wait now. An earlier one would only delay the one that can."""
    if not inputs.has_output_command:
        return False
    complete_output_s = None if inputs.output_s is None else {fed.id: fed.accepted_s for fed in inputs.fed}
    best_case = attrs.evolve(inputs, output_s=complete_output_s, last_absent_s={}, read_s=now_s)
    return not isinstance(recovery_at(seen, work, best_case, wait, since_s=since_s, now_s=now_s), Waiting)


def has_worked_since(seen: Observations, begin_s: float) -> bool:
    """Returns whether the application has moved records since a time. One that produces all the time must have produced.

    Fetches alone would prove too little, because a library may keep prefetching for an application that hangs.
    """
    if activity.produces_steadily(seen.measured):
        return any(not send.has_failed for send in activity.since(seen.sends, begin_s))
    return any(True for _ in activity.moves_since(seen, begin_s))


def _usual_s(measured: Measurements, *, awaits_commits: bool) -> float:
    """Returns how long the application may need to show all its work without any fault."""
    usual_s = (measured.output_delay_s or 0.0) + (measured.send_interval_s or 0.0)
    if awaits_commits:
        usual_s += thresholds.STUCK_COMMIT_INTERVALS * (measured.commit_interval_s or 0.0)
    return usual_s


def _proven_stall_s(missing: Activity, inputs: InputState | None, wait: Wait, *, since_s: float, now_s: float) -> float:
    """Returns for how long some work has certainly been missing. The brokers see a request at once, but only a reading shows an output."""
    if inputs is None or inputs.output_s is None or not missing.is_output:
        return now_s - since_s
    # Undated output proves no recovery, but the application may have just written it. In a pause, it counts like any other output.
    written_s = since_s if wait.pause else max(inputs.undated_output_s(since_s).values(), default=since_s)
    return min(now_s, inputs.read_s) - written_s


def _limit_s(wait: Wait, inputs: InputState | None, measured: Measurements) -> float:
    """Returns the limit of a wait. A short one leaves the time for an instance to start, and for the run to send enough inputs."""
    if wait.limit_s is None:
        return thresholds.RECOVERY_LIMIT_S
    limit_s = wait.limit_s if wait.follows_failover else max(wait.limit_s, activity.return_to_work_s(measured))
    if inputs is None:
        return limit_s
    window = inputs.usual_rejections.window if inputs.usual_rejections else 0
    return limit_s + max(inputs.needed_count, window) / inputs.per_s


def _input_activities(inputs: InputState | None, since_s: float) -> Iterator[Activity]:
    """Yields when the inputs were accepted again and, if they must, reached the output again."""
    if inputs is None:
        return
    awaited = inputs.fed
    if inputs.usual_rejections is not None:
        yield Activity("stop rejecting some of its inputs", accepting_since_s(inputs.fed, inputs.usual_rejections, since_s))
        awaited = [fed for fed in inputs.fed if fed.accepted_s is not None]
    undated_s = inputs.undated_output_s(since_s)
    times = []
    for fed in awaited:
        done_s = fed.accepted_s if inputs.output_s is None else inputs.output_s.get(fed.id)
        if done_s is None or fed.id in undated_s:
            done_s = math.inf
        elif done_s > since_s and inputs.last_absent_s.get(fed.id, math.inf) < done_s:
            # The run knows only when it has read this output, so it assumes the earliest time at which the application can have written it.
            done_s = max(inputs.last_absent_s[fed.id], fed.sent_s)
        times.append(InputTimes(fed.sent_s, done_s))
    resumed_s = processing_resumed_s(times, since_s, count=inputs.needed_count)
    if inputs.output_s is None:
        yield Activity("accept its input", resumed_s)
    else:
        yield Activity("write the output of all new inputs", resumed_s, is_output=True)


def _is_any_instance_starting(seen: Observations, now_s: float) -> bool:
    """Returns whether an instance is down, starting, or not back at work after a pause. One that has had its time no longer counts."""
    earliest_s = now_s - activity.return_to_work_s(seen.measured)
    for process in seen.latest_processes():
        if process.end is not None:
            has_finished = process.end is End.EXITED and not process.exit_code and not process.pauses
            if process.until_s > earliest_s and not has_finished:
                return True
            continue
        running_since_s = process.pauses[-1][1] if process.pauses else process.at_s
        if running_since_s > earliest_s and not activity.is_at_work(seen, process, since_s=running_since_s, now_s=now_s):
            return True
    return False


def _obstacle(seen: Observations, inputs: InputState | None, since_s: float) -> Obstacle | None:
    """Returns why further waiting is useless through no fault of the application, if it is."""
    if inputs is not None and inputs.has_ended:
        return Obstacle.INPUT_ENDED
    if inputs is not None and inputs.is_running_low:
        return Obstacle.FEW_INPUTS
    settled_s = since_s + thresholds.SLOW_NOTICE_S
    sends = (*activity.since(seen.sends, settled_s), *activity.since(seen.inputs, settled_s))
    if any(send.error == ErrorCode.NOT_ENOUGH_REPLICAS for send in sends):
        return Obstacle.FEW_REPLICAS
    return None


def _doubt(missing: Activity, inputs: InputState | None, wait: Wait, *, since_s: float, now_s: float) -> Obstacle | None:
    """Returns why work that has not resumed may have a cause outside the application, if it may."""
    if not missing.is_due:
        return Obstacle.NO_ATTEMPT
    if inputs is None:
        return None
    if inputs.is_output_failing:
        return Obstacle.OUTPUT_UNREADABLE
    recent_s = max(since_s, now_s - thresholds.PENDING_INPUTS_S)
    if wait.pause is None and not any((fed.accepted_s or 0.0) > recent_s for fed in inputs.fed):
        return Obstacle.NO_INPUT_ACCEPTED
    return None
