"""Parses the options of `kafka-console-producer`, including deprecated ones, into producer configs and reader properties."""

from __future__ import annotations

import attrs

from raftkafka.tools.command_line.options import OptionParser, Options, bootstrap_server, flag, value
from raftkafka.tools.command_line.properties_file import parse_settings, read_properties, read_untrimmed_properties, resolved
from raftkafka.tools.errors import UsageError

LINE_READER = "org.apache.kafka.tools.LineMessageReader"

_READER_PROPERTIES = """A reader property, as key=value. The properties and their defaults are:
 parse.key=false, parse.headers=false, ignore.error=false,
 key.separator=\\t, headers.delimiter=\\t, headers.separator=,, headers.key.separator=:
 null.marker= (fields equal to it are null)
With parse.headers=true and parse.key=true a line is "h1:v1,h2:v2<tab>key<tab>value"."""

PARSER = OptionParser(
    script="kafka-console-producer",
    summary="Produce one record for each line of standard input.",
    examples=(
        "kafka-console-producer.sh --bootstrap-server localhost:9092 --topic hello.kafka",
        "kafka-console-producer.sh --bootstrap-server localhost:9092 --topic hello.kafka"
        " --reader-property parse.key=true --reader-property key.separator=:",
    ),
    options=(
        value("batch-size", "The maximum size of a batch in bytes (batch.size).", argument="size", default=16384),
        bootstrap_server(),
        value("command-config", "A properties file with producer configs. --command-property overrides it.", argument="config file"),
        value("command-property", "A producer config, as key=value. May be repeated.", argument="producer_prop"),
        value(
            "compression-codec",
            "Compress batches with none, gzip, snappy, lz4 or zstd. Without a value, gzip is used.",
            argument="compression-codec",
            optional_argument=True,
        ),
        value(
            "line-reader", "The class that parses the input. Only the default is supported.", argument="reader_class", default=LINE_READER
        ),
        value("max-block-ms", "How long a send may wait for topic metadata (max.block.ms).", argument="max block on send", default=60_000),
        value(
            "max-memory-bytes",
            "The memory for unsent records in bytes (buffer.memory).",
            argument="total memory in bytes",
            default=32 << 20,
        ),
        value("max-partition-memory-bytes", "(Deprecated) Use --batch-size.", argument="memory in bytes per partition", default=16384),
        value("message-send-max-retries", "The maximum number of retries (retries).", argument="count", default=3),
        value(
            "metadata-expiry-ms",
            "The interval between metadata refreshes (metadata.max.age.ms).",
            argument="metadata expiration interval",
            default=300_000,
        ),
        value("producer-property", "(DEPRECATED) Use --command-property.", argument="producer_prop"),
        value("producer.config", "(DEPRECATED) Use --command-config.", argument="config file"),
        value("property", "(DEPRECATED) Use --reader-property.", argument="prop"),
        value("reader-config", "A file with reader properties. --reader-property overrides it.", argument="config file"),
        value("reader-property", _READER_PROPERTIES, argument="prop"),
        value(
            "request-required-acks",
            "The acknowledgements to wait for: 0, 1, or -1 for all in-sync replicas (acks).",
            argument="request required acks",
            default="-1",
        ),
        value(
            "request-timeout-ms",
            "How long to wait for a produce response (request.timeout.ms).",
            argument="request timeout ms",
            default=1500,
        ),
        value("retry-backoff-ms", "The delay before a retry (retry.backoff.ms).", argument="ms", default=100),
        value("socket-buffer-size", "The size of the socket's send buffer (send.buffer.bytes).", argument="size", default=102_400),
        flag("sync", "Wait for each record's acknowledgement before sending the next."),
        value("timeout", "How long to wait for a batch to fill (linger.ms).", argument="timeout_ms", default=1000),
        value("topic", "REQUIRED: The topic to produce to.", argument="topic"),
    ),
)

_MERGED = (
    ("linger.ms", "timeout", 64),
    ("request.timeout.ms", "request-timeout-ms", 32),
    ("retries", "message-send-max-retries", 32),
    ("retry.backoff.ms", "retry-backoff-ms", 64),
    ("send.buffer.bytes", "socket-buffer-size", 32),
    ("buffer.memory", "max-memory-bytes", 64),
    ("batch.size", "batch-size", 32),
    ("batch.size", "max-partition-memory-bytes", 32),
    ("metadata.max.age.ms", "metadata-expiry-ms", 64),
    ("max.block.ms", "max-block-ms", 64),
)
"""Triples of config, option and integer width. An explicit option overrides the config, which overrides the option's default."""

_RENAMED = (
    ("command-config", "producer.config"),
    ("command-property", "producer-property"),
    ("reader-property", "property"),
)


@attrs.frozen(kw_only=True)
class CommandLine:
    """The parsed options. `settings` are Java producer configs."""

    topic: str
    bootstrap: str
    settings: dict[str, str]
    reader_properties: dict[str, str]
    sync: bool
    line_reader_class: str


def read_command_line(options: Options) -> CommandLine:
    """Validates the options. Like Apache Kafka's tool, it prints deprecation warnings to stdout."""
    options.require("topic")
    bootstrap = options.required("bootstrap-server")
    _check_old_names(options)
    return CommandLine(
        topic=options.required("topic"),
        bootstrap=bootstrap,
        settings=_producer_settings(options, bootstrap),
        reader_properties=_reader_properties(options),
        sync=options.has("sync"),
        line_reader_class=options.text("line-reader") or LINE_READER,
    )


def _check_old_names(options: Options) -> None:
    for new, old in _RENAMED:
        if options.has(old) and options.has(new):
            raise UsageError(f"Options --{new} and --{old} cannot be specified together.")
    for new, old in (_RENAMED[1], _RENAMED[0], _RENAMED[2]):
        if options.has(old):
            print(f"Warning: --{old} is deprecated and will be removed in a future version. Use --{new} instead.")
    if options.has("max-partition-memory-bytes"):
        print("Warning: --max-partition-memory-bytes is deprecated and will be removed in Apache Kafka 5.0. Use --batch-size instead.")


def _producer_settings(options: Options, bootstrap: str) -> dict[str, str]:
    path = options.text("command-config") or options.text("producer.config")
    settings = read_properties(path) if path is not None else {}
    settings |= parse_settings([*options.texts("producer-property"), *options.texts("command-property")])
    settings["bootstrap.servers"] = bootstrap
    settings["compression.type"] = (options.text("compression-codec") or "gzip") if options.has("compression-codec") else "none"
    settings.setdefault("client.id", "console-producer")
    if options.has("request-required-acks") or "acks" not in settings:
        settings["acks"] = options.text("request-required-acks") or "-1"
    for setting, option, bits in _MERGED:
        if options.has(option) or setting not in settings:
            settings[setting] = str(options.number(option, bits=bits))
    return resolved(settings)


def _reader_properties(options: Options) -> dict[str, str]:
    path = options.text("reader-config")
    properties = read_untrimmed_properties(path) if path is not None else {}
    return properties | parse_settings([*options.texts("property"), *options.texts("reader-property")])
