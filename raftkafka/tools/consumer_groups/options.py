"""The options of kafka-consumer-groups and their valid combinations."""

from __future__ import annotations

import sys

from raftkafka.tools.command_line.options import OptionParser, Options, flag, value
from raftkafka.tools.errors import UsageError

ACTIONS = ("list", "describe", "delete", "reset-offsets", "delete-offsets", "validate-regex")
SCENARIOS = ("shift-by", "to-offset", "to-earliest", "to-current", "to-latest", "by-duration", "to-datetime", "from-file")
"""The reset strategies, in the order in which error messages list them."""

PARSER = OptionParser(
    script="kafka-consumer-groups",
    summary=("List, describe and delete consumer groups, and reset or delete their offsets."),
    examples=(
        "kafka-consumer-groups.sh --bootstrap-server localhost:9092 --list",
        "kafka-consumer-groups.sh --bootstrap-server localhost:9092 --describe --group my-group",
        "kafka-consumer-groups.sh --bootstrap-server localhost:9092 --group my-group --topic my-topic"
        " --reset-offsets --to-earliest --execute",
    ),
    options=(
        value(
            "bootstrap-server",
            "The brokers to connect to. Required except with --validate-regex.",
            argument="server to connect to",
        ),
        value("group", "The consumer group to act on. May be repeated.", argument="consumer group"),
        flag("all-groups", "Act on every consumer group."),
        value(
            "topic",
            "The topic whose offsets to reset or delete. `topic:0,1,2` selects partitions. May be repeated.",
            argument="topic",
        ),
        flag("all-topics", "With --reset-offsets: select all topics for which the group has committed offsets."),
        flag("list", "List the consumer groups."),
        flag("describe", "Print the committed offsets and the lag of consumer groups."),
        flag("offsets", "With --describe: print the offset and lag of each partition (the default)."),
        flag("members", "With --describe: print the members of the group."),
        value(
            "state",
            "With --describe: print the group's state. With --list: add a state column, and optionally filter by state (--list "
            "--state stable,empty).",
            argument="states",
            optional_argument=True,
        ),
        value(
            "type",
            "With --list: add a type column, and optionally filter by type (--list --type classic,consumer).",
            argument="types",
            optional_argument=True,
        ),
        flag("verbose", "With --describe: print additional columns, such as epochs."),
        flag("delete", "Delete consumer groups and their committed offsets (--group g1 --group g2)."),
        flag("delete-offsets", "Delete a group's committed offsets for the given topics."),
        flag(
            "reset-offsets",
            "Reset the offsets of groups that have no members. --dry-run (the default) prints the plan, --execute applies it, and "
            "--export prints it as CSV. Choose one of --to-datetime, --by-duration, --to-earliest, --to-latest, --shift-by, "
            "--from-file, --to-current and --to-offset. Except with --from-file, also give --all-topics or --topic.",
        ),
        flag("dry-run", "With --reset-offsets: print the new offsets without applying them."),
        flag("execute", "With --reset-offsets: apply the new offsets."),
        flag("export", "With --reset-offsets: print the new offsets as CSV."),
        value("to-offset", "Reset to this offset.", argument="offset"),
        value("from-file", "Reset to the offsets in a CSV file.", argument="path to CSV file"),
        value("to-datetime", "Reset to the first record at or after this time, 'YYYY-MM-DDThh:mm:ss.sss'.", argument="datetime"),
        value("by-duration", "Reset to the first record that is newer than this duration, 'PnDTnHnMnS'.", argument="duration"),
        flag("to-earliest", "Reset to the earliest offset."),
        flag("to-latest", "Reset to the latest offset."),
        flag("to-current", "Reset to the current committed offset."),
        value("shift-by", "Shift the committed offsets by 'n', which may be negative.", argument="number-of-offsets"),
        value("timeout", "The timeout in milliseconds, including retries.", argument="timeout (ms)", default=5000),
        value("command-config", "A properties file with admin client configs.", argument="command config property file"),
        value("validate-regex", "Check whether a regular expression is valid in RE2 syntax.", argument="regex"),
    ),
)

_NO_EXECUTE = (
    "WARN: No action will be performed as the --execute option is missing. In version 5.0, this command will require either --dry-run or "
    "--execute to be specified. You should add the --dry-run option explicitly if you are scripting this command and want to keep the "
    "current default behavior without prompting."
)


def check(options: Options) -> None:
    """Raises `UsageError` for an invalid option combination. Warns if --reset-offsets defaults to a dry run."""
    _check_availability(options)
    if options.has("validate-regex"):
        return
    options.require("bootstrap-server")
    if options.has("describe"):
        check_describe(options)
    if options.has("delete"):
        _check_groups(options, "delete")
        if options.has("topic"):
            raise UsageError("The consumer does not support topic-specific offset deletion from a consumer group.")
    if options.has("delete-offsets") and not (options.has("group") and options.has("topic")):
        raise UsageError("Option [delete-offsets] takes the following options: [topic], [group]")
    if options.has("reset-offsets"):
        _check_reset(options)
    options.reject_with("group", "all-groups")
    options.reject_with("group", "list")
    options.reject_with("topic", "list", "describe")
    if sum(options.has(action) for action in ACTIONS) != 1:
        raise UsageError(f"Command must include exactly one action: {', '.join(f'--{action}' for action in ACTIONS)}")


def _check_availability(options: Options) -> None:
    for name, needs in (("members", ("describe",)), ("verbose", ("describe",)), ("offsets", ("describe",))):
        _check_available(options, name, needs)
    _check_available(options, "state", ("describe", "list"))
    _check_available(options, "type", ("list",))


def _check_available(options: Options, name: str, needs: tuple[str, ...]) -> None:
    if options.has(name) and not any(options.has(need) for need in needs):
        raise UsageError(f"Option(s) [{name}] are unavailable given other options on the command line")


def _check_groups(options: Options, action: str) -> None:
    if not options.has("group") and not options.has("all-groups"):
        raise UsageError(f"Option [{action}] takes one of these options: [all-groups], [group]")


def check_describe(options: Options) -> None:
    """Raises `UsageError` for options that --describe cannot take."""
    _check_groups(options, "describe")
    if sum(options.has(name) for name in ("members", "offsets", "state")) > 1:
        raise UsageError("Option [describe] takes at most one of these options: [members], [offsets], [state]")
    if options.has("state") and options.text("state") is not None:
        raise UsageError("Option [describe] does not take a value for [state]")


def _check_reset(options: Options) -> None:
    if options.has("dry-run") and options.has("execute"):
        raise UsageError("Option [reset-offsets] only accepts one of [execute] and [dry-run]")
    if not options.has("dry-run") and not options.has("execute"):
        print(_NO_EXECUTE, file=sys.stderr)
    _check_groups(options, "reset-offsets")
    for scenario in ("to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "to-current", "shift-by", "from-file"):
        options.reject_with(scenario, *(other for other in SCENARIOS if other != scenario))
