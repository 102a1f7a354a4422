"""Parses the options of `kafka-console-consumer`, including deprecated ones, into consumer configs and formatter properties."""

from __future__ import annotations

import random

import attrs
from confluent_kafka import OFFSET_BEGINNING, OFFSET_END

from raftkafka.tools.command_line.options import OptionParser, Options, bootstrap_server, flag, value
from raftkafka.tools.command_line.properties_file import parse_settings, read_properties, read_untrimmed_properties, resolved
from raftkafka.tools.console_consumer.formatters import DEFAULT_FORMATTER
from raftkafka.tools.errors import ToolError, UsageError

FORMATTER_PROPERTIES = """A formatter property, as key=value. The properties are:
 print.timestamp, print.key, print.offset, print.epoch, print.partition, print.headers, print.value: true or false
 key.separator, line.separator, headers.separator, null.literal: text
 key.deserializer, value.deserializer, headers.deserializer: a built-in Kafka class"""

SHARED_OPTIONS = (
    bootstrap_server(),
    value("command-config", "A properties file with consumer configs. --command-property overrides it.", argument="config file"),
    value("command-property", "A consumer config, as key=value. May be repeated.", argument="consumer_prop"),
    value("consumer-property", "(DEPRECATED) Use --command-property.", argument="consumer_prop"),
    flag("enable-systest-events", "Also print shutdown_complete on exit, for system tests."),
    value("formatter", "The class that formats records for display.", argument="class", default=DEFAULT_FORMATTER),
    value("formatter-config", "A file with formatter properties. --formatter-property overrides it.", argument="config file"),
    value("key-deserializer", "The class that deserializes keys.", argument="deserializer for keys"),
    value("max-messages", "Exit after this many records.", argument="num_messages"),
    value("property", "(DEPRECATED) Use --formatter-property.", argument="prop"),
    value("timeout-ms", "Exit after this many milliseconds without a record.", argument="timeout_ms"),
    value("value-deserializer", "The class that deserializes values.", argument="deserializer for values"),
)
"""The options that `kafka-console-share-consumer` has too."""

PARSER = OptionParser(
    script="kafka-console-consumer",
    summary="Consume records from topics and print them to standard output.",
    examples=(
        "kafka-console-consumer.sh --bootstrap-server localhost:9092 --topic hello.kafka --from-beginning",
        "kafka-console-consumer.sh --bootstrap-server localhost:9092 --topic hello.kafka --from-beginning --group hello-group"
        " --formatter-property print.key=true --formatter-property key.separator=:",
    ),
    options=(
        *SHARED_OPTIONS,
        value("consumer.config", "(DEPRECATED) Use --command-config.", argument="config file"),
        value("formatter-property", FORMATTER_PROPERTIES, argument="prop"),
        flag("from-beginning", "Start at the earliest offset if the group has no committed offset."),
        value("group", "The consumer group to join.", argument="consumer group id"),
        value("include", "Consume all topics that match this regular expression.", argument="regex"),
        value("isolation-level", "read_committed or read_uncommitted.", argument="level", default="read_uncommitted"),
        value(
            "offset",
            "With --partition, the offset to start at: a number, 'earliest' or 'latest'.",
            argument="consume offset",
            default="latest",
        ),
        value("partition", "Consume only this partition, by default from its latest offset.", argument="partition"),
        flag("skip-message-on-error", "Skip a record that cannot be formatted instead of exiting."),
        value("topic", "The topic to consume.", argument="topic"),
    ),
)

_RENAMED = (("command-property", "consumer-property"), ("command-config", "consumer.config"))
_OFFSETS = {"earliest": OFFSET_BEGINNING, "latest": OFFSET_END}


@attrs.frozen(kw_only=True)
class CommandLine:
    """The parsed options. Either `topic` (optionally with `partition`) or `include` is set. `settings` are Java consumer configs."""

    topic: str | None
    include: str | None
    partition: int | None
    offset: int
    settings: dict[str, str]
    formatter: str
    formatter_properties: dict[str, str]
    max_messages: int | None
    timeout_ms: int | None
    skip_on_error: bool
    systest_events: bool


