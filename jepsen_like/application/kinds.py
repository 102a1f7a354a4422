"""The kinds of finding, with their advice. Kinds that share a name differ in their cause."""

from __future__ import annotations

import enum

import attrs

BACKLOG_TITLE = "input-backlog"


class Severity(enum.Enum):
    """An error means that records were lost, duplicated or skipped, or that the application failed. A warning is allowed by Kafka."""

    ERROR = "error"
    WARNING = "warning"


@attrs.frozen(kw_only=True)
class Kind:
    """A kind of finding. `summary` follows the number of occurrences, and `unit` names what is counted.

    `remedy` selects the settings in `libraries` that follow the advice.
    """

    name: str
    cause: str = ""
    severity: Severity = Severity.ERROR
    unit: str = ""
    summary: str
    advice: str
    remedy: str = ""
    is_backlog: bool = False
    """Whether the inputs are still in Kafka, where a restart would find them."""

    @property
    def title(self) -> str:
        """The name that people see. Scripts and existing `--allow` options know a backlog by the name of a loss."""
        return BACKLOG_TITLE if self.is_backlog else self.name


# The input and the output


def _lost(cause: str, summary: str, advice: str, remedy: str) -> Kind:
    return Kind(
        name="input-lost",
        cause=cause,
        unit="input record",
        summary=f"missing from the output, {summary}",
        advice=advice,
        remedy=remedy,
    )


def _repeated(cause: str, summary: str, advice: str, remedy: str = "") -> Kind:
    return Kind(
        name="input-repeated",
        cause=cause,
        unit="input record",
        summary=f"repeated in the output, {summary}",
        advice=advice,
        remedy=remedy,
    )


