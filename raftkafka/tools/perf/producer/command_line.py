"""Parses the options of `kafka-producer-perf-test`, including deprecated ones, into payloads and producer configs."""

from __future__ import annotations

import argparse
import uuid
from collections.abc import Sequence
from pathlib import Path
from typing import NoReturn

import attrs

from raftkafka.base.text_files import UnreadableText, read_text_file
from raftkafka.tools.command_line.properties_file import read_properties, resolved, without_secrets
from raftkafka.tools.command_line.subcommands import CommandParser
from raftkafka.tools.errors import ToolError, UsageError

SCRIPT = "kafka-producer-perf-test"
DEFAULT_TRANSACTION_MS = 3000


@attrs.frozen(kw_only=True)
class Workload:
    """The parsed options. At most one of `record_size` and `payloads` (from a file) is set. Without either, the payloads are numbers.

    `throughput` is in records per second, and a negative value means unlimited. `transaction_ms` is the duration of a transaction, or None
    without transactions. `settings` are Java producer configs.
    """

    topic: str
    num_records: int
    record_size: int | None
    payloads: tuple[bytes, ...]
    throughput: float
    settings: dict[str, str]
    print_metrics: bool
    transaction_ms: int | None
    warmup_records: int
    reporting_interval_ms: int


def make_parser() -> CommandParser:
    """Returns the command-line parser."""
    parser = CommandParser(
        script=SCRIPT,
        summary=(
            "Measure producer throughput and latency. To use transactions, set --transactional-id,\n"
            "the transactional.id config, or --transaction-duration-ms."
        ),
        examples=(
            f"{SCRIPT}.sh --bootstrap-server localhost:9092 --topic perf --num-records 100000 --record-size 100 --throughput -1",
            f"{SCRIPT}.sh --topic perf --num-records 100000 --record-size 100 --throughput 5000"
            " --producer-props bootstrap.servers=localhost:9092 acks=all",
        ),
        help_exit_code=1,
    )
    pairs = "PROP-NAME=PROP-VALUE"
    parser.add_argument("--bootstrap-server", help="The brokers to connect to. Overrides bootstrap.servers.")
    parser.add_argument("--topic", required=True, help="The topic to produce to.")
    parser.add_argument("--num-records", required=True, type=_number, help="How many records to produce.")
    parser.add_argument("--payload-delimiter", default="\\n", help="The separator of the payloads in --payload-file (default: a newline).")
    parser.add_argument("--throughput", required=True, type=float, help="The approximate limit in records per second, or -1 for no limit.")
    parser.add_argument("--producer-props", nargs="+", metavar=pairs, help="(DEPRECATED) Use --command-property.")
    parser.add_argument("--command-property", nargs="+", metavar=pairs, help="Producer configs, such as linger.ms=10.")
    parser.add_argument("--producer.config", dest="producer_config", metavar="CONFIG-FILE", help="(DEPRECATED) Use --command-config.")
    parser.add_argument("--command-config", metavar="CONFIG-FILE", help="A properties file with producer configs.")
    parser.add_argument("--print-metrics", action="store_true", help="Print the client's metrics at the end.")
    parser.add_argument("--transactional-id", help="Produce in transactions with this transactional id.")
    parser.add_argument(
        "--transaction-duration-ms", type=_number, help="Commit each transaction after this many milliseconds (default: 3000)."
    )
    parser.add_argument("--warmup-records", type=_number, default=0, help="Also print a summary that excludes this many initial records.")
    parser.add_argument("--reporting-interval", type=_number, default=5000, help="Time between two reports in ms (default: 5000).")
    payload = parser.add_mutually_exclusive_group(required=True)
    payload.add_argument("--record-size", type=_number, help="Produce random values of this size in bytes.")
    payload.add_argument("--payload-file", help="Choose values at random from this UTF-8 text file.")
    payload.add_argument("--payload-monotonic", action="store_true", help="Produce the numbers 0, 1, 2 ... as values.")
    return parser


