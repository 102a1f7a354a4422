"""`kafka-console-producer`: produces one record for each line of standard input.

Like Apache Kafka's tool, it prompts with `>` on a terminal. It logs a failed delivery and continues, except with --sync, where it exits
with code 1. If it cannot parse a line, it sends the earlier lines and exits with code 1. Read `command_line.py`, which parses the options,
and then `line_reader.py`, which parses the input.

Not implemented: custom readers (--line-reader).
"""

from __future__ import annotations

import io
import select
import sys
import time
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from confluent_kafka import KafkaError, KafkaException, Message, Producer

from raftkafka.tools.console_producer.command_line import LINE_READER, PARSER, CommandLine, read_command_line
from raftkafka.tools.console_producer.line_reader import LineRecord, ReaderError, line_reader
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.errors import log
from raftkafka.tools.librdkafka.clients import check_bootstrap, end_on_sigterm, flush, java_error, open_producer

_CALLBACK = "org.apache.kafka.clients.producer.internals.ErrorLoggingCallback"
_FIRST_BACKOFF_S = 0.05
_MAX_BACKOFF_S = 2.0
_SIGNAL_CHECK_S = 0.5


def main(arguments: Sequence[str]) -> int:
    """Produces until the input ends."""
    command = read_command_line(PARSER.parse(arguments))
    if command.line_reader_class != LINE_READER:
        raise ToolError(f"Unknown reader {command.line_reader_class}: this tool supports only {LINE_READER}.")
    check_bootstrap(command.bootstrap)
    try:
        reader = line_reader(command.reader_properties)
    except ReaderError as error:
        raise _kafka_exception(error) from None
    end_on_sigterm()
    producer = open_producer(command.settings, only_failures=not command.sync)
    records = reader.read(_lines())
    try:
        (_send_one_by_one if command.sync else _send)(producer, command, records)
    except ReaderError as error:
        raise _kafka_exception(error) from None
    finally:
        flush(producer)
    return 0


def _send(producer: Producer, command: CommandLine, records: Iterable[LineRecord]) -> None:
    """Sends the records asynchronously and logs each failure."""
    known = False
    for record in records:
        if not known:
            known = _wait_for_partitions(producer, command)
            if not known:
                _log_failure(command.topic, record.key, record.value, _not_present(command))
                continue
        _produce(producer, command.topic, record)
        producer.poll(0)


def _send_one_by_one(producer: Producer, command: CommandLine, records: Iterable[LineRecord]) -> None:
    """Sends each record after the previous one is acknowledged, and stops at the first failure."""
    failures: list[KafkaError] = []

    def on_delivery(error: KafkaError | None, _: Message) -> None:
        if error is not None:
            failures.append(error)

    known = False
    for record in records:
        known = known or _wait_for_partitions(producer, command)
        if not known:
            raise ToolError(_not_present(command))
        producer.produce(command.topic, key=record.key, value=record.value, headers=record.headers, on_delivery=on_delivery)
        flush(producer)
        if failures:
            raise ToolError(java_error(failures[0]))


def _produce(producer: Producer, topic: str, record: LineRecord) -> None:
    while True:
        try:
            producer.produce(topic, key=record.key, value=record.value, headers=record.headers, on_delivery=_on_delivery)
            return
        except BufferError:
            producer.poll(0.1)
        except KafkaException as error:
            _log_failure(topic, record.key, record.value, java_error(error.args[0]))
            return


def _on_delivery(error: KafkaError | None, message: Message) -> None:
    if error is not None:
        _log_failure(message.topic() or "", message.key(), message.value(), java_error(error))


def _wait_for_partitions(producer: Producer, command: CommandLine) -> bool:
    """Waits up to `max.block.ms` for the topic's metadata. The brokers create an unknown topic if auto-creation is enabled."""
    deadline = time.monotonic() + int(command.settings["max.block.ms"]) / 1000
    pause_s = _FIRST_BACKOFF_S
    while (left_s := deadline - time.monotonic()) > 0:
        try:
            topic = producer.list_topics(command.topic, timeout=min(left_s, _MAX_BACKOFF_S)).topics[command.topic]
        except KafkaException:
            pass  # No broker responded. The producer's error callback logs that.
        else:
            if topic.error is None:
                return True
            if topic.error.code() in (KafkaError.TOPIC_EXCEPTION, KafkaError.TOPIC_AUTHORIZATION_FAILED):
                raise ToolError(java_error(topic.error))
        producer.poll(0)
        time.sleep(max(0.0, min(pause_s, deadline - time.monotonic())))
        pause_s = min(2 * pause_s, _MAX_BACKOFF_S)
    producer.poll(0)
    return False


def _not_present(command: CommandLine) -> str:
    waited = command.settings["max.block.ms"]
    return f"org.apache.kafka.common.errors.TimeoutException: Topic {command.topic} not present in metadata after {waited} ms."


def _log_failure(topic: str, key: bytes | str | None, value: bytes | str | None, error: str) -> None:
    sizes = f"key: {_size(key)}, value: {_size(value)} with error:"
    log("ERROR", f"Error when sending message to topic {topic} with {sizes}", _CALLBACK, error)


def _size(data: bytes | str | None) -> str:
    return "null" if data is None else f"{len(data)} bytes"


def _kafka_exception(error: ReaderError) -> ToolError:
    return ToolError(f"org.apache.kafka.common.KafkaException: {error}")


class _InterruptibleInput(io.FileIO):
    """Waits for input in short steps. Python handles a signal that arrives just before a blocking read only when that read returns."""

    def readinto(self, buffer: Any) -> int:
        while not any(select.select([self], [], [], _SIGNAL_CHECK_S)):
            pass
        return super().readinto(buffer)


def _lines() -> Iterator[str]:
    """Yields the lines of standard input, with a prompt on a terminal."""
    may_block = sys.stdin.isatty() or not sys.stdin.seekable()
    source = io.BufferedReader(_InterruptibleInput(sys.stdin.fileno(), closefd=False)) if may_block else sys.stdin.buffer
    lines = io.TextIOWrapper(source, encoding="utf-8", errors="replace", newline=None)
    if not (sys.stdin.isatty() and sys.stdout.isatty()):
        yield from lines
        return
    while True:
        print(">", end="", flush=True)
        line = lines.readline()
        if not line:
            return
        yield line