COMMITTED_BEFORE_PROCESSING = _lost(
    "committed-before-processing",
    "committed without any output",
    "An offset must be committed only after the record's output is durable. That guarantee is missing: the output had not even left "
    "the application. If the application drops such records by design, feed only records that it keeps.",
    "commit-after-processing",
)
SKIPPED_REDELIVERY = _lost(
    "skipped-redelivery",
    "skipped when they were delivered again",
    "One process fetched the record and ended before its output. The next one fetched it again, and committed it without an output. The "
    "missing guarantee is that a record counts as done only after its output is durable. If the application remembers the ids that it "
    "has seen, it must store each id together with the output.",
    "",
)
COMMITTED_BEFORE_ACKNOWLEDGEMENT = _lost(
    "committed-before-acknowledgement",
    "committed although the output was not acknowledged",
    "An offset must be committed only after the brokers have acknowledged the record's output. That guarantee is missing: the "
    "application had sent the output, but it committed the input without an acknowledgement.",
    "flush-before-commit",
)
PARTIAL_OUTPUT = _lost(
    "partial-output",
    "with only a part of its records",
    "An input leads to several records, and the application finished with it before it had written all of them. Commit only after the "
    "last one is durable. If the number of records varies by design, declare the smallest with --output-count or --output-match.",
    "commit-after-processing",
)
ACCEPTED_BEFORE_ACKNOWLEDGEMENT = _lost(
    "accepted-before-acknowledgement",
    "accepted although the output was not acknowledged",
    "The application sent the output, but the brokers did not acknowledge it, and it was never sent again. Accept an input only after the "
    "acknowledgement, or keep it in an outbox until the acknowledgement has come.",
    "",
)
ACCEPTED_WITHOUT_OUTPUT = _lost(
    "accepted-without-output",
    "accepted without any output",
    "The input was accepted or committed while its output was only in the application's memory. Make the output durable first, or store "
    "the input in an outbox, and delete it there only after the output is durable.",
    "",
)
OUTPUT_DISAPPEARED = _lost(
    "output-disappeared",
    "although it had been there earlier",
    "The application keeps its results in memory, or has overwritten them. Store them durably before the commit, or rebuild them at "
    "the start. If it may lose them in a crash by design, use --no-crash.",
    "",
)
OUTPUT_ABORTED = _lost(
    "output-aborted",
    "not processed again after an abort",
    "The output's transaction was aborted, but the input was committed. Commit offsets only in the transaction, and rewind after an abort.",
    "rewind-after-abort",
)
OUTPUT_TRUNCATED = _lost(
    "output-truncated",
    "whose output a new leader truncated",
    "The application relied on a leader that crashed before its followers had the output. Wait for all in-sync replicas.",
    "acks-all",
)
OUTPUT_DISCARDED = _lost(
    "sequence-reused",
    "whose output a broker took for a retry",
    "The client library gave a new record the sequence number of an earlier one, whose response it had missed. Apache Kafka discards "
    "such a record too. kafkajs does this when a retry goes to another partition, so give every message a key or a partition.",
    "",
)
OUTPUT_DISCARDED_AFTER_ABORT = attrs.evolve(
    OUTPUT_DISCARDED,
    cause="sequence-reused-after-abort",
    advice="The client library gave a new record the sequence number of an aborted one. Apache Kafka discards such a record too. "
    "After you abort a transaction because of an error, continue with a new producer, which gets a new epoch.",
)
PARKED = _lost(
    "other-topic",
    "written only to another topic",
    "The application may have taken a temporary error for a bad record. Retry such errors before it parks a record as a dead letter.",
    "retry-errors",
)
NEVER_FETCHED = _lost(
    "never-fetched",
    "never fetched",
    "The consumer skipped these records. Resume at the committed offset, and use the earliest one if there is none.",
    "commit-next-offset",
)
SKIPPED_AFTER_TRUNCATION = _lost(
    "skipped-after-truncation",
    "skipped after the log was truncated",
    "The consumer had fetched these offsets before an unclean election, and did not notice that other records replaced them. Use a client "
    "that compares leader epochs (KIP-320), and commit each offset with its epoch.",
    "",
)
PASSED_OVER = _lost(
    "never-committed",
    "fetched and passed over",
    "The application commits no offsets to Kafka, and it has processed later records. The missing guarantee is that its own position "
    "advances only after a record's output is durable.",
    "",
)
UNFETCHED_BACKLOG = attrs.evolve(
    NEVER_FETCHED,
    summary="still in Kafka, neither fetched nor committed",
    advice="These records are a backlog, and not lost, because a restart would read them. The consumer has stopped before them.",
    remedy="retry-errors",
    is_backlog=True,
)
UNCOMMITTED_BACKLOG = attrs.evolve(
    UNFETCHED_BACKLOG,
    cause="never-committed",
    summary="still in Kafka, fetched but not committed",
    advice="These records are a backlog, and not lost, because a restart would read them again. The application has stopped at them. "
    "It must retry after errors, and skip or park a record that can never be processed.",
)
REPROCESSED = _repeated(
    "reprocessed",
    "processed again after a restart or a rebalance",
    "The output was written, but a consumer resumed at an earlier offset. Write the output and the offset in one transaction that ends "
    "before a rebalance, or make the write idempotent by the id.",
    "offsets-in-transaction",
)
KEPT_AFTER_ABORT = _repeated(
    "kept-after-abort",
    "kept in memory after a failed transaction",
    "The application fetched the input again, but it still had the result of its first attempt. After a failed transaction or a rebalance, "
    "discard all buffers and state that are not committed, and resume at the offsets that the coordinator returns.",
)
WRITTEN_BY_ZOMBIE = _repeated(
    "zombie",
    "written by a zombie",
    "A paused instance completed its work after another one had taken over its partitions. Its writes must be fenced or idempotent.",
    "offsets-in-transaction",
)
WRITTEN_AGAIN = _repeated(
    "retry",
    "written again without being fetched again",
    "The output was sent twice, usually by a retry after a lost response. Leave retries to an idempotent producer. If an input leads to "
    "several records by design, declare that with --output-count.",
    "idempotence",
)
WRITTEN_AFTER_RESTART = _repeated(
    "restart",
    "written again by another process",
    "The application wrote the output, but crashed before it had noted that. An outbox delivers at least once, so let the consumers "
    "remove repeats by the id, and test it with --guarantee at-least-once.",
)
INPUT_DUPLICATED = attrs.evolve(
    WRITTEN_AFTER_RESTART,
    cause="duplicate-input",
    summary="repeated in the output, and also in the input",
    advice="Kafka cannot recognize a record that was sent twice deliberately. Store the ids of the processed records together with the "
    "output.",
)
REORDERED = Kind(
    name="input-reordered",
    cause="overtaken",
    unit="input record",
    summary="overtaken in the output by a later record of the same key",
    advice="Process the records of one key one after the other, and do not let a retry overtake.",
    remedy="keep-order",
)
SPREAD = attrs.evolve(
    REORDERED,
    cause="other-partition",
    summary="written to another partition than earlier records of the same key",
    advice="Kafka keeps the order only within a partition. Give each output record the key of its input.",
    remedy="",
)
KEY_MOVED = attrs.evolve(
    SPREAD,
    advice="Kafka keeps the order only within a partition, and the producer sent records with equal keys to different partitions. Choose "
    "the partition by a hash of the key over all partitions of the topic, including those that have no leader at the moment.",
)

