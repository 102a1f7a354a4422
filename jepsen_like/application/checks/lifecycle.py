"""Checks how the application's processes ended."""

from __future__ import annotations

import signal
from collections.abc import Iterator

from jepsen_like.application import kinds
from jepsen_like.application.findings import Incident, fault_during
from jepsen_like.application.observations import NORMAL_CODES, End, Observations, Process, Request, error_name
from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey

GRACE_S = 10.0
"""How long a process gets between SIGTERM and SIGKILL."""
FENCED_S = 15.0
"""A zombie learns within this time that it was fenced. Exiting is then correct."""
_BEFORE_CRASH_S = 5.0
_FENCING_CODES = (
    ErrorCode.UNKNOWN_MEMBER_ID,
    ErrorCode.FENCED_MEMBER_EPOCH,
    ErrorCode.FENCED_INSTANCE_ID,
    ErrorCode.PRODUCER_FENCED,
    ErrorCode.INVALID_PRODUCER_EPOCH,
)
_GRACEFUL_CODES = (0, -signal.SIGTERM, 128 + signal.SIGTERM)


def check_processes(seen: Observations) -> Iterator[Incident]:
    """Finds crashes, exits for good, and shutdowns that failed or did not happen."""
    for process in seen.processes:
        name = f"instance {process.instance}" if any(each.instance > 1 for each in seen.processes) else "it"
        at_s, code = process.until_s, process.exit_code
        output = f" Its last output was: {process.last_output}" if process.last_output else ""
        fault = fault_during(seen.faults, at_s, at_s)
        if process.end is End.EXITED and is_fenced_zombie(seen, process):
            continue
        if process.end is End.EXITED and code:
            yield Incident(
                kind=kinds.CRASHED if seen.requests else kinds.NEVER_CONNECTED,
                client=None,
                fault=fault or fault_during(seen.faults, at_s - _BEFORE_CRASH_S, at_s),
                example=f"At {seen.when(at_s)}, {name} {_exit_text(code)}.{_last_error(seen, process)}{output}",
            )
            own = [each for each in seen.processes if each.instance == process.instance]
            if process is own[-1] and any(each.end is End.EXITED for each in own[:-1]):
                example = f"At {seen.when(at_s)}, {name} had failed {sum(each.end is End.EXITED for each in own)} times, and the run ended."
                yield Incident(kind=kinds.GAVE_UP, client=None, fault=fault, example=example)
        elif process.end is End.EXITED and fault is not None and seen.inputs:
            example = f"At {seen.when(at_s)}, {name} exited with code 0 although its input continued.{_last_error(seen, process)}{output}"
            yield Incident(kind=kinds.GAVE_UP, client=None, fault=fault, example=example)
        elif process.end is End.STOPPED and code not in _GRACEFUL_CODES:
            how = f"was killed {GRACE_S:.0f} s later." if code is None else f"{_exit_text(code)}.{output}"
            yield Incident(
                kind=kinds.IGNORED_SIGTERM if code is None else kinds.FAILED_SHUTDOWN,
                client=None,
                fault=fault if fault is not None and fault.instance else None,
                example=f"At {seen.when(at_s)}, {name} got SIGTERM, and {how}",
            )


def has_just_resumed(process: Process) -> bool:
    """Whether a process ended soon after a pause."""
    return any(process.until_s < resumed_s + FENCED_S for _, resumed_s in process.pauses)


def is_fenced_zombie(seen: Observations, process: Process) -> bool:
    """Whether the pause explains an exit. Once the next fault has begun, only an error that fences the process shows that."""
    if not has_just_resumed(process):
        return False
    failed = _last_failed(seen, process)
    is_disturbed = any(process.pauses[-1][1] < each.at_s < process.until_s for each in seen.faults)
    return not is_disturbed or (failed is not None and failed.error in _FENCING_CODES)


def _exit_text(code: int) -> str:
    return f"exited with code {code}" if code > 0 else f"was killed by signal {-code}"


def _last_failed(seen: Observations, process: Process) -> Request | None:
    recent = (each for each in reversed(seen.requests) if process.until_s - _BEFORE_CRASH_S < each.at_s <= process.until_s)
    return next((each for each in recent if each.error not in NORMAL_CODES and each.connection.instance == process.instance), None)


def _last_error(seen: Observations, process: Process) -> str:
    if (last := _last_failed(seen, process)) is None:
        return ""
    return f" The last error response was {error_name(last.error)} to a {ApiKey(last.api_key).name} request of {last.client}."
