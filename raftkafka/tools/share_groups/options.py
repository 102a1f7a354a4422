"""The options of kafka-share-groups and their valid combinations."""

from __future__ import annotations

from raftkafka.tools.command_line.options import OptionParser, Options, bootstrap_server, flag, value
from raftkafka.tools.consumer_groups.options import check_describe
from raftkafka.tools.errors import UsageError

ACTIONS = ("list", "describe", "delete", "reset-offsets", "delete-offsets")
SCENARIOS = ("to-datetime", "to-earliest", "to-latest")

PARSER = OptionParser(
    script="kafka-share-groups",
    summary="List, describe and delete share groups, and reset or delete their offsets.",
    examples=(
        "kafka-share-groups.sh --bootstrap-server localhost:9092 --list",
        "kafka-share-groups.sh --bootstrap-server localhost:9092 --describe --group workers",
        "kafka-share-groups.sh --bootstrap-server localhost:9092 --group workers --topic jobs --reset-offsets --to-earliest --execute",
    ),
    options=(
        bootstrap_server(),
        value("group", "The share group to act on. May be repeated.", argument="share group"),
        flag("all-groups", "Act on every share group."),
        value(
            "topic",
            "The topic whose offsets to reset or delete. With --reset-offsets, `topic:0,1,2` selects partitions.",
            argument="topic",
        ),
        flag("all-topics", "With --reset-offsets: select all topics for which the group has offsets."),
        flag("list", "List the share groups."),
        flag("describe", "Print the start offsets and the lag of share groups."),
        flag("offsets", "With --describe: print the start offset and lag of each partition (the default)."),
        flag("members", "With --describe: print the members of the group."),
        value(
            "state",
            "With --describe: print the group's state. With --list: add a state column, and optionally filter by state (Empty, "
            "Stable, Dead).",
            argument="states",
            optional_argument=True,
        ),
        flag("verbose", "With --describe: print additional columns, such as epochs."),
        flag("delete", "Delete share groups."),
        flag("delete-offsets", "Delete a share group's offsets for the given topics."),
        flag(
            "reset-offsets",
            "Reset the offsets of a share group that has no members. --dry-run prints the plan, and --execute applies it. Choose "
            "one of --to-datetime, --to-earliest and --to-latest, and give --all-topics or --topic.",
        ),
        flag("dry-run", "With --reset-offsets: print the new offsets without applying them."),
        flag("execute", "With --reset-offsets: apply the new offsets."),
        value("to-datetime", "Reset to the first record at or after this time, 'YYYY-MM-DDThh:mm:ss.sss'.", argument="datetime"),
        flag("to-earliest", "Reset to the earliest offset."),
        flag("to-latest", "Reset to the latest offset."),
        value("timeout", "The timeout in milliseconds, including retries.", argument="timeout (ms)", default=30_000),
        value("command-config", "A properties file with admin client configs.", argument="command config property file"),
    ),
)


def check(options: Options) -> None:
    """Raises `UsageError` for an invalid option combination."""
    for name in ("members", "offsets", "state", "verbose"):
        if options.has(name) and not options.has("describe") and not (name == "state" and options.has("list")):
            raise UsageError(f"Option(s) [{name}] are unavailable given other options on the command line")
    options.require("bootstrap-server")
    if sum(options.has(action) for action in ACTIONS) != 1 and not options.has("list"):
        raise UsageError(f"Command must include exactly one action: {', '.join(f'--{action}' for action in ACTIONS)}.")
    if options.has("describe"):
        check_describe(options)
    if options.has("delete"):
        if not options.has("group") and not options.has("all-groups"):
            raise UsageError("Option [delete] takes the options [group] or [all-groups]")
        if options.has("topic"):
            raise UsageError("The consumer does not support topic-specific offset deletion from a share group.")
    if options.has("delete-offsets") and not (options.has("group") and options.has("topic")):
        raise UsageError("Option [delete-offsets] takes the following options: [group], [topic]")
    if options.has("reset-offsets"):
        _check_reset(options)
    options.reject_with("group", "all-groups")
    options.reject_with("group", "list")
    options.reject_with("topic", "list", "describe")


def _check_reset(options: Options) -> None:
    if options.has("dry-run") and options.has("execute"):
        raise UsageError("Option [reset-offsets] only accepts one of [execute] and [dry-run]")
    if not options.has("dry-run") and not options.has("execute"):
        raise UsageError("Option [reset-offsets] takes the option: [execute] or [dry-run]")
    if not options.has("group"):
        raise UsageError("Option [reset-offsets] takes the option: [group]")
    if not options.has("topic") and not options.has("all-topics"):
        raise UsageError("Option [reset-offsets] takes one of these options: [all-topics], [topic]")
    if not any(options.has(scenario) for scenario in SCENARIOS):
        raise UsageError(f"Option [reset-offsets] takes one of these options: {', '.join(f'[{name}]' for name in SCENARIOS)}")
    for scenario in SCENARIOS:
        options.reject_with(scenario, *(other for other in SCENARIOS if other != scenario))
