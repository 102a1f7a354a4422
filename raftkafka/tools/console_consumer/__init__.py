"""`kafka-console-consumer`: consumes topics and prints their records to standard output.

Like Apache Kafka's tool, it runs until it is interrupted unless --max-messages or --timeout-ms is given, and it always prints the number of
processed records at the end. Read `command_line.py`, which parses the options, and then `formatters.py`, which formats the records.

Invariants
- The tool commits only records that it printed or deliberately skipped.
- The tool handles a signal within `WAKE_S`. librdkafka defers signals while it polls.
"""

from __future__ import annotations

import signal
import sys
import time
from collections.abc import Callable, Iterable, Sequence

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition

from raftkafka.tools.console_consumer.command_line import PARSER, CommandLine, read_command_line
from raftkafka.tools.console_consumer.deserializers import FormatError
from raftkafka.tools.console_consumer.formatters import Formatter, make_formatter, null_literal, shows_only_values
from raftkafka.tools.java.errors import log
from raftkafka.tools.librdkafka.clients import (
    check_bootstrap,
    end_on_sigterm,
    java_error,
    open_consumer,
    records_of,
    retry_offset_fetch,
    startup_error,
)
from raftkafka.tools.librdkafka.topic_pattern import subscription_of

WAKE_S = 0.1
BATCH_RECORDS = 1000

_TOOL = "org.apache.kafka.tools.consumer.ConsoleConsumer"
_TERMINATING = "Error processing message, terminating consumer process: "
_INTERNAL_TOPICS = "^__consumer_offsets$,^__transaction_state$,^__share_group_state$"
_TRANSIENT_ERRORS = frozenset(
    {
        KafkaError._UNKNOWN_TOPIC,
        KafkaError.UNKNOWN_TOPIC_OR_PART,
        KafkaError._UNKNOWN_PARTITION,
        KafkaError._ALL_BROKERS_DOWN,
        KafkaError._TRANSPORT,
    }
)
"""The Java consumer treats these errors as transient."""


def main(arguments: Sequence[str]) -> int:
    """Consumes until a limit is reached. Returns 1 if a record cannot be formatted."""
    command = read_command_line(PARSER.parse(arguments))
    formatter = make_formatter(command.formatter, command.formatter_properties)
    check_bootstrap(command.settings["bootstrap.servers"])
    startup_failure = startup_error(command.settings, command.topic)
    if startup_failure is not None:
        log("ERROR", _TERMINATING, _TOOL, startup_failure)
        print("Processed a total of 0 messages", file=sys.stderr)
        return 0
    end_on_sigterm()
    consumer = open_consumer(_librdkafka_extras(command))
    run = _Run(consumer, command, formatter)
    try:
        return run.consume()
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        consumer.close()
        print(f"Processed a total of {run.count} messages", file=sys.stderr)
        if command.systest_events:
            print("shutdown_complete")


