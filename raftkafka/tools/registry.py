"""The table of all tools, with the `raftkafka` subcommand, the script name in `bin/` and the module of each.

A tool's module is imported only when the tool runs.
"""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType

import attrs


@attrs.frozen
class ToolEntry:
    """One tool. Its module defines `main(arguments: Sequence[str]) -> int`, which returns the exit code."""

    script: str
    module: str
    summary: str


_ENTRIES = (
    ToolEntry("kafka-acls", "raftkafka.tools.acls", "Manage ACLs."),
    ToolEntry("kafka-broker-api-versions", "raftkafka.tools.broker_api_versions", "Print the API versions of each broker."),
    ToolEntry("kafka-cluster", "raftkafka.tools.cluster", "Print a cluster's id and endpoints."),
    ToolEntry("kafka-configs", "raftkafka.tools.configs", "Manage configs, quotas and credentials."),
    ToolEntry("kafka-console-consumer", "raftkafka.tools.console_consumer", "Print the records of topics."),
    ToolEntry("kafka-console-producer", "raftkafka.tools.console_producer", "Produce lines of text as records."),
    ToolEntry("kafka-console-share-consumer", "raftkafka.tools.console_share_consumer", "Print records as a member of a share group."),
    ToolEntry("kafka-consumer-groups", "raftkafka.tools.consumer_groups", "Manage consumer groups and their offsets."),
    ToolEntry("kafka-consumer-perf-test", "raftkafka.tools.perf.consumer", "Measure consumer throughput."),
    ToolEntry("kafka-delete-records", "raftkafka.tools.delete_records", "Delete records before given offsets."),
    ToolEntry("kafka-dump-log", "raftkafka.tools.dump_log", "Print log segments, indexes and snapshots."),
    ToolEntry("kafka-e2e-latency", "raftkafka.tools.perf.e2e_latency", "Measure end-to-end latency."),
    ToolEntry("kafka-features", "raftkafka.tools.features", "Describe and change feature levels."),
    ToolEntry("kafka-get-offsets", "raftkafka.tools.get_offsets", "Print the offsets of partitions."),
    ToolEntry("kafka-groups", "raftkafka.tools.groups", "List groups of all types."),
    ToolEntry("kafka-leader-election", "raftkafka.tools.leader_election", "Trigger leader elections."),
    ToolEntry("kafka-log-dirs", "raftkafka.tools.log_dirs", "Describe the log directories of brokers."),
    ToolEntry("kafka-metadata-quorum", "raftkafka.tools.metadata_quorum", "Describe and change the metadata quorum."),
    ToolEntry("kafka-producer-perf-test", "raftkafka.tools.perf.producer", "Measure producer throughput and latency."),
    ToolEntry("kafka-reassign-partitions", "raftkafka.tools.reassign_partitions", "Move replicas between brokers and log directories."),
    ToolEntry("kafka-server-start", "raftkafka.tools.node.server_start", "Run a node."),
    ToolEntry("kafka-server-stop", "raftkafka.tools.node.server_stop", "Stop the nodes that run on this machine."),
    ToolEntry("kafka-share-consumer-perf-test", "raftkafka.tools.perf.share_consumer", "Measure share consumer throughput."),
    ToolEntry("kafka-share-groups", "raftkafka.tools.share_groups", "Manage share groups and their offsets."),
    ToolEntry("kafka-storage", "raftkafka.tools.node.storage", "Format or describe a node's directories."),
    ToolEntry("kafka-topics", "raftkafka.tools.topics.command", "Create, list, describe, alter and delete topics."),
    ToolEntry("kafka-transactions", "raftkafka.tools.transactions", "List, describe and abort transactions."),
)
"""The tools in alphabetical order. A new tool needs only an entry here."""

CLUSTER_COMMANDS = {
    "cluster-id": "Print the cluster id.",
    "unregister": "Remove a broker's registration from the cluster.",
    "list-endpoints": "List the endpoints of the brokers or controllers.",
}
"""The subcommands of kafka-cluster with their summaries. The other subcommands of `raftkafka cluster` manage a local cluster."""

TOOLS: Mapping[str, ToolEntry] = MappingProxyType({entry.script.removeprefix("kafka-"): entry for entry in _ENTRIES})
"""The tools by subcommand, which is the script name without `kafka-`."""

SCRIPTS: Mapping[str, str] = MappingProxyType({entry.script: subcommand for subcommand, entry in TOOLS.items()})
"""The subcommand for each script name. The scripts in `bin/` call `raftkafka kafka-topics`, which equals `raftkafka topics`."""