def read_command_line(parser: CommandParser, arguments: Sequence[str]) -> Workload:
    """Validates the options in the same order as Apache Kafka's tool."""
    given = parser.parse_args(arguments)
    _check(given)
    payloads = () if given.payload_file is None else _read_payloads(given.payload_file, given.payload_delimiter)
    for old, new in (("producer_props", "command-property"), ("producer_config", "command-config")):
        if getattr(given, old) is not None:
            name = "producer-props" if old == "producer_props" else "producer.config"
            print(f"Option --{name} has been deprecated and will be removed in a future version. Use --{new} instead.")
    settings = _settings(given)
    transaction_ms = given.transaction_duration_ms
    if transaction_ms is not None or given.transactional_id is not None or "transactional.id" in settings:
        named = given.transactional_id or settings.get("transactional.id")
        settings["transactional.id"] = named or f"performance-producer-{uuid.uuid4()}"
        transaction_ms = transaction_ms or DEFAULT_TRANSACTION_MS
    return Workload(
        topic=given.topic,
        num_records=given.num_records,
        record_size=given.record_size,
        payloads=payloads,
        throughput=given.throughput,
        settings=settings,
        print_metrics=given.print_metrics,
        transaction_ms=transaction_ms,
        warmup_records=given.warmup_records,
        reporting_interval_ms=given.reporting_interval,
    )


def _check(given: argparse.Namespace) -> None:
    sources = (given.bootstrap_server, given.command_property, given.producer_props, given.producer_config, given.command_config)
    if given.num_records <= 0:
        _reject("--num-records should be greater than zero.")
    if given.warmup_records >= given.num_records:
        _reject("The value for --warmup-records must be strictly fewer than the number of records in the test, --num-records.")
    if given.record_size is not None and given.record_size <= 0:
        _reject("--record-size should be greater than zero.")
    if all(source is None for source in sources):
        _reject(
            "At least one of --bootstrap-server, --command-property, --producer-props, --producer.config or --command-config"
            " must be specified."
        )
    if given.command_property is not None and given.producer_props is not None:
        _reject("--command-property and --producer-props cannot be specified together.")
    if given.command_config is not None and given.producer_config is not None:
        _reject("--command-config and --producer.config cannot be specified together.")
    if given.transaction_duration_ms is not None and given.transaction_duration_ms <= 0:
        _reject("--transaction-duration-ms should be greater than zero.")
    if given.reporting_interval <= 0:
        _reject("--reporting-interval should be greater than zero.")


def _reject(text: str) -> NoReturn:
    raise UsageError(f"{SCRIPT}: error: {text}")


def _settings(given: argparse.Namespace) -> dict[str, str]:
    path = given.command_config or given.producer_config
    settings = read_properties(path) if path is not None else {}
    for pair in given.command_property or given.producer_props or ():
        key, _, value = pair.partition("=")
        if not key or not value or "=" in value:
            raise ToolError(f"Invalid property: {without_secrets(pair)}")
        settings[key] = value
    if given.bootstrap_server is not None:
        settings["bootstrap.servers"] = given.bootstrap_server
    settings.setdefault("client.id", "perf-producer-client")
    return resolved(settings)


def _read_payloads(path: str, delimiter: str) -> tuple[bytes, ...]:
    print(f"Reading payloads from: {Path(path).absolute()}")
    try:
        text = read_text_file(path)
    except OSError:
        text = ""
    except UnreadableText as error:
        raise ToolError(f"{path}: {error}") from None
    if not text:
        raise ToolError("File does not exist or empty file provided.")
    parts = text.split("\n" if delimiter == "\\n" else delimiter)
    while len(parts) > 1 and not parts[-1]:
        parts.pop()
    print(f"Number of records read: {len(parts)}")
    return tuple(part.encode() for part in parts)


def _number(text: str) -> int:
    try:
        return int(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f"could not convert '{text}' to Long (For input string: \"{text}\")") from None
