"""Creates confluent-kafka producers and consumers that behave like Java clients with the same configs, and log errors in one line.

The configs use Java's names (`bootstrap.servers`, `linger.ms`, `fetch.max.wait.ms` ...) and are translated for librdkafka. Java's defaults
replace librdkafka's: keys map to the same partitions as in Java, a producer is idempotent unless its configs prevent it, and a consumer
reads uncommitted records and may auto-create topics.

Sources: the configuration references of Apache Kafka 4.3 and of librdkafka 2.16; KIP-679 (idempotence by default).
"""

from __future__ import annotations

import contextlib
import logging
import math
import re
import signal
import socket
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from types import FrameType
from typing import TYPE_CHECKING, Any, TypeVar

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, ShareConsumer

from raftkafka.client.bootstrap import parse_bootstrap
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.tools.command_line.properties_file import librdkafka_settings, resolved
from raftkafka.tools.errors import ToolError, UsageError
from raftkafka.tools.java.errors import PACKAGE, default_message, exception_name, log
from raftkafka.tools.java.settings import check_producer, check_values, may_be_idempotent

if TYPE_CHECKING:
    from raftkafka.client.cluster import ClusterClient

C = TypeVar("C")

DELIVERY_TIMEOUT_MS = 120_000
TRANSACTION_TIMEOUT_MS = 60_000
STATISTICS_MS = 100
QUEUED_RECORDS = 1_000_000
"""The maximum number of records in a producer's queue. `buffer.memory` limits their total size."""

API_CHECK_TIMEOUT_MS = 5_000

_LEGAL_TOPIC = re.compile(r"[a-zA-Z0-9._-]{1,249}")
_SILENT = logging.Logger("librdkafka", logging.CRITICAL + 1)
_NETWORK_CLIENT = "org.apache.kafka.clients.NetworkClient"
_UNREACHABLE = (KafkaError._TRANSPORT, KafkaError._RESOLVE, KafkaError._ALL_BROKERS_DOWN)
_JAVA_NAMES: Mapping[int, tuple[str, str]] = {
    KafkaError._MSG_TIMED_OUT: (PACKAGE + "TimeoutException", "The record was not delivered in time."),
    KafkaError._TIMED_OUT: (PACKAGE + "TimeoutException", "The brokers did not respond in time."),
    KafkaError._TRANSPORT: (PACKAGE + "TimeoutException", "No broker could be reached."),
    KafkaError._ALL_BROKERS_DOWN: (PACKAGE + "TimeoutException", "No broker could be reached."),
    KafkaError._AUTO_OFFSET_RESET: (
        "org.apache.kafka.clients.consumer.NoOffsetForPartitionException",
        "Undefined offset with no reset policy",
    ),
    KafkaError._UNSUPPORTED_FEATURE: (
        PACKAGE + "UnsupportedVersionException",
        "The broker does not support the request.",
    ),
}
_NO_CONSUMER_PROTOCOL = (
    f"{PACKAGE}UnsupportedVersionException: The cluster does not support the new CONSUMER group protocol. Set"
    " group.protocol=classic on the consumer configs to revert to the CLASSIC protocol until the cluster is upgraded."
)


def check_bootstrap(bootstrap: str) -> None:
    """Raises `UsageError` for an invalid `host:port` list, or `ToolError` if no host resolves, with Apache Kafka's messages."""
    try:
        addresses = parse_bootstrap(bootstrap)
    except ValueError:
        raise UsageError("Please provide valid host:port like host1:9091,host2:9092\n") from None
    if not any(_resolves(host) for host, _ in addresses):
        raise ToolError(f"No resolvable bootstrap urls given in bootstrap.servers: no host in {bootstrap} can be resolved.")


