"""Configures the temporary cluster of an application's run, and creates the topics that the user has named."""

from __future__ import annotations

import functools
from pathlib import Path

import trio

from jepsen_like.application.faults.broker_plan import BALANCING_KEY, SESSION_TIMEOUT_MS
from jepsen_like.application.faults.plan_trials import has_trials
from jepsen_like.application.live.listeners import Listeners, add_listeners
from jepsen_like.application.settings import Application
from jepsen_like.chaos.options import ChaosError, InvalidOptions, Options
from jepsen_like.chaos.systems import make_cluster
from raftkafka.base.capture_file import CAPTURE_DIR_KEY
from raftkafka.cluster.folder.node_files import write_settings
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.options.racks import rack_settings
from raftkafka.testing import topics


def configure_cluster(application: Application, options: Options, *, scratch: Path, captures: Path) -> tuple[Nodes, Listeners]:
    """Returns a cluster that has not started. It creates topics on first use, and they survive the loss of one node.

    Raises `InvalidOptions`.
    """
    if CAPTURE_DIR_KEY in options.settings:
        raise InvalidOptions(f"--run sets {CAPTURE_DIR_KEY} itself.")
    replicas = min(3, options.node_count)
    settings = {
        **({} if options.like_kafka else {"broker.session.timeout.ms": str(SESSION_TIMEOUT_MS)}),
        # An automatic election comes every five minutes, and would cure a stuck client just before the run's limit.
        **({} if application.has_own_faults and not has_trials(options.script) else {BALANCING_KEY: "false"}),
        "num.partitions": "3",
        "min.insync.replicas": str(replicas // 2 + 1),
        "offsets.topic.num.partitions": "4",
        "transaction.state.log.num.partitions": "4",
        **options.settings,
        CAPTURE_DIR_KEY: str(captures),
    }
    try:
        cluster = make_cluster(
            "raftkafka",
            scratch,
            options.node_count,
            broken_rules=options.broken_rules,
            default_settings=True,
            like_kafka=options.like_kafka,
            settings=settings,
        )
    except ClusterError as error:
        raise InvalidOptions(str(error)) from None
    try:
        for node in cluster.layout.nodes:
            write_settings(node, rack_settings(application.racks, node.node_id, cluster.layout.settings))
        listeners = add_listeners(
            cluster, application.instances, advertised_host=application.advertised_host, first_port=application.first_port
        )
    except ClusterError as error:
        cluster.close()
        raise InvalidOptions(str(error)) from None
    return cluster, listeners


def create_topics(cluster: Nodes, application: Application) -> None:
    """Creates the input topic, the output topics and those of `--topics`. Raises `ChaosError`."""
    names = []
    if application.input is not None and application.input.topic is not None:
        names.append(application.input.topic)
    if application.outputs is not None:
        names += application.outputs.topics
    names += application.topics
    try:
        for name in dict.fromkeys(names):
            trio.run(functools.partial(topics.create, cluster.layout, name, partitions=-1, replicas=-1, config={}))
    except ClusterError as error:
        raise ChaosError(str(error)) from None
