"""Runs all checks, and combines their results into a verdict with one section per client id."""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

import attrs

from jepsen_like.application import findings
from jepsen_like.application.checks.consumers import check_consumers
from jepsen_like.application.checks.members import check_members
from jepsen_like.application.checks.producers import check_producers
from jepsen_like.application.checks.stalls import Stall, check_stalls, measure_stalls
from jepsen_like.application.checks.storms import check_storms
from jepsen_like.application.findings import Finding, Incident, Severity, counted, fault_during, findings_of
from jepsen_like.application.observations import FaultSpan, Observations, Request, error_name, grouped
from jepsen_like.application.traits import TRAIT_ORDER
from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey

LIMITS = (
    "What the application did with a record. Fetched does not mean processed, so a commit before processing looks correct, "
    "and prefetched records that a rebalance discards count as delivered.",
    "Records that never reached a broker, and whether the application noticed an error response.",
    "Whether a response reached the application. A record counts as acknowledged once the broker has sent the response.",
    "Whether the application meant to send equal records, or to move its offsets. Only repeats after a failed attempt count as duplicates.",
    "Which process is which. Processes that share a client id count as one client, and one can hide the mistakes of another.",
    "Settings that are not sent to a broker, such as retries, backoffs and automatic commits.",
    "Side effects, such as database writes. Check them with --verify.",
)
"""What a broker cannot know. Every report says so."""

_DATA_KEYS = frozenset({ApiKey.PRODUCE, ApiKey.FETCH, ApiKey.SHARE_FETCH})
_INCIDENTAL_KEYS = frozenset({ApiKey.API_VERSIONS, ApiKey.METADATA, ApiKey.FIND_COORDINATOR, ApiKey.LIST_OFFSETS})
_NORMAL_CODES = (ErrorCode.NONE, ErrorCode.MEMBER_ID_REQUIRED)
_OWN_CLIENT_PREFIX = "raftkafka"
_BEFORE_CRASH_S = 5.0


class Result(enum.Enum):
    """The result of a run. It is unknown if no error was found, but the run could not have shown one."""

    PASSED = "passed"
    FAILED = "failed"
    UNKNOWN = "unknown"


@attrs.frozen(kw_only=True)
class Ending:
    """How the application and the check ended. An exit code is negative for a signal."""

    exit_code: int | None = None
    """The application's exit code if it exited before it was told to stop."""
    killed_after_s: float | None = None
    """How long after SIGTERM the application was killed, if it had to be."""
    last_output: str = ""
    verify_failure: str = ""
    doubts: Sequence[str] = ()
    """What went wrong with the run itself."""


@attrs.frozen(kw_only=True)
class Criteria:
    """What makes a run fail, and whether it is meaningless without a fault."""

    max_outage_s: float | None = None
    fail_on: Severity = Severity.ERROR
    needs_faults: bool = True

    def fails(self, finding: Finding) -> bool:
        return finding.kind.severity is Severity.ERROR or self.fail_on is Severity.WARNING


@attrs.frozen(kw_only=True)
class ClientSection:
    """Everything about one client id. `active_s` holds the times at which it produced or fetched records successfully."""

    client: str
    settings: Mapping[str, Sequence[str]]
    totals: Mapping[str, int]
    errors: Mapping[str, int]
    findings: Sequence[Finding]
    stalls: Sequence[Stall]
    notes: Sequence[str]
    active_s: Sequence[float]


@attrs.frozen(kw_only=True)
class Verdict:
    """The result of the analysis. `findings` holds those of the whole application, and then those of every client."""

    result: Result
    reason: str
    criteria: Criteria
    findings: Sequence[Finding]
    clients: Sequence[ClientSection]
    faults: Sequence[FaultSpan]
    doubts: Sequence[str]
    start_s: float
    end_s: float

    @property
    def exit_code(self) -> int:
        return {Result.PASSED: 0, Result.FAILED: 1, Result.UNKNOWN: 3}[self.result]


def analyze(seen: Observations, ending: Ending, criteria: Criteria) -> Verdict:
    """Returns the verdict on a run."""
    requests = {client: own for client, own in grouped(seen.requests, lambda each: each.client).items() if _is_application(client, own)}
    producers, stalls = check_producers(seen), measure_stalls(seen)
    incidents = [
        *_process_incidents(seen, ending, requests),
        *producers.incidents,
        *check_consumers(seen),
        *check_members(seen),
        *check_stalls(seen, stalls, max_outage_s=criteria.max_outage_s),
        *(each for each in check_storms(seen) if each.client in requests),
    ]
    found = findings_of(incidents)
    parts = _by_client(seen, requests)
    clients = [_section(parts[client], client, found, stalls, producers.notes.get(client, [])) for client in sorted(requests)]
    doubts = [*ending.doubts, *seen.gaps, *_untested(seen, criteria)]
    errors = sum(each.kind.severity is Severity.ERROR for each in found)
    reason = f"{counted(errors, 'error')} and {counted(len(found) - errors, 'warning')}" if found else "No findings"
    reason += f" for {counted(len(clients), 'client')} under {counted(len(seen.faults), 'fault')}."
    if any(map(criteria.fails, found)):
        result = Result.FAILED
    elif doubts:
        result, reason = Result.UNKNOWN, doubts.pop(0)
    else:
        result = Result.PASSED
    return Verdict(
        result=result,
        reason=reason,
        criteria=criteria,
        findings=[*(each for each in found if each.client is None), *(each for section in clients for each in section.findings)],
        clients=clients,
        faults=seen.faults,
        doubts=doubts,
        start_s=seen.start_s,
        end_s=seen.end_s,
    )