def open_producer(
    settings: Mapping[str, str], *, only_failures: bool = False, on_statistics: Callable[[str], None] | None = None
) -> Producer:
    """Creates a producer. Raises `ToolError` for an invalid config. With `only_failures`, successful deliveries are not reported."""
    settings = resolved(settings)
    check_producer(settings)
    wanted = _wanted(settings, on_statistics)
    if only_failures:
        wanted["delivery.report.only.error"] = True
    wanted.setdefault("partitioner", "murmur2_random")
    wanted.setdefault("acks", "all")
    timeouts = [DELIVERY_TIMEOUT_MS]
    if "transactional.id" in wanted:  # librdkafka requires that a record times out no later than its transaction
        timeouts.append(int(wanted.get("transaction.timeout.ms", TRANSACTION_TIMEOUT_MS)))
    wanted.setdefault("delivery.timeout.ms", str(min(timeouts)))
    wanted.setdefault("queue.buffering.max.messages", str(QUEUED_RECORDS))
    if "transactional.id" not in wanted:
        wanted["enable.idempotence"] = may_be_idempotent(settings)
    return _open(Producer, wanted)


@contextlib.contextmanager
def unwrap_fatal_error() -> Iterator[None]:
    """Makes a flush, commit or abort raise `KafkaException` for a fatal producer error, such as fencing.

    With a timeout of 0.2 s or more, confluent-kafka 2.16 continues to wait after such an error, and runs the next callback while the
    exception is pending. Python then raises `SystemError`, with the original exception as its cause.
    """
    try:
        yield
    except SystemError as error:
        if isinstance(error.__cause__, KafkaException):
            raise error.__cause__ from None
        raise


def flush(producer: Producer, timeout_s: float = math.inf) -> None:
    """Waits for all delivery reports. It waits in short steps, so that a fatal error raises `KafkaException` at once."""
    deadline = time.monotonic() + timeout_s
    while producer.flush(0.1) and time.monotonic() < deadline:
        pass


def open_consumer(settings: Mapping[str, str], *, on_statistics: Callable[[str], None] | None = None) -> Consumer:
    """Creates a consumer that commits only the offsets passed to `store_offsets`. Raises `ToolError` for an invalid config."""
    settings = resolved(settings)
    check_values(settings)
    wanted = _wanted(settings, on_statistics)
    wanted.setdefault("isolation.level", "read_uncommitted")
    wanted.setdefault("allow.auto.create.topics", "true")
    wanted.setdefault("enable.auto.offset.store", "false")
    if wanted.get("auto.offset.reset") == "none":
        wanted["auto.offset.reset"] = "error"
    return _open(Consumer, wanted)


def retry_offset_fetch(consumer: Consumer, error: KafkaError) -> bool:
    """Requests the committed offsets again if `poll` returned this error because the coordinator has moved. Returns whether it did.

    librdkafka does not retry that request, and would never fetch from the partitions that it has just been assigned.
    """
    if error.code() not in (KafkaError.NOT_COORDINATOR, KafkaError.COORDINATOR_NOT_AVAILABLE):
        return False
    positions = consumer.position(consumer.assignment())
    waiting = [each for each in positions if each.offset < 0]
    try:
        consumer.incremental_unassign(waiting)
        consumer.incremental_assign(waiting)
    except KafkaException:  # an eager assignor allows only a complete assignment
        consumer.assign(positions)
    return True


def records_of(consumer: Consumer, messages: Sequence[Message]) -> list[Message]:
    """Returns the messages that are records. It calls `retry_offset_fetch` for the errors among them, and ignores all other errors."""
    records = []
    for message in messages:
        if (error := message.error()) is None:
            records.append(message)
        else:
            retry_offset_fetch(consumer, error)
    return records


def open_share_consumer(settings: Mapping[str, str], *, on_statistics: Callable[[str], None] | None = None) -> ShareConsumer:
    """Creates a share consumer. Raises `ToolError` for an invalid config."""
    settings = resolved(settings)
    check_values(settings)
    its_own = {key: settings[key] for key in ("share.acknowledgement.mode", "max.poll.records") if key in settings}
    return _open(ShareConsumer, _wanted(settings, on_statistics) | its_own)