def read_command_line(options: Options) -> CommandLine:
    """Validates the options in the same order as Apache Kafka's tool. Like that tool, it prints deprecation warnings to stdout."""
    partition = options.number("partition")
    _check_combinations(options)
    options.require("bootstrap-server")
    for new, old in _RENAMED:
        if options.has(old) and options.has(new):
            raise UsageError(f"Options --{old} and --{new} cannot be specified together.")
    for new, old in _RENAMED:
        if options.has(old):
            print(f"Option --{old} is deprecated and will be removed in a future version. Use --{new} instead.")
    settings = _consumer_settings(options)
    offset = _offset(options)
    timeout_ms = options.number("timeout-ms", bits=64)
    max_messages = options.number("max-messages")
    return CommandLine(
        topic=options.text("topic"),
        include=options.text("include"),
        partition=partition,
        offset=offset,
        settings=settings,
        formatter=options.text("formatter") or DEFAULT_FORMATTER,
        formatter_properties=_checked_formatter_properties(options),
        max_messages=None if max_messages is None or max_messages == -1 else max_messages,
        timeout_ms=None if timeout_ms is None or timeout_ms < 0 else timeout_ms,
        skip_on_error=options.has("skip-message-on-error"),
        systest_events=options.has("enable-systest-events"),
    )


def _check_combinations(options: Options) -> None:
    if options.has("topic") == options.has("include"):
        raise UsageError("Exactly one of the following arguments is required: [topic], [include]")
    if options.has("partition"):
        if not options.has("topic"):
            raise UsageError("The topic is required when partition is specified.")
        if options.has("from-beginning") and options.has("offset"):
            raise UsageError("Options from-beginning and offset cannot be specified together.")
    elif options.has("offset"):
        raise UsageError("The partition is required when offset is specified.")


def _consumer_settings(options: Options) -> dict[str, str]:
    path = options.text("command-config") or options.text("consumer.config")
    from_file = read_properties(path) if path is not None else {}
    given = parse_settings([*options.texts("consumer-property"), *options.texts("command-property")])
    group = _group(options, from_file, given)
    settings = from_file | given
    _set_offset_reset(options, settings)
    settings["bootstrap.servers"] = options.required("bootstrap-server")
    settings.setdefault("client.id", "console-consumer")
    if options.has("isolation-level") or "isolation.level" not in settings:
        settings["isolation.level"] = options.text("isolation-level") or "read_uncommitted"
    if group is None:
        group = f"console-consumer-{random.SystemRandom().randrange(100_000)}"
        settings.setdefault("enable.auto.commit", "false")
    settings["group.id"] = group
    return resolved(settings)


def _group(options: Options, from_file: dict[str, str], given: dict[str, str]) -> str | None:
    """Returns the group id, if any. Raises `UsageError` if the options and the configs name different groups."""
    named = [options.text("group"), from_file.get("group.id"), given.get("group.id")]
    groups = sorted({group for group in named if group is not None})
    if len(groups) > 1:
        raise UsageError(
            "The group ids provided in different places (directly using '--group', via '--consumer-property', or via '--consumer.config')"
            " do not match. Detected group ids: " + ", ".join(f"'{group}'" for group in groups)
        )
    if groups and options.has("partition"):
        raise UsageError("Options group and partition cannot be specified together.")
    return groups[0] if groups else None


def _set_offset_reset(options: Options, settings: dict[str, str]) -> None:
    given = settings.get("auto.offset.reset")
    if given is None:
        settings["auto.offset.reset"] = "earliest" if options.has("from-beginning") else "latest"
    elif options.has("from-beginning") and given != "earliest":
        raise ToolError(
            f"Can't simultaneously specify --from-beginning and 'auto.offset.reset={given}', please remove one option",
        )


def _offset(options: Options) -> int:
    """Returns the start offset in librdkafka's representation."""
    if not options.has("offset"):
        return OFFSET_BEGINNING if options.has("from-beginning") else OFFSET_END
    text = options.text("offset") or ""
    named = _OFFSETS.get(text.lower())
    if named is not None:
        return named
    if not text.isdecimal() or int(text) >= 1 << 63:
        raise UsageError(f"The provided offset value '{text}' is incorrect. Valid values are 'earliest', 'latest', or a non-negative long.")
    return int(text)


def _checked_formatter_properties(options: Options) -> dict[str, str]:
    if options.has("property") and options.has("formatter-property"):
        raise UsageError("Options --property and --formatter-property cannot be specified together.")
    if options.has("property"):
        print("Option --property is deprecated and will be removed in a future version. Use --formatter-property instead.")
    return formatter_properties(options)


def formatter_properties(options: Options) -> dict[str, str]:
    """Returns the properties of --formatter-config, overridden by the other options."""
    path = options.text("formatter-config")
    properties = read_untrimmed_properties(path) if path is not None else {}
    for option, key in (("key-deserializer", "key.deserializer"), ("value-deserializer", "value.deserializer")):
        if options.text(option):
            properties[key] = options.text(option) or ""
    return properties | parse_settings([*options.texts("property"), *options.texts("formatter-property")])