# Producers

LOST_WITH_ACKS_1 = Kind(
    name="acknowledged-records-lost",
    unit="record",
    summary="acknowledged and later truncated",
    advice="With acks=1, the leader acknowledges records that no follower has yet. Wait for all in-sync replicas.",
    remedy="acks-all",
)
LOST_WITH_ACKS_ALL = attrs.evolve(
    LOST_WITH_ACKS_1,
    advice="The producer already uses acks=all, and no client setting prevents this. Give the topic replication.factor=3, "
    "min.insync.replicas=2 and unclean.leader.election.enable=false, and do not force unclean elections.",
    remedy="",
)
SEQUENCE_REUSED = attrs.evolve(
    LOST_WITH_ACKS_1, cause="sequence-reused", summary="acknowledged as a retry, and not stored", advice=OUTPUT_DISCARDED.advice, remedy=""
)
SEQUENCE_REUSED_AFTER_ABORT = attrs.evolve(
    SEQUENCE_REUSED, cause=OUTPUT_DISCARDED_AFTER_ABORT.cause, advice=OUTPUT_DISCARDED_AFTER_ABORT.advice
)
LOST_WITH_ACKS_0 = Kind(
    name="unacknowledged-records-lost",
    unit="record",
    summary="sent with acks=0 and lost",
    advice="With acks=0, the producer never learns of a failure. Wait for all in-sync replicas.",
    remedy="acks-all",
)
REJECTED_AND_DROPPED = Kind(
    name="rejected-records-dropped",
    unit="record",
    summary="not stored, and never sent again",
    advice="Errors are normal while a leader moves. Let the client library retry, and check the result of every send.",
    remedy="retry-longer",
)
DUPLICATED = Kind(
    name="duplicated-by-retry",
    unit="record",
    summary="stored again by a retry",
    advice="The producer could not know that the first attempt was stored. With idempotence, the broker recognizes a retry. "
    "Leave retries to the client library, because a record that the application sends again counts as a new record.",
    remedy="idempotence",
)
RESENT = attrs.evolve(
    DUPLICATED,
    advice="The producer is idempotent, but the records were sent again with new sequence numbers, after a timeout or a restart. "
    "Let the client library retry for longer than an outage lasts, and do not send a record again after a timeout.",
    remedy="retry-longer",
)
REORDERED_BY_RETRY = Kind(
    name="reordered-by-retry",
    unit="record",
    summary="stored after a later record of the same key",
    advice="A later request succeeded while an earlier one waited for its retry. Use idempotence, or only one request in flight.",
    remedy="keep-order",
)
SINGLE_REPLICA = Kind(
    name="too-few-replicas",
    unit="topic",
    summary="with only one replica",
    advice="Its partitions are offline whenever their broker is, and a lost disk loses their records despite acks=all. "
    "Use a replication factor of 3.",
    remedy="replication-factor",
)
TWO_REPLICAS = attrs.evolve(
    SINGLE_REPLICA,
    severity=Severity.WARNING,
    summary="with only two replicas",
    advice="While one broker is down, a write either fails or has a single replica. Use a replication factor of 3.",
)