def startup_error(settings: Mapping[str, str], topic: str | None = None) -> str | None:
    """Returns the exception text with which a Java consumer would fail at startup, or None if no such error is known.

    librdkafka retries forever in two cases where Java fails: an illegal topic name, and a group protocol that the brokers do not support.
    """
    if topic is not None and (not _LEGAL_TOPIC.fullmatch(topic) or topic in (".", "..")):
        return f"{PACKAGE}InvalidTopicException: Invalid topics: [{topic}]"
    if settings.get("group.protocol", "classic").lower() == "consumer" and not _supports(settings, ApiKey.CONSUMER_GROUP_HEARTBEAT):
        return _NO_CONSUMER_PROTOCOL
    return None


def end_on_sigterm() -> None:
    """Makes SIGTERM raise `SystemExit`, so that cleanup code runs. The exit code matches that of a JVM."""

    def end(number: int, frame: FrameType | None) -> None:
        raise SystemExit(128 + number)

    signal.signal(signal.SIGTERM, end)


def java_error(error: KafkaError) -> str:
    """Formats a librdkafka error like a Java exception, with a class name and a message."""
    code = error.code()
    if code >= 0:
        return f"{exception_name(code)}: {default_message(code)}"
    if code == KafkaError._FATAL and "ConsumerGroupHeartbeat" in error.str() and "not supported" in error.str():
        return _NO_CONSUMER_PROTOCOL  # Only the error text identifies the rejected request.
    name, message = _JAVA_NAMES.get(code, ("org.apache.kafka.common.KafkaException", error.str()))
    return f"{name}: {message}"


def unreachable_warning(client_id: str) -> Callable[[KafkaError], None]:
    """Returns an error callback for a client that logs each distinct error, such as an unreachable broker, only once."""
    logged: set[str] = set()

    def on_error(error: KafkaError) -> None:
        unreachable = error.code() in _UNREACHABLE
        text = f"A broker cannot be reached: {_reason(error.str())}" if unreachable else error.str()
        if error.code() != KafkaError._ALL_BROKERS_DOWN and text not in logged:
            logged.add(text)
            log("WARN", f"[{client_id}] {text}", _NETWORK_CLIENT)

    return on_error


def _wanted(settings: Mapping[str, str], on_statistics: Callable[[str], None] | None) -> dict[str, Any]:
    wanted: dict[str, Any] = librdkafka_settings(settings)
    for key in ("socket.send.buffer.bytes", "socket.receive.buffer.bytes"):
        if wanted.get(key) == "-1":
            wanted[key] = "0"  # Both values select the operating system's default.
    if on_statistics is not None:
        wanted |= {"stats_cb": on_statistics, "statistics.interval.ms": STATISTICS_MS}
    return wanted


def _open(cls: Callable[[dict[str, Any]], C], settings: Mapping[str, Any]) -> C:
    # librdkafka's own log is silenced, and the error callback reports errors in Java's format instead.
    wanted: dict[str, Any] = {**settings, "logger": _SILENT, "error_cb": unreachable_warning(settings.get("client.id", "rdkafka"))}
    try:
        return cls(wanted)
    except KafkaException as error:
        raise ToolError(f"{error.args[0].str()}.") from None


def _supports(settings: Mapping[str, str], api_key: int) -> bool:
    """Returns whether the brokers support an API, or True if they cannot be reached."""
    from raftkafka.base.errors import PeerError
    from raftkafka.client.connection import RequestFailed
    from raftkafka.tools.admin import run_admin

    async def send(cluster: ClusterClient) -> bool:
        return api_key in cluster.versions()

    try:
        return run_admin(settings["bootstrap.servers"], {**settings, "default.api.timeout.ms": str(API_CHECK_TIMEOUT_MS)}, send)
    except (RequestFailed, PeerError, ToolError):
        return True


def _resolves(host: str) -> bool:
    try:
        return bool(socket.getaddrinfo(host, None))
    except OSError:
        return False


def _reason(text: str) -> str:
    """Returns a librdkafka message without the thread name and the connection state."""
    return text.partition(": ")[2].partition(" (after ")[0] or text
