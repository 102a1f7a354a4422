"""kafka-leader-election: triggers a preferred leader election, or an unclean election, which can lose records.

Sources: the output of Apache Kafka 4.3.1's kafka-leader-election; KIP-460.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping, Sequence

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition, partitions_by_topic
from raftkafka.base.repeated import repeated
from raftkafka.base.text_files import parse_json
from raftkafka.client.cluster import ClusterClient
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest, PartitionResult, TopicPartitions
from raftkafka.tools.admin import command_config, run_admin
from raftkafka.tools.command_line.input_files import IO_EXCEPTION, read_input_file
from raftkafka.tools.command_line.options import OptionParser, Options, bootstrap_server, flag, value
from raftkafka.tools.errors import ToolError, UsageError, with_reason
from raftkafka.tools.java.errors import errors_by_name, raise_for_error, response_error
from raftkafka.tools.java.order import in_hash_map_order, partition_hash

_ELECTION_TYPES = {"PREFERRED": 0, "UNCLEAN": 1}
_SCOPES = ("topic", "all-topic-partitions", "path-to-json-file")
_DEFAULT_SETTINGS = {"default.api.timeout.ms": "30000", "request.timeout.ms": "15000"}
_ELECTION_TIMEOUT_MS = 30_000

PARSER = OptionParser(
    script="kafka-leader-election",
    summary=("Trigger a preferred or an unclean leader election for partitions."),
    examples=(
        "kafka-leader-election.sh --bootstrap-server localhost:9092 --election-type preferred --all-topic-partitions",
        "kafka-leader-election.sh --bootstrap-server localhost:9092 --election-type unclean --topic my-topic --partition 0",
    ),
    options=(
        bootstrap_server(argument="host:port"),
        value("admin.config", "(DEPRECATED) Use --command-config.", argument="config file"),
        value("command-config", "A properties file with admin client configs.", argument="Config file"),
        value(
            "path-to-json-file",
            "A JSON file with the partitions:\n"
            '{"partitions": [{"topic": "orders", "partition": 1}, {"topic": "jobs", "partition": 2}]}\n'
            "Cannot be combined with --all-topic-partitions or --topic.",
            argument="Path to JSON file",
        ),
        value(
            "topic",
            "The topic of --partition. Cannot be combined with --path-to-json-file or --all-topic-partitions.",
            argument="topic name",
        ),
        value("partition", "The partition number. REQUIRED with --topic.", argument="partition id"),
        flag("all-topic-partitions", "Select all eligible partitions. Cannot be combined with --topic or --path-to-json-file."),
        value(
            "election-type",
            'REQUIRED: "preferred" moves leadership to the preferred replica. "unclean" elects any live replica of a partition '
            "without a leader, which can lose records.",
            argument="election type",
        ),
    ),
)


def main(arguments: Sequence[str]) -> int:
    """Runs the tool; returns its exit code."""
    options = PARSER.parse(arguments)
    election = _checked(options)
    partitions = _partitions(options)
    if options.has("admin.config"):
        print("Option --admin.config has been deprecated and will be removed in a future version. Use --command-config instead.")
    settings = _DEFAULT_SETTINGS | command_config(options.text("command-config") or options.text("admin.config"))

    with errors_by_name():
        outcomes = run_admin(options.required("bootstrap-server"), settings, lambda cluster: _elect(cluster, election, partitions))
    return _report(election, outcomes)


def _checked(options: Options) -> str:
    """Validates the options and returns the election type in upper case."""
    missing = [name for name in ("bootstrap-server", "election-type") if not options.has(name)]
    if missing:
        raise ToolError(f"Missing required option(s): {', '.join(missing)}")
    if sum(options.has(scope) for scope in _SCOPES) != 1:
        raise ToolError(f"One and only one of the following options is required: {', '.join(_SCOPES)}")
    if options.has("topic") and not options.has("partition"):
        raise ToolError("Missing required option(s): partition")
    if options.has("partition") and not options.has("topic"):
        raise ToolError("Option partition is only allowed if topic is used")
    election = options.required("election-type")
    if election.upper() not in _ELECTION_TYPES:
        raise UsageError(f"Cannot parse argument '{election}' of option election-type")
    return election.upper()


def _partitions(options: Options) -> list[TopicPartition] | None:
    """Returns the selected partitions, or None for all partitions."""
    if options.has("topic"):
        return [TopicPartition(options.required("topic"), options.number("partition") or 0)]
    path = options.text("path-to-json-file")
    return None if path is None else read_partitions(path)


def read_partitions(path: str) -> list[TopicPartition]:
    """Reads the partitions from a JSON file. Raises `ToolError` if the file is invalid."""
    try:
        document = parse_json(read_input_file(path, error_prefix=IO_EXCEPTION))
    except ValueError as error:
        raise ToolError(with_reason("Replica election data is empty", error)) from None
    if not isinstance(document, dict) or not isinstance(document.get("partitions"), list):
        raise ToolError('Replica election data is missing "partitions" field')
    partitions = [_partition(entry) for entry in document["partitions"]]
    twice = repeated(partitions)
    if twice:
        named = ", ".join(map(str, in_hash_map_order(twice, partition_hash)))
        raise ToolError(f"Replica election data contains duplicate partitions: [{named}]")
    return partitions


def _partition(entry: object) -> TopicPartition:
    fields = entry if isinstance(entry, dict) else {}
    for name, kind in (("topic", str), ("partition", int)):
        if name not in fields:
            raise ToolError(f"No such field exists: `{name}`")
        if not isinstance(fields[name], kind):
            raise ToolError(f"`{name}` of a partition is not a {'string' if kind is str else 'number'}: {json.dumps(fields[name])}")
    return TopicPartition(fields["topic"], fields["partition"])


async def _elect(
    cluster: ClusterClient, election: str, partitions: Sequence[TopicPartition] | None
) -> dict[TopicPartition, PartitionResult]:
    """Runs the elections and returns the result of each partition."""
    topics = [TopicPartitions(topic=topic, partitions=numbers) for topic, numbers in partitions_by_topic(partitions or ()).items()]
    request = ElectLeadersRequest(
        election_type=_ELECTION_TYPES[election],
        topic_partitions=None if partitions is None else topics,
        timeout_ms=_ELECTION_TIMEOUT_MS,
    )
    response = await cluster.send_to_controller(request)
    raise_for_error(response.error_code)
    return {
        TopicPartition(topic.topic, each.partition_id): each
        for topic in response.replica_election_results
        for each in topic.partition_result
    }


def _report(election: str, outcomes: Mapping[TopicPartition, PartitionResult]) -> int:
    ordered = in_hash_map_order(outcomes, partition_hash)
    elected = [str(each) for each in ordered if outcomes[each].error_code == ErrorCode.NONE]
    already = [str(each) for each in ordered if outcomes[each].error_code == ErrorCode.ELECTION_NOT_NEEDED]
    failed = [each for each in ordered if outcomes[each].error_code not in (ErrorCode.NONE, ErrorCode.ELECTION_NOT_NEEDED)]
    if elected:
        print(f"Successfully completed leader election ({election}) for partitions {', '.join(elected)}")
    if already:
        print(f"Valid replica already elected for partitions {', '.join(already)}")
    for each in failed:
        error = response_error(outcomes[each].error_code, outcomes[each].error_message)
        print(f"Error completing leader election ({election}) for partition: {each}: {error.named}")
    if failed:
        sys.stdout.flush()
        print(f"{len(failed)} replica(s) could not be elected", file=sys.stderr)
    return 1 if failed else 0
