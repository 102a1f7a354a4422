"""Describes a job that did not finish. CI keeps only the message of a failed test, so the message must be enough to find the cause."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from jepsen_like.application.observations import Request, error_name, grouped
from raftkafka.protocol.api_keys import ApiKey
from tests.advice.programs import LOG_FILE, STACKS_FILE

_REQUESTS_PER_API = 4
"""The limit is for each API, because Fetch and Heartbeat requests would otherwise displace all others."""
_WITHOUT_OUTCOME = (ApiKey.API_VERSIONS, ApiKey.METADATA, ApiKey.FIND_COORDINATOR)
"""The brokers do not capture the responses of these APIs."""
_LOG_LINES = 40
_STACK_LINES = 400


def describe_unfinished(name: str, requests: Sequence[Request], directory: Path) -> str:
    """Returns the message for a job with these requests, whose driver ran in `directory`."""
    log = _lines_of(directory / LOG_FILE)
    sections = {
        "Its last requests of each API that the brokers capture (SyncGroup is not among them)": _last_requests(requests),
        "The last lines of the driver's log that name it": [line for line in log if name in line][-_LOG_LINES:],
        "The end of the driver's log": log[-_LOG_LINES:],
        "The driver's stacks when it was stopped": _lines_of(directory / STACKS_FILE)[:_STACK_LINES],
    }
    message = [f"{name} did not finish. The files of its driver are in {directory}."]
    for title, lines in sections.items():
        message += ["", f"{title}:", *(lines or ["(none)"])]
    return "\n".join(message)


def _lines_of(path: Path) -> list[str]:
    return path.read_text(errors="replace").splitlines() if path.exists() else []


def _last_requests(requests: Sequence[Request]) -> list[str]:
    if not requests:
        return []
    start_s = min(request.at_s for request in requests)
    by_api = grouped(requests, lambda request: request.api_key)
    shown = [request for of_api in by_api.values() for request in of_api[-_REQUESTS_PER_API:]]
    shown.sort(key=lambda request: request.at_s)
    return [f"{request.at_s - start_s:8.3f} s  {ApiKey(request.api_key).name}: {_outcome(request)}" for request in shown]


def _outcome(request: Request) -> str:
    if request.api_key in _WITHOUT_OUTCOME:
        return "received"
    if request.responded_s is None:
        return "no response"
    result = error_name(request.error) if request.error else "success"
    return f"{result} after {request.responded_s - request.at_s:.3f} s"
