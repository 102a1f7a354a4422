"""`kafka-consumer-perf-test`: consumes records as fast as possible and reports the throughput.

The tool takes records from librdkafka in batches and reads only their sizes. It stops at exactly --num-records, whereas Apache Kafka's tool
also counts the rest of its last batch.

Not implemented: the metrics of a Java client (--print-metrics prints librdkafka's counters).
"""

from __future__ import annotations

import random
import re
import time
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime

import attrs
from confluent_kafka import Consumer, KafkaError, Message, TopicPartition

from raftkafka.tools.command_line.options import OptionParser, Options, bootstrap_server, flag, value
from raftkafka.tools.command_line.progress import progress
from raftkafka.tools.command_line.properties_file import parse_settings, read_properties, resolved
from raftkafka.tools.errors import ToolError, UsageError
from raftkafka.tools.librdkafka.clients import check_bootstrap, java_error, open_consumer, retry_offset_fetch, startup_error
from raftkafka.tools.librdkafka.topic_pattern import subscription_of
from raftkafka.tools.perf.metrics_table import LastStatistics

BATCH_RECORDS = 10_000
POLL_S = 0.1
MEBIBYTE = 1024.0 * 1024.0
_DEFAULTS = {
    "client.id": "perf-consumer-client",
    "enable.auto.offset.store": "true",
    "queued.min.messages": "1000000",
    "queued.max.messages.kbytes": str(256 << 10),
}
_TRANSIENT_ERRORS = frozenset(
    {KafkaError._UNKNOWN_TOPIC, KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError._ALL_BROKERS_DOWN, KafkaError._TRANSPORT}
)

SHARED_OPTIONS = (
    bootstrap_server(),
    value("command-config", "A properties file with consumer configs.", argument="config file"),
    value("command-property", "A consumer config, as key=value. It overrides --command-config.", argument="prop1=val1"),
    value("consumer.config", "(DEPRECATED) Use --command-config.", argument="config file"),
    value(
        "date-format",
        "The format of times, as a java.text.SimpleDateFormat pattern.",
        argument="date format",
        default="yyyy-MM-dd HH:mm:ss:SSS",
    ),
    value("fetch-size", "The fetch size per partition in bytes (max.partition.fetch.bytes).", argument="size", default=1 << 20),
    flag("hide-header", "Do not print the header line."),
    value("messages", "(DEPRECATED) Use --num-records.", argument="count"),
    value("num-records", "REQUIRED: Stop after this many records.", argument="count"),
    flag("print-metrics", "Print the client's metrics at the end."),
    value(
        "reporting-interval",
        "The time between reports of --show-detailed-stats, in milliseconds.",
        argument="interval_ms",
        default=5000,
    ),
    flag("show-detailed-stats", "Print statistics for every reporting interval."),
    value("socket-buffer-size", "The size of the socket's receive buffer (receive.buffer.bytes).", argument="size", default=2 << 20),
    value(
        "timeout",
        "Stop after this many milliseconds without a record.",
        argument="milliseconds",
        default=10_000,
        optional_argument=True,
    ),
)
"""The options that `kafka-share-consumer-perf-test` has too."""

PARSER = OptionParser(
    script="kafka-consumer-perf-test",
    summary="Measure consumer throughput.",
    examples=("kafka-consumer-perf-test.sh --bootstrap-server localhost:9092 --topic perf --num-records 100000",),
    options=(
        *SHARED_OPTIONS,
        flag("from-latest", "Start at the latest offset if the group has no committed offset."),
        value("group", "The consumer group to join. Default: a random group id.", argument="gid"),
        value("include", "Consume all topics that match this regular expression.", argument="regex"),
        value("topic", "The topic to consume.", argument="topic"),
    ),
)


@attrs.frozen(kw_only=True)
class PerfOptions:
    """The parsed options. `settings` are Java consumer configs."""

    topic: str
    num_records: int
    settings: dict[str, str]
    detailed: bool
    interval_ms: int
    timeout_ms: int
    show_time: Callable[[float], str]


def main(arguments: Sequence[str]) -> int:
    """Consumes until the record count is reached, or no record arrives within the timeout."""
    options = PARSER.parse(arguments)
    params = _params(options)
    if not options.has("hide-header"):
        first = "time, threadId" if params.detailed else "start.time, end.time"
        print(
            f"{first}, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec,"
            " rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec"
        )
    if params.interval_ms <= 0:
        raise ToolError("Reporting interval must be greater than 0.")
    check_start(params.settings, None if options.has("include") else params.topic)
    statistics = LastStatistics()
    consumer = open_consumer(params.settings, on_statistics=statistics.keep if options.has("print-metrics") else None)
    run = _Run(params)
    try:
        with progress("consuming", total=params.num_records, unit="records") as on_progress:
            run.consume(consumer, on_progress)
    finally:
        consumer.close()
    run.print_total()
    if options.has("print-metrics"):
        statistics.print_table("consumer-metrics", params.settings["client.id"])
    return 0


