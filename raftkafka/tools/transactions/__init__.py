"""kafka-transactions: lists and describes transactions and active producers, and finds and aborts hanging transactions.

Start with `queries.py`, which sends the requests that the commands share.
`describing.py`, `hanging.py` and `aborting.py` implement the commands.

Differences from Apache Kafka's tool: `force-terminate --transactional-id` is an alias of `forceTerminateTransaction --transactionalId`. An
unknown broker or partition, or an empty id, fails immediately instead of after a minute.

Sources: the output of Apache Kafka 4.3.1's kafka-transactions; KIP-664, KIP-994 (filters), KIP-939 (forceTerminateTransaction).
"""

from __future__ import annotations

import argparse
from collections.abc import Awaitable, Callable, Sequence

from raftkafka.client.cluster import ClusterClient
from raftkafka.tools.admin import command_config, run_admin
from raftkafka.tools.command_line.options import KAFKA_VERSION
from raftkafka.tools.command_line.subcommands import CommandParser
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.numbers import is_integer
from raftkafka.tools.transactions.aborting import abort, abort_spec, force_terminate
from raftkafka.tools.transactions.describing import describe_producers, describe_transaction, list_transactions
from raftkafka.tools.transactions.hanging import DEFAULT_TIMEOUT_MIN, HangingSearch, find_hanging

SCRIPT = "kafka-transactions"
_CALL = f"{SCRIPT}.sh --bootstrap-server localhost:9092"


def main(arguments: Sequence[str]) -> int:
    """Runs the tool."""
    if {"-v", "--version"} & set(arguments):
        print(KAFKA_VERSION)
        return 0
    given = _parser().parse_args(arguments)
    run_admin(given.bootstrap_server, command_config(given.command_config), _work(given))
    return 0


def _work(given: argparse.Namespace) -> Callable[[ClusterClient], Awaitable[None]]:
    """Returns the action for the command. Invalid options are rejected before the tool connects."""
    match given.command:
        case "list":
            return lambda cluster: list_transactions(
                cluster, duration_ms=given.duration_filter, transactional_id_pattern=given.transactional_id_pattern
            )
        case "describe":
            return lambda cluster: describe_transaction(cluster, given.transactional_id)
        case "describe-producers":
            return lambda cluster: describe_producers(cluster, given.topic, given.partition, given.broker_id)
        case "abort":
            spec = abort_spec(given)
            return lambda cluster: abort(cluster, spec)
        case "find-hanging":
            search = _search(given)
            return lambda cluster: find_hanging(cluster, search)
        case _:
            return lambda cluster: force_terminate(cluster, given.transactional_id)


def _search(given: argparse.Namespace) -> HangingSearch:
    if given.topic is None and given.broker_id is None:
        raise ToolError("The `find-hanging` command requires either --topic or --broker-id to limit the scope of the search")
    if given.partition is not None and given.topic is None:
        raise ToolError("The --partition argument requires --topic to be provided")
    return HangingSearch(
        topic=given.topic, partition=given.partition, broker_id=given.broker_id, longer_than_ms=given.max_transaction_timeout * 60_000
    )


def _parser() -> CommandParser:
    parser = CommandParser(
        script=f"{SCRIPT}.sh",
        summary="Inspect transactions and producers, and abort hanging transactions.",
        examples=(f"{_CALL} list", f"{_CALL} find-hanging --broker-id 1"),
        help_exit_code=1,
    )
    parser.add_argument("-v", "--version", action="store_true", help="Print the Apache Kafka version that this tool mirrors.")
    parser.add_argument("--command-config", metavar="FILE", help="A properties file with admin client configs.")
    parser.add_argument("--bootstrap-server", metavar="HOST:PORT,...", required=True, help="Brokers to connect to.")

    listing = parser.add_command("list", "List transactions.", examples=(f"{_CALL} list --duration-filter 60000",))
    listing.add_argument(
        "--duration-filter", type=_long, default=-1, metavar="MS", help="List only transactions that have run longer than this."
    )
    listing.add_argument("--transactional-id-pattern", metavar="REGEX", help="List only transactional ids that fully match this pattern.")

    describing = parser.add_command(
        "describe", "Print the transaction state of a transactional id.", examples=(f"{_CALL} describe --transactional-id x",)
    )
    describing.add_argument("--transactional-id", required=True, help="The transactional id.")

    producers = parser.add_command(
        "describe-producers",
        "Print the active producers of a partition.",
        examples=(f"{_CALL} describe-producers --topic orders --partition 0",),
    )
    producers.add_argument("--broker-id", type=_integer, help="Query the replica on this broker instead of the leader.")
    _add_partition(producers)

    aborting = parser.add_command(
        "abort",
        "Abort a hanging transaction by writing a marker to its partition.",
        examples=(f"{_CALL} abort --topic orders --partition 0 --start-offset 42",),
    )
    _add_partition(aborting)
    aborting.add_argument("--start-offset", type=_long, help="The start offset of the transaction, from the output of find-hanging.")
    old = aborting.add_argument_group("instead of --start-offset, for brokers older than 3.0")
    old.add_argument("--producer-id", type=_long, help="The producer's id.")
    old.add_argument("--producer-epoch", type=_short, help="The producer's epoch.")
    old.add_argument("--coordinator-epoch", type=_integer, help="The coordinator's epoch.")

    hanging = parser.add_command("find-hanging", "Find hanging transactions.", examples=(f"{_CALL} find-hanging --broker-id 1",))
    hanging.add_argument("--broker-id", type=_integer, help="Search the replicas on this broker.")
    hanging.add_argument(
        "--max-transaction-timeout",
        type=_integer,
        default=DEFAULT_TIMEOUT_MIN,
        metavar="MINUTES",
        help=f"Ignore transactions that are newer than this (default: {DEFAULT_TIMEOUT_MIN}).",
    )
    hanging.add_argument("--topic", help="Search this topic; required with --partition.")
    hanging.add_argument("--partition", type=_integer, help="Search this partition only.")

    for name, option in (("forceTerminateTransaction", "--transactionalId"), ("force-terminate", "--transactional-id")):
        ending = parser.add_command(
            name, "Abort the transaction of a transactional id and fence its producer.", examples=(f"{_CALL} {name} {option} x",)
        )
        ending.add_argument(option, dest="transactional_id", required=True, help="The transactional id.")
    return parser


def _add_partition(parser: CommandParser) -> None:
    parser.add_argument("--topic", required=True, help="The name of the topic.")
    parser.add_argument("--partition", type=_integer, required=True, help="The number of the partition.")


def _short(text: str) -> int:
    return _number(text, 16, "Short")


def _integer(text: str) -> int:
    return _number(text, 32, "Integer")


def _long(text: str) -> int:
    return _number(text, 64, "Long")


def _number(text: str, bits: int, name: str) -> int:
    if not is_integer(text, bits=bits):
        raise argparse.ArgumentTypeError(f"could not convert '{text}' to {name} (For input string: \"{text}\")")
    return int(text)