class _Run:
    """The state of one run: the consumer and the number of processed records."""

    def __init__(self, consumer: Consumer, command: CommandLine, formatter: Formatter) -> None:
        self.count = 0
        self._consumer = consumer
        self._command = command
        self._join = _joiner(command, formatter)
        self._format = formatter
        self._logged: set[str] = set()

    def consume(self) -> int:
        """Prints records until a limit is reached, and returns the exit code."""
        self._start()
        left = self._command.max_messages
        while left is None or self.count < left:
            batch = self._next_batch(BATCH_RECORDS if left is None else min(BATCH_RECORDS, left - self.count))
            if batch is None:
                return 0
            try:
                self._print(batch)
            except FormatError as error:
                log("ERROR", "Unknown error when running consumer: ", _TOOL, str(error))
                return 1
            except BrokenPipeError:
                print("Unable to write to standard out, closing consumer.", file=sys.stderr)
                raise
        return 0

    def _start(self) -> None:
        command = self._command
        if command.include is not None:
            self._consumer.subscribe([subscription_of(command.include)])
        elif command.partition is None:
            self._consumer.subscribe([command.topic or ""])
        else:
            self._consumer.assign([TopicPartition(command.topic or "", command.partition, command.offset)])

    def _next_batch(self, limit: int) -> list[Message] | None:
        """Returns at least one record, or None after a timeout or a fatal error."""
        timeout_ms = self._command.timeout_ms
        deadline = None if timeout_ms is None else time.monotonic() + timeout_ms / 1000
        while True:
            left_s = WAKE_S if deadline is None else min(WAKE_S, max(0.0, deadline - time.monotonic()))
            first = self._consumer.poll(left_s)
            if first is not None:
                error = first.error()
                if error is None:
                    rest = self._consumer.consume(limit - 1, 0) if limit > 1 else []
                    return [first, *records_of(self._consumer, rest)]
                if not retry_offset_fetch(self._consumer, error) and not self._handle_error(error):
                    return None
            if deadline is not None and time.monotonic() >= deadline:
                self._log_fatal_error("org.apache.kafka.common.errors.TimeoutException")
                return None

    def _handle_error(self, error: KafkaError) -> bool:
        """Logs an error once, and returns False if it is fatal."""
        if error.code() not in _TRANSIENT_ERRORS and not error.retriable():
            self._log_fatal_error(java_error(error))
            return False
        text = java_error(error)
        if text not in self._logged:
            self._logged.add(text)
            log("WARN", f"[Consumer groupId={self._command.settings['group.id']}] {error.str()}", "org.apache.kafka.clients.NetworkClient")
        return True

    def _print(self, batch: list[Message]) -> None:
        out = sys.stdout.buffer
        try:
            shown = self._join(batch)
        except FormatError:
            self._print_singly(batch)
            return
        self.count += len(batch)  # First, because a reader may see the records and send a signal before the write returns.
        out.write(shown)
        out.flush()
        self._store_offsets(batch)

    def _print_singly(self, batch: list[Message]) -> None:
        """Prints the records one at a time. A record that cannot be formatted is skipped or stops the tool, as the options say."""
        for message in batch:
            self.count += 1
            try:
                sys.stdout.buffer.write(self._format(message))
            except FormatError as error:
                if not self._command.skip_on_error:
                    sys.stdout.buffer.flush()
                    raise
                log("ERROR", "Error processing message, skipping this message: ", _TOOL, str(error))
            self._store_offsets([message])
        sys.stdout.buffer.flush()

    def _store_offsets(self, batch: Iterable[Message]) -> None:
        """Stores the offsets of printed records for the next auto-commit."""
        if self._command.settings.get("enable.auto.commit", "true") != "true":
            return
        last = {(message.topic(), message.partition()): message for message in batch}
        try:
            self._consumer.store_offsets(
                offsets=[
                    TopicPartition(topic or "", partition or 0, (message.offset() or 0) + 1) for (topic, partition), message in last.items()
                ]
            )
        except KafkaException as error:
            if error.args[0].code() not in (KafkaError._STATE, KafkaError._UNKNOWN_PARTITION):
                raise
            # The partition has just been revoked from this consumer.

    def _log_fatal_error(self, error: str) -> None:
        log("ERROR", _TERMINATING, _TOOL, error)


def _joiner(command: CommandLine, formatter: Formatter) -> Callable[[list[Message]], bytes]:
    """Returns a function that formats a batch, with a fast path for unformatted values."""
    separator = shows_only_values(command.formatter, command.formatter_properties)
    if separator is None:
        return lambda batch: b"".join(map(formatter, batch))
    null = null_literal(command.formatter_properties)

    def join(batch: list[Message]) -> bytes:
        values = [null if value is None else value for value in map(Message.value, batch)]
        return separator.join(values) + separator

    return join


def _librdkafka_extras(command: CommandLine) -> dict[str, str]:
    settings = dict(command.settings)
    if command.include is not None and settings.get("exclude.internal.topics", "true") == "true":
        settings.setdefault("topic.blacklist", _INTERNAL_TOPICS)
    return settings