# Transactions

ABORTED_INPUT_SKIPPED = Kind(
    name="aborted-input-skipped",
    unit="aborted transaction",
    summary="whose input was never processed again",
    advice="An abort does not move the consumer back. The application must return to the committed offsets after every abort.",
    remedy="rewind-after-abort",
)
COMMIT_OUTSIDE_TRANSACTION = Kind(
    name="commit-outside-transaction",
    unit="commit",
    summary="outside the transaction that holds the output",
    advice="A crash between the transaction and the commit repeats or loses records. Send the offsets to the transaction.",
    remedy="offsets-in-transaction",
)
ABORTED_DELIVERED = Kind(
    name="aborted-records-delivered",
    unit="aborted record",
    summary="delivered to a read_uncommitted consumer",
    advice="Only a consumer with isolation.level=read_committed skips the records of aborted transactions.",
    remedy="read-committed",
)

# Consumers

COMMIT_SKIPS = Kind(
    name="commit-skips-records",
    unit="commit",
    summary="beyond the fetched records",
    advice="After a restart or a rebalance, the group continues at the committed offset and never reads the records before it. "
    "Commit the offset of the last processed record plus 1, or let the client library choose the offsets.",
    remedy="commit-next-offset",
)
COMMIT_TOO_LOW = Kind(
    name="commit-too-low",
    unit="commit",
    summary="one below the next offset",
    advice="A committed offset names the next record to read. Commit the offset of the last processed record plus 1.",
    remedy="commit-next-offset",
)
REDELIVERED = Kind(
    name="redelivered-after-rebalance",
    severity=Severity.WARNING,
    unit="record",
    summary="delivered again after a rebalance",
    advice="Kafka delivers at least once. Commit before partitions are revoked, and make the processing idempotent or transactional.",
    remedy="commit-on-revoke",
)
OFFSET_RESET = Kind(
    name="offset-reset",
    severity=Severity.WARNING,
    unit="offset reset",
    summary="after OFFSET_OUT_OF_RANGE",
    advice="The consumer's position was no longer in the log, so it skipped or repeated records. Handle this case in the application.",
    remedy="no-offset-reset",
)
RESET_AFTER_ERROR = attrs.evolve(
    OFFSET_RESET,
    cause="failed-offset-fetch",
    summary="after a failed request for the committed offsets",
    advice="The client did not repeat its request, and continued as if its group had no offset. With auto.offset.reset=earliest, it "
    "processes all records again, and with latest, it skips some. This is probably a bug of its library. aiokafka 0.15 has it.",
    remedy="",
)
REBALANCES = Kind(
    name="repeated-rebalances",
    severity=Severity.WARNING,
    unit="rebalance",
    summary="that added no member to the group",
    advice="Keep consumers open, poll often enough, and choose a session timeout that outlasts a failover.",
    remedy="stable-membership",
)
MEMBER_VANISHED = Kind(
    name="member-crashed",
    severity=Severity.WARNING,
    unit="group member",
    summary="disconnected without leaving the group",
    advice="The consumer crashed or was not closed, and its partitions are not read until its session expires. Close it before exiting. "
    "A shorter session timeout shortens the wait after a crash.",
    remedy="close-consumer",
)

# Any client

