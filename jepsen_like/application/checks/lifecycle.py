"""Checks how the application's processes ended."""

from __future__ import annotations

import signal
from collections.abc import Iterator

from jepsen_like.application import kinds
from jepsen_like.application.activity import between, of_instance, produces_steadily
from jepsen_like.application.checks.violations import violation_before_exit
from jepsen_like.application.findings import Incident, fault_before, fault_during
from jepsen_like.application.observations import NORMAL_CODES, End, FaultSpan, Observations, Process, Request, error_name
from jepsen_like.application.thresholds import BEFORE_EXIT_S, EXIT_AFTER_OUTAGE_S, FENCED_S, GRACE_S
from raftkafka.base.errors import ErrorCode
from raftkafka.faults.kinds import KINDS
from raftkafka.protocol.api_keys import ApiKey

_FENCING_CODES = (
    ErrorCode.UNKNOWN_MEMBER_ID,
    ErrorCode.FENCED_MEMBER_EPOCH,
    ErrorCode.FENCED_INSTANCE_ID,
    ErrorCode.PRODUCER_FENCED,
    ErrorCode.INVALID_PRODUCER_EPOCH,
)
_LONG_INSTANCE_FAULTS = ("kill-instance-in-outage", "pause-instance")
_SIGNAL_BASE = 128
"""A shell, the JVM and a container engine report a signal as this number plus that of the signal."""
COMPOSE_CANCELLED = 130
"""Docker Compose exits with this code after SIGTERM, even if every container has shut down gracefully."""
_GRACEFUL_CODES = (0, -signal.SIGTERM, _SIGNAL_BASE + signal.SIGTERM, COMPOSE_CANCELLED)
_KILLED_BY_ENGINE = _SIGNAL_BASE + signal.SIGKILL
"""The exit code of a container that `docker stop` had to kill."""
SURVIVOR_ADVICE = "The run cannot stop it, so stop it yourself. If it runs in a container, name that with --container next time."


def check_processes(seen: Observations) -> Iterator[Incident]:
    """Finds crashes, exits for good, and shutdowns that failed or did not happen."""
    for process in seen.processes:
        if process.end is End.STOPPED:
            yield from _check_shutdown(seen, process)
        elif process.end is End.EXITED and process.may_fail:
            yield from _check_exit_in_outage(seen, process)
        elif process.end is End.EXITED and not is_fenced_zombie(seen, process):
            if not process.exit_code:
                yield from _check_successful_exit(seen, process)
            elif not _was_restarted_after_forced_abort(seen, process):
                yield from _check_crash(seen, process)


def has_just_resumed(process: Process) -> bool:
    """Whether a process ended soon after a pause."""
    return any(process.until_s < resumed_s + FENCED_S for _, resumed_s in process.pauses)


def is_fenced_zombie(seen: Observations, process: Process) -> bool:
    """Whether a pause explains the exit of a process. Once the next fault has begun, only an error that fences the process shows that."""
    if not has_just_resumed(process):
        return False
    _, resumed_s = process.pauses[-1]
    has_next_fault_begun = any(resumed_s < fault.at_s < process.until_s for fault in seen.faults)
    if not has_next_fault_begun:
        return True
    failed = _last_failed_request(seen, process)
    return failed is not None and failed.error in _FENCING_CODES


def _was_restarted_after_forced_abort(seen: Observations, process: Process) -> bool:
    """Whether a process failed because its last transaction got an error that no client can retry, and was then restarted.

    The run injects that error to make a transaction abort. Exiting is a correct reaction, and it is the default of Kafka Streams.
    """
    if not any(other.instance == process.instance and other.at_s > process.at_s for other in seen.processes):
        return False
    sends = of_instance(seen, process.instance, between(seen.sends, process.at_s, process.until_s))
    rejected = [send for send in sends if send.header.is_transactional and send.error == ErrorCode.UNKNOWN_SERVER_ERROR]
    if not rejected:
        return False
    last = rejected[-1]
    # Batches for other partitions may still be in flight, so only this partition shows that the process has recovered.
    return not any(send.partition == last.partition and send.at_s > last.at_s and send.is_acknowledged for send in sends)


def _check_crash(seen: Observations, process: Process) -> Iterator[Incident]:
    """Reports a process that has failed, and also that the application gave up if this was the last of several failures."""
    fault = fault_before(seen.faults, process.until_s)
    yield _exit_incident(seen, process, kinds.CRASHED, fault, at_s=process.until_s)
    starts = [other for other in seen.processes if other.instance == process.instance]
    failure_count = sum(start.end is End.EXITED and not start.may_fail for start in starts)
    if process is starts[-1] and failure_count > 1:
        example = f"{_subject(seen, process)} had failed {failure_count} times, and the run ended."
        yield Incident(kind=kinds.GAVE_UP, client=None, fault=fault, at_s=process.until_s, example=example)


