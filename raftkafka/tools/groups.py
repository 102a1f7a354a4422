"""kafka-groups: lists groups of all types, with their types and protocols.

Sources: kafka-groups of Apache Kafka 4.3.1; KIP-1043.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.tables import padded, widest
from raftkafka.client.cluster import ClusterClient
from raftkafka.protocol.messages.list_groups import ListedGroup
from raftkafka.tools.admin import command_config, run_admin
from raftkafka.tools.command_line.options import OptionParser, Options, bootstrap_server, flag, value
from raftkafka.tools.consumer_groups.groups import all_groups
from raftkafka.tools.errors import ToolError, UsageError

TYPES = {"classic": "Classic", "consumer": "Consumer", "share": "Share", "streams": "Streams"}
_FILTERS = ("consumer", "share", "streams")
_LEAST_WIDTH = 20

PARSER = OptionParser(
    script="kafka-groups",
    summary="List groups of all types.",
    examples=(
        "kafka-groups.sh --bootstrap-server localhost:9092 --list",
        "kafka-groups.sh --bootstrap-server localhost:9092 --list --group-type consumer",
    ),
    options=(
        bootstrap_server(),
        value("command-config", "A properties file with admin client configs.", argument="command config property file"),
        flag("list", "List the groups."),
        value("group-type", f"List only groups of this type: {', '.join(TYPES)}.", argument="type"),
        value("protocol", "List only groups with this protocol type.", argument="protocol"),
        flag("consumer", "List only consumer groups of either protocol, including groups that only store offsets."),
        flag("share", "List only share groups."),
        flag("streams", "List only streams groups."),
    ),
)


def main(arguments: Sequence[str]) -> int:
    """Runs the tool."""
    options = PARSER.parse(arguments)
    options.require("bootstrap-server")
    if not options.has("list"):
        raise UsageError("Command must include exactly one action: --list.")
    if options.has("group-type") and options.required("group-type").lower() not in TYPES:
        raise ToolError("--group-type must be a valid group type.")
    for name in _FILTERS:
        options.reject_with(name, *(other for other in (*_FILTERS, "group-type", "protocol") if other != name))

    async def list_groups(cluster: ClusterClient) -> None:
        _print([group for group in await all_groups(cluster) if _is_wanted(group, options)])

    run_admin(options.required("bootstrap-server"), command_config(options.text("command-config")), list_groups)
    return 0


def _is_wanted(group: ListedGroup, options: Options) -> bool:
    kind, protocol = group.group_type.lower(), group.protocol_type
    if options.has("group-type") or options.has("protocol"):
        wanted_kind, wanted_protocol = options.text("group-type"), options.text("protocol")
        return kind == (wanted_kind or kind).lower() and protocol == (protocol if wanted_protocol is None else wanted_protocol)
    if options.has("consumer"):
        return kind == "consumer" or protocol in ("", "consumer")
    return all(kind == name for name in ("share", "streams") if options.has(name))


def _print(groups: Sequence[ListedGroup]) -> None:
    rows = [(group.group_id, TYPES.get(group.group_type.lower(), ""), group.protocol_type) for group in groups]
    width = widest((cell for row in rows for cell in row), _LEAST_WIDTH)
    header, *lines = padded([("GROUP", "TYPE", "PROTOCOL"), *rows], (width, width, width))
    print(header, *(line + " " for line in lines), sep="\n")
