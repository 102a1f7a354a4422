"""kafka-delete-records: deletes the records before given offsets.

Partitions are printed in Java's hash table order, as in Apache Kafka's tool.

Sources: kafka-delete-records of Apache Kafka 4.3.1; KIP-107 (offset -1 is the high watermark).
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient
from raftkafka.protocol.messages.delete_records import DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic
from raftkafka.tools.admin import command_config, results_from_leaders, run_admin
from raftkafka.tools.command_line.input_files import parse_document, read_input_file
from raftkafka.tools.command_line.options import OptionParser, bootstrap_server, value
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.errors import response_error
from raftkafka.tools.java.order import in_hash_map_order, partition_hash

REQUEST_TIMEOUT_MS = 30_000

PARSER = OptionParser(
    script="kafka-delete-records",
    summary="Delete the records before a given offset in each partition.",
    examples=("kafka-delete-records.sh --bootstrap-server localhost:9092 --offset-json-file offsets.json",),
    options=(
        bootstrap_server(argument="server(s) to use for bootstrapping"),
        value("command-config", "A properties file with admin client configs.", argument="command config property file path"),
        value(
            "offset-json-file",
            "REQUIRED: The JSON file with the first offset to keep for each partition (-1: delete everything that is committed):\n"
            '{"partitions":\n  [{"topic": "foo", "partition": 1, "offset": 1}],\n "version":1\n}',
            argument="Offset json file path",
        ),
    ),
)


def main(arguments: Sequence[str]) -> int:
    """Runs the tool. As in Apache Kafka's tool, a partition error is printed in the partition's line and the exit code stays 0."""
    options = PARSER.parse(arguments)
    options.require("bootstrap-server", "offset-json-file")
    offsets = parse_offsets(read_input_file(options.required("offset-json-file")))
    print("Executing records delete operation", flush=True)
    settings = command_config(options.text("command-config"))
    run_admin(options.required("bootstrap-server"), settings, lambda cluster: _delete(cluster, offsets))
    return 0


def parse_offsets(text: str) -> dict[TopicPartition, int]:
    """Parses the partitions and offsets of the JSON file."""
    parsed = parse_document(text)
    if not isinstance(parsed.get("partitions"), list):
        raise ToolError("Missing partitions field")
    offsets: dict[TopicPartition, int] = {}
    twice: list[TopicPartition] = []
    for entry in parsed["partitions"]:
        partition = TopicPartition(_field(entry, "topic", str), _field(entry, "partition", int))
        if partition in offsets:
            twice.append(partition)
        offsets[partition] = _field(entry, "offset", int)
    if twice:
        named = ",".join(str(each) for each in dict.fromkeys(twice))
        raise ToolError(f"Offset json file contains duplicate topic partitions: {named}")
    return offsets


def _field(entry: Any, name: str, kind: type[Any]) -> Any:
    if not isinstance(entry, dict) or name not in entry:
        raise ToolError(f"No such field exists: `{name}`")
    bits = 32 if name == "partition" else 64
    fits = kind is str or (isinstance(entry[name], int) and -(1 << bits - 1) <= entry[name] < 1 << bits - 1)
    if not isinstance(entry[name], kind) or isinstance(entry[name], bool) or not fits:
        word = "String" if kind is str else "Integer" if name == "partition" else "Long"
        raise ToolError(f"Expected `{word}` value, received {json.dumps(entry[name])}")
    return entry[name]


async def _delete(cluster: ClusterClient, offsets: Mapping[TopicPartition, int]) -> None:
    def build(requested: Sequence[TopicPartition]) -> DeleteRecordsRequest:
        topics: dict[str, list[DeleteRecordsPartition]] = {}
        for each in requested:
            topics.setdefault(each.topic, []).append(DeleteRecordsPartition(partition_index=each.partition, offset=offsets[each]))
        return DeleteRecordsRequest(
            topics=[DeleteRecordsTopic(name=name, partitions=its) for name, its in topics.items()], timeout_ms=REQUEST_TIMEOUT_MS
        )

    results, errors = await results_from_leaders(cluster, list(offsets), build)
    print("Records delete operation completed:")
    for partition in in_hash_map_order(offsets, partition_hash):
        if partition in results:
            print(f"partition: {partition}\tlow_watermark: {results[partition].low_watermark}")
        elif partition in errors:
            print(f"partition: {partition}\terror: {response_error(errors[partition]).named}")