class _Run:
    """The state of one run: the records and bytes consumed, and the time spent in rebalances."""

    def __init__(self, params: PerfOptions) -> None:
        self._params = params
        self._records = self._bytes = 0
        self._reported_records = self._reported_bytes = 0
        self._started = self._ended = self._reported = self._join_started = time.time()
        self._joining_ms = self._round_joining_ms = 0

    def consume(self, consumer: Consumer, on_progress: Callable[[int], None]) -> None:
        """Consumes until a limit is reached, and passes the running record count to the callback."""
        params = self._params
        self._started = self._reported = self._join_started = time.time()
        consumer.subscribe([params.topic], on_assign=self._on_assign, on_revoke=self._on_revoke)
        last_consumed = now = time.time()
        while self._records < params.num_records and (now - last_consumed) * 1000 <= params.timeout_ms:
            batch = self._take(consumer, params.num_records - self._records)
            now = time.time()
            if batch:
                last_consumed = now
                self._records += len(batch)
                self._bytes += sum(map(len, batch)) + sum(len(key) for key in map(Message.key, batch) if key)
                on_progress(self._records)
            if (now - self._reported) * 1000 >= params.interval_ms and batch:
                self._report(now)
        self._ended = time.time()
        if self._records < params.num_records:
            warn_of_timeout(params.timeout_ms)

    def print_total(self) -> None:
        """Prints the summary, unless --show-detailed-stats printed each interval."""
        if self._params.detailed:
            return
        elapsed_ms = round((self._ended - self._started) * 1000)
        fetching_ms = elapsed_ms - self._joining_ms
        mebibytes = self._bytes / MEBIBYTE
        times = f"{self._params.show_time(self._started)}, {self._params.show_time(self._ended)}"
        rates = f"{mebibytes:.4f}, {_rate(mebibytes, elapsed_ms)}, {self._records}, {_rate(self._records, elapsed_ms)}"
        fetching = f"{_rate(mebibytes, fetching_ms)}, {_rate(self._records, fetching_ms)}"
        print(f"{times}, {rates}, {self._joining_ms}, {fetching_ms}, {fetching}")

    def _take(self, consumer: Consumer, wanted: int) -> list[Message]:
        """Returns up to `wanted` available records, after a short wait for the first one."""
        first = consumer.poll(POLL_S)
        if first is None:
            return []
        batch = [first]
        if wanted > 1:
            batch += consumer.consume(min(wanted - 1, BATCH_RECORDS), 0)
        for message in batch:
            error = message.error()
            if error is not None:
                return _without_errors(consumer, batch)
        return batch

    def _report(self, now: float) -> None:
        if self._params.detailed:
            elapsed_ms = (now - self._reported) * 1000
            fetching_ms = round(elapsed_ms) - self._round_joining_ms
            mebibytes = (self._bytes - self._reported_bytes) / MEBIBYTE
            records = self._records - self._reported_records
            fetching = f"{_rate(mebibytes, fetching_ms)}, {_rate(records, fetching_ms)}" if fetching_ms > 0 else "0.0000, 0.0000"
            print(
                f"{self._params.show_time(now)}, 0, {self._bytes / MEBIBYTE:.4f}, {_rate(mebibytes, elapsed_ms)}, {self._records},"
                f" {_rate(records, elapsed_ms)}, {self._round_joining_ms}, {fetching_ms}, {fetching}",
                flush=True,
            )
        self._round_joining_ms = 0
        self._reported, self._reported_records, self._reported_bytes = now, self._records, self._bytes

    def _on_assign(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        joining_ms = round((time.time() - self._join_started) * 1000)
        self._joining_ms += joining_ms
        self._round_joining_ms += joining_ms

    def _on_revoke(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        self._join_started = time.time()


def _without_errors(consumer: Consumer, batch: list[Message]) -> list[Message]:
    """Removes error events from a batch. Raises `ToolError` for an error that is not transient."""
    for message in batch:
        error = message.error()
        if error is None or retry_offset_fetch(consumer, error):
            continue
        if error.code() not in _TRANSIENT_ERRORS and not error.retriable():
            raise ToolError(java_error(error))
    return [message for message in batch if message.error() is None]


def _params(options: Options) -> PerfOptions:
    for names in (("topic", "include"), ("messages", "num-records")):
        if options.has(names[0]) == options.has(names[1]):
            raise UsageError(f"Exactly one of the following arguments is required: [{names[0]}], [{names[1]}]")
    options.require("bootstrap-server")
    for old, new in (("messages", "num-records"), ("consumer.config", "command-config")):
        if options.has(old):
            if options.has(new):
                raise UsageError(f'Option "[{old}]" can\'t be used with option "[{new}]"')
            print(f"Warning: --{old} is deprecated. Use --{new} instead.")
    include = options.text("include")
    return PerfOptions(
        topic=options.required("topic") if include is None else subscription_of(include),
        num_records=options.number("num-records" if options.has("num-records") else "messages", bits=64) or 0,
        settings=_settings(options),
        detailed=options.has("show-detailed-stats"),
        interval_ms=options.number("reporting-interval", bits=64) or 0,
        timeout_ms=options.number("timeout", bits=64) or 0,
        show_time=date_format(options.required("date-format")),
    )


def _settings(options: Options) -> dict[str, str]:
    group = options.text("group") or f"perf-consumer-{random.SystemRandom().randrange(100_000)}"
    return perf_settings(options, group, _DEFAULTS) | {"auto.offset.reset": "latest" if options.has("from-latest") else "earliest"}


def perf_settings(options: Options, group: str, defaults: Mapping[str, str]) -> dict[str, str]:
    """Returns the consumer configs. The options override --command-property, which overrides --command-config and `defaults`."""
    path = options.text("command-config") or options.text("consumer.config")
    settings = {**defaults, **(read_properties(path) if path is not None else {}), **parse_settings(options.texts("command-property"))}
    settings["bootstrap.servers"] = options.required("bootstrap-server")
    settings["group.id"] = group
    settings["receive.buffer.bytes"] = str(options.number("socket-buffer-size"))
    settings["max.partition.fetch.bytes"] = str(options.number("fetch-size"))
    settings["check.crcs"] = "false"
    return resolved(settings)


def check_start(settings: Mapping[str, str], topic: str | None) -> None:
    """Raises the error with which a Java consumer would fail at startup."""
    check_bootstrap(settings["bootstrap.servers"])
    if (failure := startup_error(settings, topic)) is not None:
        raise ToolError(failure)


def warn_of_timeout(timeout_ms: int) -> None:
    print(
        f"WARNING: Exiting before consuming the expected number of records: timeout ({timeout_ms} ms) exceeded."
        " You can use the --timeout option to increase the timeout."
    )


_DATE_LETTERS = {"y": "%Y", "M": "%m", "d": "%d", "H": "%H", "h": "%I", "m": "%M", "s": "%S", "a": "%p", "E": "%a", "Z": "%z", "D": "%j"}
_SHORT_OR_LONG = {"yy": "%y", "MMM": "%b", "MMMM": "%B", "EEEE": "%A"}
_DATE_PARTS = re.compile(r"'[^']*'|([A-Za-z])\1*|[^A-Za-z']+")


def date_format(pattern: str) -> Callable[[float], str]:
    """Returns a function that formats a time in seconds with a java.text.SimpleDateFormat pattern (common letters and quoted text)."""
    parts = [found.group() for found in _DATE_PARTS.finditer(pattern)]
    for part in parts:
        if part[0].isalpha() and part[0] not in _DATE_LETTERS and part[0] != "S":
            raise ToolError(f"Illegal pattern character '{part[0]}'")

    def show(seconds: float) -> str:
        moment = datetime.fromtimestamp(seconds).astimezone()
        return "".join(_date_part(part, moment) for part in parts)

    return show


def _date_part(part: str, moment: datetime) -> str:
    if part.startswith("'"):
        return part[1:-1] or "'"
    if not part[0].isalpha():
        return part
    if part[0] == "S":
        return f"{moment.microsecond // 1000:0{len(part)}d}"
    shown = moment.strftime(_SHORT_OR_LONG.get(part) or _DATE_LETTERS[part[0]])
    return shown.lstrip("0") or "0" if len(part) == 1 and shown.isdecimal() else shown


def _rate(amount: float, elapsed_ms: float) -> str:
    """Formats a rate per second like Java, including NaN and Infinity for a zero duration."""
    if elapsed_ms == 0:
        return "NaN" if amount == 0 else "Infinity"
    return f"{1000.0 * amount / elapsed_ms:.4f}"
