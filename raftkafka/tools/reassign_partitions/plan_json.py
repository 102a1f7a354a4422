"""Reads and writes the JSON files of kafka-reassign-partitions: the reassignment plan, and the list of topics to move.

`{"version":1,"partitions":[{"topic":"foo","partition":0,"replicas":[1,2],"log_dirs":["any","/data"]}]}`
`{"version":1,"topics":[{"topic":"foo"}]}`
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import attrs

from raftkafka.base.ids import TopicPartition
from raftkafka.base.repeated import repeated
from raftkafka.tools.command_line.input_files import JSON_VERSION, parse_document
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.order import in_hash_map_order, integer_hash, partition_hash, string_hash

ANY_LOG_DIR = "any"


class Replica(NamedTuple):
    """A replica. As in Apache Kafka's tool, replicas sort by broker first."""

    broker_id: int
    topic: str
    partition: int

    def __str__(self) -> str:
        return f"{self.topic}-{self.partition}-{self.broker_id}"


@attrs.frozen(kw_only=True)
class Plan:
    """A parsed plan: the target replicas of each partition entry, including duplicates, and the requested log directories."""

    partitions: tuple[tuple[TopicPartition, tuple[int, ...]], ...]
    log_dirs: Mapping[Replica, str]


def parse_plan(text: str) -> Plan:
    """Parses a plan. Duplicate partitions are allowed here, and only --execute rejects them."""
    document = parse_document(text, complaint="The reassignment is not valid JSON")
    partitions = []
    log_dirs: dict[Replica, str] = {}
    for entry in _entries(document, "partitions"):
        partition = TopicPartition(_field(entry, "topic", str), _field(entry, "partition", int))
        replicas = _list_of(entry, "replicas", int)
        directories = _list_of(entry, "log_dirs", str) if "log_dirs" in entry else [ANY_LOG_DIR] * len(replicas)
        if len(directories) != len(replicas):
            raise ToolError(
                f"Size of replicas list {_listed(replicas)} is different from size of log dirs list {_listed(directories)} "
                f"for partition {partition}"
            )
        partitions.append((partition, tuple(replicas)))
        for broker_id, directory in zip(replicas, directories, strict=True):
            if directory != ANY_LOG_DIR:
                log_dirs[Replica(broker_id, *partition)] = directory
    return Plan(partitions=tuple(partitions), log_dirs=log_dirs)


def check_executable(plan: Plan) -> dict[TopicPartition, tuple[int, ...]]:
    """Returns the target replicas of each partition. Raises `ToolError` for an empty list, or a duplicate partition or replica."""
    if not plan.partitions:
        raise ToolError("Partition reassignment list cannot be empty")
    if any(not replicas for _, replicas in plan.partitions):
        raise ToolError("Partition replica list cannot be empty")
    named_twice = repeated([partition for partition, _ in plan.partitions])
    if named_twice:
        named = ",".join(map(str, in_hash_map_order(named_twice, partition_hash)))
        raise ToolError(f"Partition reassignment contains duplicate topic partitions: {named}")
    twice = [
        f"{partition} contains multiple entries for {','.join(map(str, in_hash_map_order(repeated(replicas), integer_hash)))}"
        for partition, replicas in plan.partitions
        if repeated(replicas)
    ]
    if twice:
        raise ToolError(f"Partition replica lists may not contain duplicate entries: {'. '.join(twice)}")
    return dict(plan.partitions)


def parse_topics(text: str) -> list[str]:
    """Parses the contents of --topics-to-move-json-file."""
    document = parse_document(text)
    topics = [_field(entry, "topic", str) for entry in _entries(document, "topics")]
    named_twice = repeated(topics)
    if named_twice:
        named = ", ".join(in_hash_map_order(named_twice, string_hash))
        raise ToolError(f"List of topics to reassign contains duplicate entries: [{named}]")
    return topics


def parse_brokers(text: str) -> list[int]:
    """Parses the value of --broker-list."""
    brokers = []
    for part in text.split(","):
        try:
            brokers.append(int(part))
        except ValueError:
            raise ToolError(f'For input string: "{part}"') from None
    named_twice = repeated(brokers)
    if named_twice:
        raise ToolError(f"Broker list contains duplicate entries: [{', '.join(map(str, in_hash_map_order(named_twice, integer_hash)))}]")
    return brokers


def plan_as_json(replicas: Mapping[TopicPartition, Sequence[int]], log_dirs: Mapping[Replica, str]) -> str:
    """Formats a plan in the JSON format of --reassignment-json-file."""
    partitions = [
        {
            "topic": each.topic,
            "partition": each.partition,
            "replicas": list(replicas[each]),
            "log_dirs": [log_dirs.get(Replica(broker_id, *each), ANY_LOG_DIR) for broker_id in replicas[each]],
        }
        for each in sorted(replicas)
    ]
    return json.dumps({"version": JSON_VERSION, "partitions": partitions}, separators=(",", ":"), ensure_ascii=False)


def _entries(document: dict[str, Any], name: str) -> list[dict[str, Any]]:
    entries = document.get(name, [])
    if not isinstance(entries, list) or not all(isinstance(entry, dict) for entry in entries):
        raise ToolError(f"`{name}` is not a list of objects")
    return entries


def _field(entry: dict[str, Any], name: str, kind: type) -> Any:
    if name not in entry:
        raise ToolError(f"No such field exists: `{name}`")
    value = entry[name]
    if not isinstance(value, kind) or isinstance(value, bool):
        raise ToolError(f"Expected `{'Integer' if kind is int else 'String'}` value, received {json.dumps(value)}")
    return value


def _list_of(entry: dict[str, Any], name: str, kind: type) -> list[Any]:
    if name not in entry:
        raise ToolError(f"No such field exists: `{name}`")
    values = entry[name]
    if not isinstance(values, list):
        raise ToolError(f"Expected JSON array, received {json.dumps(values)}")
    return [_field({name: value}, name, kind) for value in values]


def _listed(values: Sequence[object]) -> str:
    return f"[{', '.join(map(str, values))}]"
