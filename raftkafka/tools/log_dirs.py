"""kafka-log-dirs: prints the replicas in the brokers' log directories as one line of JSON.

Invariant: the JSON matches that of Apache Kafka's tool, including the order of keys and entries.

Sources: the output of Apache Kafka 4.3.1's kafka-log-dirs; KIP-113.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient
from raftkafka.protocol.json_form import compact
from raftkafka.protocol.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResult
from raftkafka.tools.admin import command_config, run_admin
from raftkafka.tools.command_line.options import OptionParser, bootstrap_server, flag, value
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.errors import errors_by_name, exception_name, raise_for_error
from raftkafka.tools.java.numbers import parse_integer
from raftkafka.tools.java.order import in_hash_map_order, integer_hash, partition_hash, string_hash

PARSER = OptionParser(
    script="kafka-log-dirs",
    summary="Print the replicas in each log directory and their sizes, as JSON.",
    examples=(
        "kafka-log-dirs.sh --bootstrap-server localhost:9092 --describe",
        "kafka-log-dirs.sh --bootstrap-server localhost:9092 --describe --topic-list my-topic --broker-list 0,1",
    ),
    options=(
        bootstrap_server(argument="The server(s) to use for bootstrapping"),
        value("command-config", "A properties file with admin client configs.", argument="Admin client property file"),
        flag("describe", "REQUIRED: Describe the log directories."),
        value("topic-list", "Comma-separated topics. Default: all topics.", argument="Topic list"),
        value("broker-list", "Comma-separated broker ids. Default: all brokers.", argument="Broker list"),
    ),
)


def main(arguments: Sequence[str]) -> int:
    """Runs the tool; returns its exit code."""
    options = PARSER.parse(arguments)
    options.require("bootstrap-server", "describe")
    topics = _parts(options.text("topic-list"))
    broker_ids = [parse_integer(part) for part in _parts(options.text("broker-list"))]

    async def work(cluster: ClusterClient) -> None:
        await _describe(cluster, topics=topics, broker_ids=broker_ids)

    with errors_by_name():
        run_admin(options.required("bootstrap-server"), command_config(options.text("command-config")), work)
    return 0


def _parts(text: str | None) -> list[str]:
    return [part for part in (text or "").split(",") if part]


async def _describe(cluster: ClusterClient, *, topics: Sequence[str], broker_ids: Sequence[int]) -> None:
    existing = [broker.node_id for broker in await cluster.brokers()]
    missing = [broker_id for broker_id in broker_ids if broker_id not in existing]
    if missing:
        raise ToolError(
            f"ERROR: The given brokers do not exist from --broker-list: {_joined(missing)}. Current existent brokers: {_joined(existing)}"
        )
    print("Querying brokers for log directories information")
    requested = in_hash_map_order(broker_ids or existing, integer_hash)
    directories: dict[int, Sequence[DescribeLogDirsResult]] = {}
    for broker_id in requested:
        response = await cluster.send(DescribeLogDirsRequest(topics=None), broker_id)
        raise_for_error(response.error_code)
        directories[broker_id] = response.results
    print(f"Received log directory information from brokers {_joined(requested)}")
    print(compact(_as_json(directories, topics)))


def _joined(broker_ids: Sequence[int]) -> str:
    return ",".join(map(str, in_hash_map_order(broker_ids, integer_hash)))


def _as_json(directories: Mapping[int, Sequence[DescribeLogDirsResult]], topics: Sequence[str]) -> dict[str, Any]:
    return {
        "brokers": [{"broker": broker_id, "logDirs": _log_dirs(results, topics)} for broker_id, results in directories.items()],
        "version": 1,
    }


def _log_dirs(results: Sequence[DescribeLogDirsResult], topics: Sequence[str]) -> list[dict[str, Any]]:
    by_path = {result.log_dir: result for result in results}
    return [
        {
            "partitions": _partitions(by_path[path], topics),
            "error": None if by_path[path].error_code == ErrorCode.NONE else exception_name(by_path[path].error_code),
            "logDir": path,
        }
        for path in in_hash_map_order(by_path, string_hash, capacity=len(results))
    ]


def _partitions(result: DescribeLogDirsResult, topics: Sequence[str]) -> list[dict[str, Any]]:
    shown = {
        TopicPartition(topic.name, partition.partition_index): partition
        for topic in result.topics
        for partition in topic.partitions
        if not topics or topic.name in topics
    }
    return [
        {
            "partition": str(each),
            "size": shown[each].partition_size,
            "offsetLag": shown[each].offset_lag,
            "isFuture": shown[each].is_future_key,
        }
        for each in in_hash_map_order(shown, partition_hash)
    ]
