"""kafka-share-groups: lists, describes and deletes share groups, and resets and deletes their offsets.

Read `options.py` and `groups.py` first. `main` calls the function of each action.

Invariants
- Tables and their order match Apache Kafka's byte for byte.
- As in Apache Kafka's tool, a failed command prints the reason to stdout and exits with 0. A usage error goes to stderr and exits with 1.
- Offsets are changed only while the group has no members, and reset only with --execute.

Sources: the output of Apache Kafka 4.3.1's kafka-share-groups; KIP-932, KIP-1226.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.errors import PeerError
from raftkafka.client.cluster import ClusterClient
from raftkafka.client.connection import RequestFailed
from raftkafka.tools.admin import command_config, run_admin
from raftkafka.tools.consumer_groups.failure import print_error
from raftkafka.tools.consumer_groups.listing import chosen
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.errors import java_text
from raftkafka.tools.share_groups.deleting import delete_groups, delete_offsets
from raftkafka.tools.share_groups.describing import describe
from raftkafka.tools.share_groups.groups import STATES, list_groups
from raftkafka.tools.share_groups.options import PARSER, check
from raftkafka.tools.share_groups.resetting import GroupHasMembers, reset_offsets


def main(arguments: Sequence[str]) -> int:
    """Runs the tool; returns its exit code."""
    options = PARSER.parse(arguments)
    check(options)
    states = chosen(options.text("state") if options.has("list") else None, STATES, "state list")
    try:
        settings = command_config(options.text("command-config"))
        settings["default.api.timeout.ms"] = str(options.number("timeout", bits=64))

        async def work(cluster: ClusterClient) -> None:
            if options.has("list"):
                await list_groups(cluster, states, with_state=options.has("state"))
            elif options.has("describe"):
                await describe(cluster, options)
            elif options.has("delete"):
                await delete_groups(cluster, options)
            elif options.has("reset-offsets"):
                await reset_offsets(cluster, options)
            else:
                await delete_offsets(cluster, options)

        run_admin(options.required("bootstrap-server"), settings, work)
    except GroupHasMembers as error:
        raise ToolError(str(error)) from None
    except (ToolError, PeerError, RequestFailed) as error:
        print_error(f"Executing share group command failed due to {java_text(error)}")
    return 0
