"""kafka-reassign-partitions: generates, executes, verifies, cancels and lists replica moves between brokers and log directories.

Read `options.py`, `plan_json.py` and `cluster_state.py` first. `_ACTIONS` names the function of each action.

Invariants
- The output matches Apache Kafka's byte for byte. Errors also go to stdout, with exit code 1.
- --cancel removes the throttles, and so does --verify once all moves are complete, unless --preserve-throttles is given.

Not implemented: --bootstrap-controller with raftkafka's controllers, whose listener does not use the Kafka protocol.

Sources: the output of Apache Kafka 4.3.1's kafka-reassign-partitions; KIP-73, KIP-113, KIP-455, KIP-860, KIP-1120.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence

from raftkafka.base.errors import PeerError
from raftkafka.client.cluster import ClusterClient
from raftkafka.client.connection import RequestFailed
from raftkafka.tools.admin import command_config, run_admin
from raftkafka.tools.command_line.options import Options
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.errors import java_text
from raftkafka.tools.reassign_partitions.cancelling import cancel
from raftkafka.tools.reassign_partitions.executing import execute
from raftkafka.tools.reassign_partitions.failure import Terse
from raftkafka.tools.reassign_partitions.generating import generate
from raftkafka.tools.reassign_partitions.options import PARSER, check
from raftkafka.tools.reassign_partitions.verifying import list_reassignments, verify

_ACTIONS: Mapping[str, Callable[[ClusterClient, Options], Awaitable[None]]] = {
    "verify": verify,
    "generate": generate,
    "execute": execute,
    "cancel": cancel,
    "list": list_reassignments,
}


def main(arguments: Sequence[str]) -> int:
    """Runs the tool; returns its exit code."""
    options = PARSER.parse(arguments)
    action = check(options)
    bootstrap = options.text("bootstrap-server") or options.text("bootstrap-controller") or ""
    try:
        run_admin(bootstrap, command_config(options.text("command-config")), lambda cluster: _ACTIONS[action](cluster, options))
    except Terse as error:
        print(error)
    except (ToolError, PeerError, RequestFailed) as error:
        print(f"Error: {java_text(error)}")
    else:
        return 0
    return 1
