"""The kinds of finding with their advice, and how a finding is attributed to a fault."""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

import attrs

from jepsen_like.application.observations import FaultSpan, grouped
from raftkafka.faults.kinds import SECTIONS

AFTER_RECOVERY_S = 1.0
"""Clients react to a fault for a little longer than the cluster needs to recover from it."""
_CLIENT_FAULTS = frozenset(next(kinds for kinds in SECTIONS.values() if "drop-response" in kinds))


class Severity(enum.Enum):
    """An error means that records were lost, duplicated or skipped, or that the application failed. A warning is allowed by Kafka."""

    ERROR = "error"
    WARNING = "warning"


@attrs.frozen(kw_only=True)
class Advice:
    """How to prevent a finding, with the settings of librdkafka (and the clients built on it) and of the Java client."""

    text: str
    librdkafka: str = ""
    java: str = ""


@attrs.frozen(kw_only=True)
class Kind:
    """A kind of finding. `summary` follows the number of occurrences, and `unit` names what is counted."""

    name: str
    severity: Severity
    unit: str
    summary: str
    advice: Advice
    without_fault: str = "none is needed"
    """What a report says in place of the fault."""


@attrs.frozen(kw_only=True)
class Incident:
    """One occurrence that a check has found. `client` is None if it concerns the whole application."""

    kind: Kind
    client: str | None
    fault: FaultSpan | None
    example: str
    count: int = 1


@attrs.frozen(kw_only=True)
class Finding:
    """All incidents of one kind and client id. `faults` holds the count for each fault, and None stands for no fault."""

    kind: Kind
    client: str | None
    count: int
    faults: Sequence[tuple[FaultSpan | None, int]]
    example: str

    @property
    def summary(self) -> str:
        return f"{counted(self.count, self.kind.unit)} {self.kind.summary}" if self.kind.unit else self.kind.summary


def findings_of(incidents: Iterable[Incident]) -> list[Finding]:
    """Merges incidents into findings, with errors first. The example is the first incident."""
    findings = []
    for (kind, client), group in grouped(incidents, lambda each: (each.kind, each.client)).items():
        counts: Counter[FaultSpan | None] = Counter()
        for each in group:
            counts[each.fault] += each.count
        findings.append(Finding(kind=kind, client=client, count=counts.total(), faults=list(counts.items()), example=group[0].example))
    return sorted(findings, key=lambda each: each.kind.severity is Severity.WARNING)


def fault_during(faults: Sequence[FaultSpan], begin_s: float, end_s: float) -> FaultSpan | None:
    """Returns the fault that explains a period: the latest one that was active at its start, or else the first one that began within it."""
    return next(iter(_candidates(faults, begin_s, end_s)), None)


def cause_of_leader_change(faults: Sequence[FaultSpan], at_s: float, *, old_leader: int) -> FaultSpan | None:
    """Among overlapping faults, prefers one that affects the old leader. A fault between clients and brokers moves no leader."""
    candidates = [each for each in _candidates(faults, at_s, at_s) if each.kind not in _CLIENT_FAULTS]
    return min(candidates, key=lambda each: (each.until_s < at_s, old_leader not in each.nodes), default=None)


def cause_of_retry(faults: Sequence[FaultSpan], begin_s: float, end_s: float, *, node_id: int) -> FaultSpan | None:
    """Among overlapping faults, prefers one that affects the node's responses."""
    candidates = _candidates(faults, begin_s, end_s)
    return min(
        candidates, key=lambda each: (each.until_s < begin_s, node_id not in each.nodes, each.kind not in _CLIENT_FAULTS), default=None
    )


def without_coincidences(incidents: Iterable[Incident]) -> Iterator[Incident]:
    """If a client makes a mistake while the cluster is healthy, the faults that were active at other times are not its cause."""
    for own in grouped(incidents, lambda each: each.client).values():
        needs_fault = all(each.fault is not None for each in own)
        yield from (each if needs_fault else attrs.evolve(each, fault=None) for each in own)


def _candidates(faults: Sequence[FaultSpan], begin_s: float, end_s: float) -> list[FaultSpan]:
    active = [each for each in faults if each.at_s <= begin_s <= each.until_s]
    later = [each for each in faults if begin_s < each.at_s <= end_s]
    recent = [each for each in faults if each.until_s < begin_s <= each.until_s + AFTER_RECOVERY_S]
    return [*reversed(active), *later, *reversed(recent)]


def counted(count: int, unit: str) -> str:
    """Returns, for example, `1 record` or `1,200 records`."""
    return f"{count:,} {unit}{'' if count == 1 else 's'}"


def _both(text: str, settings: str) -> Advice:
    return Advice(text=text, librdkafka=settings, java=settings)


def _error(name: str, unit: str, summary: str, advice: Advice) -> Kind:
    return Kind(name=name, severity=Severity.ERROR, unit=unit, summary=summary, advice=advice)


def _warning(name: str, unit: str, summary: str, advice: Advice) -> Kind:
    return Kind(name=name, severity=Severity.WARNING, unit=unit, summary=summary, advice=advice)


