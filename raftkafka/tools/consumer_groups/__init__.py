"""kafka-consumer-groups: lists, describes and deletes groups, and resets and deletes their offsets.

Read `options.py` and `groups.py` first. Each action has its own module, which `_run` calls.

Invariants
- Tables, plans and their order match Apache Kafka's byte for byte.
- As in Apache Kafka's tool, a failed command prints the reason to stdout and exits with 0. A usage error goes to stderr and exits with 1.
- Offsets are reset only when the group has no members, and only with --execute.

Sources: the output of Apache Kafka 4.3.1's kafka-consumer-groups for every option; KIP-222, KIP-496, KIP-518, KIP-848, KIP-1099.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.errors import PeerError
from raftkafka.client.cluster import ClusterClient
from raftkafka.client.connection import RequestFailed
from raftkafka.tools.admin import command_config, run_admin
from raftkafka.tools.command_line.options import Options
from raftkafka.tools.consumer_groups.deleting import delete_groups, delete_offsets
from raftkafka.tools.consumer_groups.describing import describe
from raftkafka.tools.consumer_groups.failure import print_error
from raftkafka.tools.consumer_groups.listing import list_groups
from raftkafka.tools.consumer_groups.options import PARSER, check
from raftkafka.tools.consumer_groups.regex import describe_regex
from raftkafka.tools.consumer_groups.resetting import reset_offsets
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.errors import java_text


def main(arguments: Sequence[str]) -> int:
    """Runs the tool; returns its exit code."""
    options = PARSER.parse(arguments)
    check(options)
    if options.has("validate-regex"):
        print(describe_regex(options.required("validate-regex")))
        return 0
    try:
        settings = command_config(options.text("command-config"))
        settings["default.api.timeout.ms"] = str(options.long_value("timeout"))
        run_admin(options.required("bootstrap-server"), settings, lambda cluster: _run(cluster, options))
    except (ToolError, PeerError, RequestFailed) as error:
        print_error(f"Executing consumer group command failed due to {java_text(error)}")
    return 0


async def _run(cluster: ClusterClient, options: Options) -> None:
    if options.has("list"):
        await list_groups(cluster, options)
    elif options.has("describe"):
        await describe(cluster, options)
    elif options.has("delete"):
        await delete_groups(cluster, options)
    elif options.has("reset-offsets"):
        await reset_offsets(cluster, options)
    else:
        await delete_offsets(cluster, options)