STOPPED_WORKING = Kind(
    name="stopped-working",
    summary="it did not resume its work after the faults",
    advice="The process kept running, so nothing would restart it. Retry after errors, or exit so that a supervisor restarts the process.",
    remedy="retry-errors",
)
GAVE_UP = attrs.evolve(
    STOPPED_WORKING,
    cause="exited",
    summary="the application exited for good",
    advice="A supervisor does not restart a process that exits with 0, and a restart does not help one that fails again at once. "
    "Retry after errors, and skip or park a record that can never be processed.",
)
OUTPUT_STOPPED = attrs.evolve(STOPPED_WORKING, cause="no-output", summary="the application's output did not resume after the faults")
NO_RECOVERY = attrs.evolve(
    STOPPED_WORKING,
    cause="no-recovery",
    summary="the application did not recover from a fault",
    advice="Every partition had a leader throughout that wait. Retry after errors, or exit so that a supervisor restarts the process. "
    "If the application got no error, its client library may be waiting for a periodic refresh of its metadata or connections, which "
    "takes up to 10 minutes by default. The library may also have a bug, so try its latest version.",
)
CLIENT_HANG_ADVICE = (
    "librdkafka probably never returned from send_offsets_to_transaction() after the group coordinator had failed. raftkafka's "
    "docs/reference/librdkafka.md describes this bug. The application gets no error, so neither retries nor a timeout help."
)
"""Replaces the advice of the findings that this hang explains."""
RETRY_STORM = Kind(
    name="retry-storm",
    severity=Severity.WARNING,
    unit="second",
    summary="with a retry storm",
    advice="Wait between attempts, also in the application's own retry loops. Many such clients can overload a recovering broker.",
    remedy="backoff",
)
CONNECTION_CLOSED = Kind(
    name="connection-closed",
    severity=Severity.WARNING,
    unit="connection",
    summary="closed by a broker",
    advice="A broker closes the connection of a request that it cannot read, and the client gets no error code. If a version is not "
    "supported, update the client library, or configure it for a later version of Kafka.",
)
SLOW_TO_NOTICE = Kind(
    name="slow-to-notice",
    severity=Severity.WARNING,
    unit="leader change",
    summary="that the client was slow to notice",
    advice="A client waits for a silent broker until a timeout expires, and then backs off. Shorter timeouts find the new leader sooner.",
    remedy="notice-leader",
)
SLOW_RECOVERY = attrs.evolve(SLOW_TO_NOTICE, name="slow-recovery", unit="fault", summary="from which the application recovered slowly")
OUTAGE = attrs.evolve(SLOW_TO_NOTICE, name="outage-too-long", severity=Severity.ERROR, unit="stall", summary="longer than --max-outage")

# The application's processes

CRASHED = Kind(
    name="application-crashed",
    summary="the application failed during the run",
    advice="Errors and timeouts are normal while a leader or coordinator moves. Retry them instead of exiting; application.log has "
    "the application's output. If a supervisor restarts it by design, use --allow application-crashed.",
    remedy="retry-errors",
)
EXITED_IN_OUTAGE = Kind(
    name="exited-in-outage",
    severity=Severity.WARNING,
    summary="the application exited while a topic or a coordinator was briefly unusable",
    advice="The run restarted it, as a supervisor would. To keep it running, retry for longer than a failover takes. application.log has "
    "the application's output.",
    remedy="retry-errors",
)
FAILED_START = attrs.evolve(EXITED_IN_OUTAGE, cause="at-start", summary="the application exited when it met a fault during its start")
DISTURBED_SHUTDOWN = attrs.evolve(
    EXITED_IN_OUTAGE, cause="at-shutdown", summary="the application reported a failure when it met a fault during its shutdown"
)
BROKE_PROTOCOL = attrs.evolve(
    CRASHED,
    cause="protocol-violation",
    summary="the application exited after its client had broken the protocol",
    advice="A client may give up in an outage, but it must still send valid requests. Try the latest version of its library.",
    remedy="",
)
FAILED_SHUTDOWN = Kind(
    name="failed-shutdown",
    summary="the application reported a failure after SIGTERM",
    advice="Its last flush or commit may have failed; application.log has its output. A graceful shutdown exits with 0 or 143.",
)
IGNORED_SIGTERM = Kind(
    name="no-graceful-shutdown",
    severity=Severity.WARNING,
    summary="the application did not exit after SIGTERM",
    advice="On SIGTERM, the application must deliver its buffered records, leave its groups and exit. A kill loses those records.",
)
VERIFY_FAILED = Kind(
    name="verify-failed",
    summary="the --verify command failed",
    advice="verify.log has the command's output. The other findings may explain the failure.",
)

NAMES = tuple(dict.fromkeys(each.title for each in list(globals().values()) if isinstance(each, Kind)))