def _check_exit_in_outage(seen: Observations, process: Process) -> Iterator[Incident]:
    """Reports a process that gave up in an outage of the brokers. The long faults of an instance are meant to outlast its timeouts.

    An exit long after the outage is an error: the client was stuck on a healthy cluster until a timeout, and only the restart cured it.
    """
    earlier = [fault for fault in seen.faults if fault.at_s <= process.until_s]
    outages = [fault for fault in earlier if KINDS[fault.kind].excuses_exits or fault.is_prolonged]
    is_in_long_fault = any(fault.kind in _LONG_INSTANCE_FAULTS and process.until_s <= fault.until_s for fault in earlier)
    was_restarted = any(other.instance == process.instance and other.at_s > process.at_s for other in seen.processes)
    has_finished = not process.exit_code and not was_restarted
    if has_finished:
        return
    if (violation := violation_before_exit(seen, process)) is not None:
        yield _exit_incident(seen, process, kinds.BROKE_PROTOCOL, fault_before(seen.faults, process.until_s), f". {violation}")
        return
    if is_in_long_fault or not earlier:
        return
    latest = earlier[-1]
    if latest.disturbs_restart and not any(outage.trial == latest.trial for outage in outages):
        kind = kinds.CRASHED if _had_started(seen, process) else kinds.FAILED_START
        yield _exit_incident(seen, process, kind, latest)
    elif outages:
        outage = max(outages, key=lambda fault: fault.until_s)
        late_s = process.until_s - outage.until_s
        if late_s > EXIT_AFTER_OUTAGE_S:
            yield _exit_incident(seen, process, kinds.CRASHED, outage, f", {late_s:.0f} s after the cluster had recovered")
        else:
            yield _exit_incident(seen, process, kinds.EXITED_IN_OUTAGE, outage)


def _had_started(seen: Observations, process: Process) -> bool:
    """Returns whether a process had fetched and produced records, as far as the application does each."""
    successes = [send for send in between(seen.sends, process.at_s, process.until_s) if not send.has_failed]
    has_produced = bool(of_instance(seen, process.instance, successes)) or not produces_steadily(seen.measured)
    has_fetched = bool(of_instance(seen, process.instance, between(seen.deliveries, process.at_s, process.until_s))) or not seen.deliveries
    return has_produced and has_fetched


def _exit_incident(
    seen: Observations, process: Process, kind: kinds.Kind, fault: FaultSpan | None, remark: str = "", *, at_s: float | None = None
) -> Incident:
    example = f"{_subject(seen, process)} {_exit_text(process.exit_code or 0)}{remark}."
    return Incident(
        kind=kind, client=None, fault=fault, at_s=at_s, example=example + _last_error_text(seen, process) + _output_text(process)
    )


def _check_successful_exit(seen: Observations, process: Process) -> Iterator[Incident]:
    """Reports a process that exited with code 0 during a fault while the run was feeding it. A supervisor may not restart it."""
    fault = fault_during(seen.faults, process.until_s, process.until_s)
    if fault is not None and seen.inputs:
        yield _exit_incident(seen, process, kinds.GAVE_UP, fault, " although its input continued", at_s=process.until_s)


def _check_shutdown(seen: Observations, process: Process) -> Iterator[Incident]:
    """Reports a process that failed after SIGTERM, or had to be killed."""
    if process.has_survived:
        kind = kinds.IGNORED_SIGTERM
        outcome = f"its command ended, but its clients kept sending requests. {SURVIVOR_ADVICE}"
    elif process.exit_code in _GRACEFUL_CODES:
        return
    elif process.exit_code is None:
        kind = kinds.IGNORED_SIGTERM
        outcome = f"was killed {GRACE_S:.0f} s later."
    elif process.exit_code == _KILLED_BY_ENGINE:
        kind = kinds.IGNORED_SIGTERM
        outcome = f"had to be killed (exit code {_KILLED_BY_ENGINE})."
    else:
        kind = kinds.FAILED_SHUTDOWN
        outcome = f"{_exit_text(process.exit_code)}.{_output_text(process)}"
    fault = fault_during(seen.faults, process.until_s, process.until_s)
    if kind is kinds.FAILED_SHUTDOWN and fault is not None and fault.disturbs_restart:
        kind = kinds.DISTURBED_SHUTDOWN
    is_fault_of_instance = fault is not None and (fault.instance is not None or fault.disturbs_restart)
    yield Incident(
        kind=kind,
        client=None,
        fault=fault if is_fault_of_instance else None,
        example=f"{_subject(seen, process)} got SIGTERM, and {outcome}",
    )


def _last_failed_request(seen: Observations, process: Process) -> Request | None:
    """Returns the last request of a process that got an error shortly before the process ended."""
    for request in reversed(between(seen.requests, process.until_s - BEFORE_EXIT_S, process.until_s)):
        if request.connection.instance == process.instance and request.error not in NORMAL_CODES:
            return request
    return None


def _subject(seen: Observations, process: Process) -> str:
    """Returns the beginning of a sentence about the end of a process."""
    has_several_instances = any(other.instance > 1 for other in seen.processes)
    name = f"instance {process.instance}" if has_several_instances else "it"
    return f"At {seen.when(process.until_s)}, {name}"


def _exit_text(exit_code: int) -> str:
    return f"exited with code {exit_code}" if exit_code >= 0 else f"was killed by signal {-exit_code}"


def _output_text(process: Process) -> str:
    return f" Its last output was: {process.last_output}" if process.last_output else ""


def _last_error_text(seen: Observations, process: Process) -> str:
    failed = _last_failed_request(seen, process)
    if failed is None:
        return ""
    return f" The last error response was {error_name(failed.error)} to a {ApiKey(failed.api_key).name} request of {failed.client}."