def data_requests(seen: Observations) -> list[Request]:
    """Returns the requests that produce or fetch records."""
    return [each for each in seen.requests if each.api_key in _DATA_KEYS]


def _is_application(client: str, requests: Sequence[Request]) -> bool:
    """The run itself queries the brokers too. The application may use raftkafka's tools, so the client id alone does not decide."""
    return not client.startswith(_OWN_CLIENT_PREFIX) or any(each.api_key not in _INCIDENTAL_KEYS for each in requests)


def _untested(seen: Observations, criteria: Criteria) -> Iterator[str]:
    requests = data_requests(seen)
    if not requests:
        yield "No client produced or fetched records. The application must connect to the brokers in KAFKA_BOOTSTRAP_SERVERS."
    elif criteria.needs_faults and not (seen.faults and requests[-1].at_s >= seen.faults[0].at_s):
        yield "The application stopped producing and fetching before the first fault. Let it work until it gets SIGTERM."


def _process_incidents(seen: Observations, ending: Ending, requests: Mapping[str, Sequence[Request]]) -> Iterator[Incident]:
    if ending.exit_code:
        how = f"exited with code {ending.exit_code}" if ending.exit_code > 0 else f"was killed by signal {-ending.exit_code}"
        example = f"At {seen.when(seen.end_s)}, it {how}."
        failed = [
            each
            for own in requests.values()
            for each in own
            if each.error not in _NORMAL_CODES and each.at_s > seen.end_s - _BEFORE_CRASH_S
        ]
        if failed:
            last = max(failed, key=lambda each: each.at_s)
            example += f" The last error response was {error_name(last.error)} to a {ApiKey(last.api_key).name} request of {last.client}."
        example += f" Its last output was: {ending.last_output}" if ending.last_output else ""
        fault = fault_during(seen.faults, seen.end_s, seen.end_s) or fault_during(seen.faults, seen.end_s - _BEFORE_CRASH_S, seen.end_s)
        yield Incident(kind=findings.CRASHED if requests else findings.NEVER_CONNECTED, client=None, fault=fault, example=example)
    if ending.killed_after_s is not None:
        example = f"It was killed {ending.killed_after_s:.0f} s after SIGTERM."
        yield Incident(kind=findings.IGNORED_SIGTERM, client=None, fault=None, example=example)
    if ending.verify_failure:
        yield Incident(kind=findings.VERIFY_FAILED, client=None, fault=None, example=ending.verify_failure)


def _by_client(seen: Observations, requests: Mapping[str, list[Request]]) -> dict[str, Observations]:
    """Returns for each client id the observations with only its requests, sends, deliveries and commits."""
    sends, commits = grouped(seen.sends, lambda each: each.client), grouped(seen.commits, lambda each: each.client)
    deliveries = grouped(seen.deliveries, lambda each: each.client)
    return {
        client: attrs.evolve(seen, requests=own, sends=sends[client], deliveries=deliveries[client], commits=commits[client])
        for client, own in requests.items()
    }


def _section(seen: Observations, client: str, found: Sequence[Finding], stalls: Sequence[Stall], notes: Sequence[str]) -> ClientSection:
    traits = seen.traits.get(client, {})
    own = [each for each in found if each.client == client]
    requests, sends, deliveries = seen.requests, seen.sends, seen.deliveries
    share = seen.shares.get(client)
    totals = {
        "records acknowledged": sum(each.header.record_count for each in sends if each.is_acknowledged),
        "records sent with acks=0": sum(each.header.record_count for each in sends if not each.acks),
        "retries recognized by the broker": sum(each.is_acknowledged and each.offset is None for each in sends),
        "offsets fetched": sum(each.end_offset - each.start_offset for each in deliveries),
        "commits": sum(not each.error for each in seen.commits),
        "records acquired": share.acquired if share else 0,
        "records acquired again": share.redelivered if share else 0,
    }
    shared_s = [each.responded_s for each in requests if each.api_key == ApiKey.SHARE_FETCH and each.responded_s and not each.error]
    return ClientSection(
        client=client,
        settings={name: sorted(traits[name]) for name in TRAIT_ORDER if name in traits},
        totals={name: count for name, count in totals.items() if count},
        errors=dict(Counter(error_name(each.error) for each in requests if each.error not in _NORMAL_CODES).most_common()),
        findings=own,
        stalls=[each for each in stalls if each.client == client],
        notes=[*notes, *_risks(traits, own)],
        active_s=[*(each.at_s for each in sends if each.is_acknowledged or not each.acks), *(each.at_s for each in deliveries), *shared_s],
    )


def _risks(traits: Mapping[str, set[str]], found: Sequence[Finding]) -> Iterator[str]:
    """Yields the settings that allow an error which this run did not show."""
    names = {each.kind.name for each in found}
    for acks, kind in (("0", findings.LOST_WITH_ACKS_0), ("1", findings.LOST_WITH_ACKS_1)):
        if acks in traits.get("acks", ()) and kind.name not in names:
            yield f"No loss was seen in this run, but acks={acks} allows it when a leader fails. acks=all prevents it."
    if "off" in traits.get("idempotence", ()) and traits["acks"] != {"0"} and findings.DUPLICATED.name not in names:
        yield "No duplicate was seen in this run, but a retry without enable.idempotence=true can cause one."
