"""`kafka-console-share-consumer`: joins a share group and prints the records that it receives to standard output.

The tool accepts each record after printing it, or releases or rejects it with --release or --reject. Records that it fetched but did not
print go to other members. It runs until it is interrupted unless --max-messages or --timeout-ms is given.
"""

from __future__ import annotations

import signal
import sys
import time
from collections.abc import Sequence

from confluent_kafka import AcknowledgeType, Message, ShareConsumer

from raftkafka.tools.command_line.options import OptionParser, Options, flag, value
from raftkafka.tools.command_line.properties_file import parse_settings, read_properties, resolved
from raftkafka.tools.console_consumer.command_line import FORMATTER_PROPERTIES, SHARED_OPTIONS, formatter_properties
from raftkafka.tools.console_consumer.deserializers import FormatError
from raftkafka.tools.console_consumer.formatters import DEFAULT_FORMATTER, Formatter, make_formatter
from raftkafka.tools.errors import UsageError
from raftkafka.tools.java.errors import log
from raftkafka.tools.librdkafka.clients import check_bootstrap, end_on_sigterm, java_error, open_share_consumer, startup_error

WAKE_S = 0.1
DEFAULT_GROUP = "console-share-consumer"

_TOOL = "org.apache.kafka.tools.consumer.ConsoleShareConsumer"
_TERMINATING = "Error processing message, terminating consumer process: "

PARSER = OptionParser(
    script="kafka-console-share-consumer",
    summary="Consume records in a share group and print them to standard output.",
    examples=(
        "kafka-console-share-consumer.sh --bootstrap-server localhost:9092 --topic jobs",
        "kafka-console-share-consumer.sh --bootstrap-server localhost:9092 --topic jobs --group workers --release",
    ),
    options=(
        *SHARED_OPTIONS,
        value("consumer-config", "(DEPRECATED) Use --command-config.", argument="config file"),
        value("formatter-property", f"{FORMATTER_PROPERTIES}\n print.delivery=true: print the delivery count", argument="prop"),
        value("group", "The share group to join.", argument="share group id", default=DEFAULT_GROUP),
        flag("reject", "Reject each record after printing it, so that it is not redelivered."),
        flag("reject-message-on-error", "Reject a record that cannot be formatted instead of exiting."),
        flag("release", "Release each record after printing it, so that it is redelivered."),
        value("topic", "REQUIRED: The topic to consume.", argument="topic"),
    ),
)


def main(arguments: Sequence[str]) -> int:
    """Consumes until a limit is reached. Returns 1 if a record cannot be formatted."""
    options = PARSER.parse(arguments)
    options.require("bootstrap-server")
    if not options.has("topic"):
        raise UsageError("--topic is a required argument")
    if options.has("reject") and options.has("release"):
        raise UsageError("At most one of --reject and --release may be specified.")
    settings, topic = _settings(options), options.required("topic")
    formatter = make_formatter(options.text("formatter") or DEFAULT_FORMATTER, formatter_properties(options))
    check_bootstrap(settings["bootstrap.servers"])
    run = _Run(options, formatter)
    startup_failure = startup_error(settings, topic)
    if startup_failure is not None:
        log("ERROR", _TERMINATING, _TOOL, startup_failure)
    else:
        end_on_sigterm()
        consumer = open_share_consumer(settings)
        try:
            consumer.subscribe([topic])
            return run.consume(consumer)
        finally:
            signal.signal(signal.SIGTERM, signal.SIG_IGN)
            consumer.close()
            run.print_count()
    run.print_count()
    return 0


class _Run:
    """The state of one run, including the number of processed records."""

    def __init__(self, options: Options, formatter: Formatter) -> None:
        timeout_ms, max_messages = options.number("timeout-ms", bits=64), options.number("max-messages")
        self._timeout_s = None if timeout_ms is None or timeout_ms < 0 else timeout_ms / 1000
        self._max_messages = None if max_messages is None or max_messages == -1 else max_messages
        self._rejects_errors = options.has("reject-message-on-error")
        self._systest_events = options.has("enable-systest-events")
        self._acknowledge_type = AcknowledgeType.REJECT if options.has("reject") else AcknowledgeType.ACCEPT
        if options.has("release"):
            self._acknowledge_type = AcknowledgeType.RELEASE
        self._format = formatter
        self._count = 0

    def consume(self, consumer: ShareConsumer) -> int:
        """Prints records until a limit is reached, and returns the exit code."""
        last_received = time.monotonic()
        while self._wants_more:
            for message in consumer.poll(WAKE_S):
                last_received = time.monotonic()
                error = message.error()
                if error is not None:
                    if error.fatal() and not error.retriable():
                        log("ERROR", _TERMINATING, _TOOL, java_error(error))
                        return 0
                elif self._wants_more and not self._print(consumer, message):
                    return 1
            sys.stdout.buffer.flush()
            if self._timeout_s is not None and time.monotonic() - last_received >= self._timeout_s:
                log("ERROR", _TERMINATING, _TOOL, "org.apache.kafka.common.errors.TimeoutException")
                return 0
        return 0

    @property
    def _wants_more(self) -> bool:
        return self._max_messages is None or self._count < self._max_messages

    def _print(self, consumer: ShareConsumer, message: Message) -> bool:
        """Prints and acknowledges a record. Returns False if the tool must stop."""
        self._count += 1
        try:
            sys.stdout.buffer.write(self._format(message))
        except FormatError as error:
            if not self._rejects_errors:
                sys.stdout.buffer.flush()
                log("ERROR", "Unknown error when running consumer: ", _TOOL, str(error))
                return False
            log("ERROR", "Error processing message, rejecting this message: ", _TOOL, str(error))
            consumer.acknowledge(message, AcknowledgeType.REJECT)
            return True
        consumer.acknowledge(message, self._acknowledge_type)
        return True

    def print_count(self) -> None:
        """Prints the number of processed records."""
        print(f"Processed a total of {self._count} messages", file=sys.stderr)
        if self._systest_events:
            print("shutdown_complete")


def _settings(options: Options) -> dict[str, str]:
    path = options.text("command-config") or options.text("consumer-config")
    settings = read_properties(path) if path is not None else {}
    settings |= parse_settings([*options.texts("consumer-property"), *options.texts("command-property")])
    if options.has("group") or "group.id" not in settings:
        settings["group.id"] = options.text("group") or DEFAULT_GROUP
    settings["bootstrap.servers"] = options.required("bootstrap-server")
    settings["share.acknowledgement.mode"] = "explicit"
    settings.setdefault("client.id", "console-share-consumer")
    return resolved(settings)
