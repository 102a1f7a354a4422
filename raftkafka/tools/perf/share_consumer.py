"""`kafka-share-consumer-perf-test`: consumes records in a share group as fast as possible and reports the throughput.

Not implemented: the metrics of a Java client (--print-metrics prints librdkafka's counters).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

import attrs
from confluent_kafka import Message, ShareConsumer

from raftkafka.tools.command_line.options import OptionParser, Options, flag, value
from raftkafka.tools.errors import ToolError, UsageError
from raftkafka.tools.librdkafka.clients import java_error, open_share_consumer
from raftkafka.tools.perf.consumer import MEBIBYTE, POLL_S, SHARED_OPTIONS, check_start, date_format, perf_settings, warn_of_timeout
from raftkafka.tools.perf.metrics_table import LastStatistics

DEFAULT_GROUP = "perf-share-consumer"
_DEFAULTS = {"client.id": "perf-share-consumer-client"}

PARSER = OptionParser(
    script="kafka-share-consumer-perf-test",
    summary="Measure share consumer throughput.",
    examples=("kafka-share-consumer-perf-test.sh --bootstrap-server localhost:9092 --topic jobs --num-records 100000",),
    options=(
        *SHARED_OPTIONS,
        value("group", "The share group to join.", argument="gid", default=DEFAULT_GROUP),
        flag("show-consumer-stats", "Also print statistics for each share consumer."),
        value("threads", "How many share consumers to run.", argument="count", default=1),
        value("topic", "REQUIRED: The topic to consume.", argument="topic"),
    ),
)


class _Amount(NamedTuple):
    """A count of consumed records and bytes."""

    records: int = 0
    size_bytes: int = 0


NOTHING = _Amount()


@attrs.define(eq=False)
class _Consumer:
    """One share consumer with its counters."""

    consumer: ShareConsumer
    number: int
    reported_at: float
    show_time: Callable[[float], str]
    amount: _Amount = NOTHING
    reported: _Amount = NOTHING

    def take(self, batch: Sequence[Message]) -> bool:
        """Counts the records of one poll, and returns whether there were any."""
        for message in batch:
            error = message.error()
            if error is not None and error.fatal():
                raise ToolError(java_error(error))
        good = [message for message in batch if message.error() is None]
        size_bytes = sum(len(message.key() or b"") + len(message.value() or b"") for message in good)
        self.amount = _Amount(self.amount.records + len(good), self.amount.size_bytes + size_bytes)
        return bool(good)

    def report(self, now: float) -> None:
        """Prints the statistics since the previous report."""
        new = _Amount(self.amount.records - self.reported.records, self.amount.size_bytes - self.reported.size_bytes)
        print(f"{_row(self.show_time, self.reported_at, now, self.amount, new)} for share consumer {self.number}", flush=True)
        self.reported, self.reported_at = self.amount, now


def main(arguments: Sequence[str]) -> int:
    """Consumes until the record count is reached, or no record arrives within the timeout."""
    options = PARSER.parse(arguments)
    options.require("topic", "bootstrap-server")
    if options.has("messages") == options.has("num-records"):
        raise UsageError("Exactly one of the following arguments is required: [messages], [num-records]")
    wanted = options.number("num-records" if options.has("num-records") else "messages", bits=64) or 0
    settings = perf_settings(options, options.text("group") or DEFAULT_GROUP, _DEFAULTS)
    topic = options.required("topic")
    show_time = date_format(options.required("date-format"))
    if not options.has("hide-header"):
        print("start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, data.consumed.in.nMsg, fetch.time.ms")
    check_start(settings, topic)
    statistics = LastStatistics() if options.has("print-metrics") else None
    consumers, started = [], time.time()
    for number in range(1, (options.number("threads") or 1) + 1):
        consumer = open_share_consumer(settings, on_statistics=statistics.keep if statistics is not None else None)
        consumer.subscribe([topic])
        consumers.append(_Consumer(consumer, number, started, show_time))
    try:
        _consume(consumers, wanted, options)
        now = time.time()
        if options.has("show-consumer-stats"):
            for reader in consumers:
                print(f"{_row(show_time, started, now, reader.amount, reader.amount)} for share consumer {reader.number}")
        total = _Amount(sum(reader.amount.records for reader in consumers), sum(reader.amount.size_bytes for reader in consumers))
        print(_row(show_time, started, now, total, total))
        if statistics is not None:
            statistics.print_table("share-consumer-metrics", settings["client.id"])
    finally:
        for reader in consumers:
            reader.consumer.close()
    return 0


def _consume(consumers: Sequence[_Consumer], wanted: int, options: Options) -> None:
    timeout_ms = options.number("timeout", bits=64) or 0
    interval_s = (options.number("reporting-interval", bits=64) or 0) / 1000
    if interval_s <= 0:
        raise ToolError("Reporting interval must be greater than 0.")
    last_received = last_report = time.time()
    while sum(reader.amount.records for reader in consumers) < wanted:
        for reader in consumers:
            if reader.take(list(reader.consumer.poll(POLL_S if len(consumers) == 1 else POLL_S / 10))):
                last_received = time.time()
        now = time.time()
        if options.has("show-detailed-stats") and now - last_report >= interval_s:
            last_report = now
            for reader in consumers:
                reader.report(now)
        if now - last_received >= timeout_ms / 1000:
            warn_of_timeout(timeout_ms)
            return


def _row(show_time: Callable[[float], str], start: float, end: float, total: _Amount, new: _Amount) -> str:
    """Formats one report line. `total` counts the whole run up to `end`, and `new` counts the interval since `start`."""
    elapsed_s = max(end - start, 0.001)
    return (
        f"{show_time(start)}, {show_time(end)}, {total.size_bytes / MEBIBYTE:.4f}, {new.size_bytes / MEBIBYTE / elapsed_s:.4f},"
        f" {new.records / elapsed_s:.4f}, {total.records}, {round(elapsed_s * 1000)}"
    )
