"""kafka-topics: creates, deletes, describes, lists and alters topics.

Sources: kafka-topics of Apache Kafka 4.3.1: its options, their valid combinations, and its output.
"""

from __future__ import annotations

import sys
from collections.abc import Awaitable, Callable, Sequence

from raftkafka.client.cluster import ClusterClient
from raftkafka.metadata.config_defs import TOPIC_DEFS
from raftkafka.tools.admin import command_config, run_admin
from raftkafka.tools.command_line.options import OptionParser, Options, bootstrap_server, flag, value
from raftkafka.tools.errors import UsageError
from raftkafka.tools.java.errors import as_java_error, log
from raftkafka.tools.topics.changes import alter_topics, create_topic, delete_topics, new_topic
from raftkafka.tools.topics.descriptions import describe_topics, list_topics

LOGGER = "org.apache.kafka.tools.TopicCommand"
_ACTIONS = ("create", "list", "alter", "describe", "delete")
_REPORTS = ("under-replicated-partitions", "under-min-isr-partitions", "at-min-isr-partitions", "unavailable-partitions")
_CONFIGS_TOOL = "(To alter topic configurations, the kafka-configs tool can be used.)"

PARSER = OptionParser(
    script="kafka-topics",
    summary="Create, list, describe, alter and delete topics.",
    examples=(
        "kafka-topics.sh --bootstrap-server localhost:9092 --create --topic orders --partitions 3 --replication-factor 3",
        "kafka-topics.sh --bootstrap-server localhost:9092 --describe --topic orders",
    ),
    options=(
        flag("alter", "Add partitions to a topic. To change its configs, use kafka-configs."),
        flag("at-min-isr-partitions", "With --describe: show only partitions whose ISR size equals min.insync.replicas."),
        bootstrap_server(),
        value("command-config", "A properties file with admin client configs.", argument="command config property file"),
        value(
            "config",
            "With --create: set a topic config. May be repeated. The valid names are:\n"
            + "\n".join(sorted(name for name, each in TOPIC_DEFS.items() if not each.internal))
            + "\nTo change the configs of an existing topic, use kafka-configs.",
            argument="name=value",
        ),
        flag("create", "Create the topic."),
        flag("delete", "Delete the matching topics."),
        value("delete-config", "No longer supported, deprecated since 4.0.", argument="name"),
        flag("describe", "Print the configs, leaders, replicas and ISRs of topics."),
        flag("exclude-internal", "With --list or --describe: omit internal topics."),
        flag("if-exists", "With --alter, --delete or --describe: do not fail if the topic does not exist."),
        flag("if-not-exists", "With --create: do not fail if the topic exists. The request is still sent."),
        flag("list", "Print the names of the topics."),
        value(
            "partition-size-limit-per-response",
            "The maximum number of partitions in one DescribeTopicPartitions response.",
            argument="maximum number of partitions per response",
        ),
        value(
            "partitions",
            "The total number of partitions, for --create (default: num.partitions) or --alter. Adding partitions changes which "
            "partition a key maps to.",
            argument="# of partitions",
        ),
        value(
            "replica-assignment",
            "The brokers of each partition, for --create or --alter. Colons separate replicas, and commas separate partitions.",
            argument="1:2,2:3,...",
        ),
        value(
            "replication-factor",
            "The number of replicas of each partition. Default: default.replication.factor.",
            argument="replication factor",
        ),
        value("topic", "The topic to act on. Except with --create, this is a regular expression.", argument="topic"),
        value("topic-id", "The topic id to describe.", argument="topic-id"),
        flag("topics-with-overrides", "With --describe: show only topics with non-default configs."),
        flag("unavailable-partitions", "With --describe: show only partitions without a live leader."),
        flag("under-min-isr-partitions", "With --describe: show only partitions whose ISR size is below min.insync.replicas."),
        flag("under-replicated-partitions", "With --describe: show only under-replicated partitions."),
    ),
)


def main(arguments: Sequence[str]) -> int:
    """Runs the tool. Like Apache Kafka's tool, it prints a failure after option parsing to stdout and also logs it to stderr."""
    options = PARSER.parse(arguments)
    _check(options)
    settings = command_config(options.text("command-config"))
    bootstrap = options.required("bootstrap-server")
    try:
        run_admin(bootstrap, settings, _work(options))
    except Exception as error:
        failure = as_java_error(error)
        if failure is None:
            raise
        print(f"Error while executing topic command : {failure.message}")
        sys.stdout.flush()
        log("ERROR", f"{failure.named}\n", LOGGER)
        return 1
    return 0


def _work(options: Options) -> Callable[[ClusterClient], Awaitable[None]]:
    """Returns the action to run on the cluster. Invalid values are rejected before the tool connects."""
    if options.has("create"):
        wanted = new_topic(options)
        return lambda cluster: create_topic(cluster, wanted, options)
    if options.has("alter"):
        altered = new_topic(options)
        return lambda cluster: alter_topics(cluster, options, altered)
    if options.has("delete"):
        return lambda cluster: delete_topics(cluster, options)
    if options.has("describe"):
        return lambda cluster: describe_topics(cluster, options)
    return lambda cluster: list_topics(cluster, options)


def _check(options: Options) -> None:
    """Rejects the same command lines as Apache Kafka's tool, with the checks in the same order."""
    if sum(options.has(action) for action in _ACTIONS) != 1:
        raise UsageError("Command must include exactly one action: --list, --describe, --create, --alter or --delete")
    if options.has("delete-config"):
        print(
            "delete-config option is no longer supported and deprecated since version 4.0. "
            "The config will be fully removed in future releases.",
            file=sys.stderr,
        )
    if not options.has("bootstrap-server"):
        raise UsageError("--bootstrap-server must be specified")
    if options.has("describe") and options.has("if-exists"):
        if not (options.has("topic") or options.has("topic-id")):
            raise UsageError("--topic or --topic-id is required to describe a topic")
        if options.has("topic") and options.has("topic-id"):
            print("Only topic id will be used when both --topic and --topic-id are specified and topicId is not Uuid.ZERO_UUID")
    if not (options.has("list") or options.has("describe")):
        options.require("topic")
    if options.has("alter"):
        if options.has("config"):
            raise UsageError(f'Option combination "[[bootstrap-server], [config]]" can\'t be used with option "[alter]" {_CONFIGS_TOOL}')
        options.require("partitions")
    _check_combinations(options)


def _check_combinations(options: Options) -> None:
    """Rejects options that conflict with the action or with each other."""
    for used, actions in (
        ("config", ("alter", "create")),
        ("partitions", ("alter", "create")),
        ("replication-factor", ("create",)),
        ("replica-assignment", ("alter", "create")),
    ):
        options.reject_with(used, *(action for action in _ACTIONS if action not in actions))
    if options.has("create"):
        options.reject_with("replica-assignment", "partitions", "replication-factor")
    for report in _REPORTS:
        options.reject_with(report, *(action for action in _ACTIONS if action != "describe"), "topics-with-overrides")
    options.reject_with("topics-with-overrides", *(action for action in _ACTIONS if action != "describe"), *_REPORTS)
    options.reject_with("if-exists", "create", "list")
    options.reject_with("if-not-exists", *(action for action in _ACTIONS if action != "create"))
    options.reject_with("exclude-internal", "create", "alter", "delete")