LOST_WITH_ACKS_1 = _error(
    "acknowledged-records-lost",
    "record",
    "acknowledged and later truncated",
    _both("With acks=1, the leader acknowledges records that no follower has yet. Wait for all in-sync replicas.", "acks=all"),
)
LOST_WITH_ACKS_ALL = attrs.evolve(
    LOST_WITH_ACKS_1,
    advice=Advice(
        text="The producer already uses acks=all, and no client setting prevents this. Give the topic replication.factor=3, "
        "min.insync.replicas=2 and unclean.leader.election.enable=false, and do not force unclean elections."
    ),
)
LOST_WITH_ACKS_0 = _error(
    "unacknowledged-records-lost",
    "record",
    "sent with acks=0 and lost",
    _both("With acks=0, the producer never learns of a failure. Wait for all in-sync replicas.", "acks=all"),
)
DUPLICATED = _error(
    "duplicated-by-retry",
    "record",
    "stored again by a retry",
    _both(
        "The producer could not know that the first attempt was stored. With idempotence, the broker recognizes a retry. "
        "Leave retries to the client library, because a record that the application sends again counts as a new record.",
        "enable.idempotence=true, acks=all",
    ),
)
RESENT = attrs.evolve(
    DUPLICATED,
    advice=Advice(
        text="The producer is idempotent, but the records were sent again with new sequence numbers, after a timeout or a restart. "
        "Let the client library retry for longer than an outage lasts, and do not send a record again after a timeout.",
        librdkafka="message.timeout.ms=300000, retries=2147483647",
        java="delivery.timeout.ms=120000, retries=2147483647",
    ),
)
COMMIT_SKIPS = Kind(
    name="commit-skips-records",
    severity=Severity.ERROR,
    unit="commit",
    summary="beyond the fetched records",
    without_fault="none is needed; the next restart or rebalance can lose records",
    advice=Advice(
        text="After a restart or a rebalance, the group continues at the committed offset and never reads the records before it. "
        "Commit the offset of the last processed record plus 1, or let the client library choose the offsets.",
        librdkafka="enable.auto.offset.store=false, and store or commit each message after it is processed",
        java="enable.auto.commit=false, and commitSync() without arguments after the polled records are processed",
    ),
)
REDELIVERED = _warning(
    "redelivered-after-rebalance",
    "record",
    "delivered again after a rebalance",
    Advice(
        text="Kafka delivers at least once. Commit before partitions are revoked, and make the processing idempotent or transactional.",
        librdkafka="commit in the revoke callback; partition.assignment.strategy=cooperative-sticky or group.protocol=consumer",
        java="commitSync() in onPartitionsRevoked; group.protocol=consumer",
    ),
)
OFFSET_RESET = _warning(
    "offset-reset",
    "offset reset",
    "after OFFSET_OUT_OF_RANGE",
    Advice(
        text="The consumer's position was no longer in the log, so it skipped or repeated records. Handle this case in the application.",
        librdkafka="auto.offset.reset=error",
        java="auto.offset.reset=none",
    ),
)
REBALANCES = _warning(
    "repeated-rebalances",
    "rebalance",
    "that added no member to the group",
    _both(
        "Keep consumers open, poll more often than max.poll.interval.ms, and choose a session timeout that outlasts a failover.",
        "max.poll.interval.ms=300000, session.timeout.ms=45000 (classic protocol), group.instance.id for members that restart",
    ),
)
MEMBER_VANISHED = _warning(
    "member-crashed",
    "group member",
    "disconnected without leaving the group",
    _both(
        "The consumer crashed or was not closed, and its partitions are not read until its session expires. Close it before exiting.",
        "a lower session.timeout.ms (classic protocol) shortens the wait",
    ),
)
RETRY_STORM = _warning(
    "retry-storm",
    "second",
    "with a retry storm",
    _both(
        "Wait between attempts, also in the application's own retry loops. Many such clients can overload a recovering broker.",
        "retry.backoff.ms=100, retry.backoff.max.ms=1000, reconnect.backoff.ms=100",
    ),
)
_NOTICE_ADVICE = Advice(
    text="A client waits for a silent broker until a timeout expires, and then backs off. Shorter timeouts find the new leader sooner.",
    librdkafka="lower reconnect.backoff.max.ms, socket.timeout.ms and topic.metadata.refresh.interval.ms",
    java="lower request.timeout.ms, reconnect.backoff.max.ms and metadata.max.age.ms",
)
SLOW_TO_NOTICE = _warning("slow-to-notice", "leader change", "that the client was slow to notice", _NOTICE_ADVICE)
OUTAGE = _error("outage-too-long", "stall", "longer than --max-outage", _NOTICE_ADVICE)
CRASHED = _error(
    "application-crashed",
    "",
    "the application failed during the run",
    Advice(
        text="Errors and timeouts are normal while a leader or coordinator moves. Retry them instead of exiting; application.log has "
        "the application's output.",
        librdkafka="message.timeout.ms=300000, retries=2147483647; exit only on errors that are marked fatal",
        java="delivery.timeout.ms=120000, retries=2147483647; catch RetriableException and CommitFailedException",
    ),
)
NEVER_CONNECTED = attrs.evolve(
    CRASHED,
    summary="the application failed before it connected to a broker",
    advice=Advice(text="application.log has its output. It must read the brokers' addresses from KAFKA_BOOTSTRAP_SERVERS."),
)
IGNORED_SIGTERM = _warning(
    "no-graceful-shutdown",
    "",
    "the application did not exit after SIGTERM",
    Advice(text="On SIGTERM, flush the producers, close the consumers and exit. Records that are still buffered are lost otherwise."),
)
VERIFY_FAILED = Kind(
    name="verify-failed",
    severity=Severity.ERROR,
    unit="",
    summary="the --verify command failed",
    advice=Advice(text="verify.log has the command's output. The other findings may explain the failure."),
    without_fault="unknown, because the command runs after all faults",
)
