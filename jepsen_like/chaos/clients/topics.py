"""The clients that prepare the cluster for a run's workload, and that delete its topics afterwards."""

from __future__ import annotations

import contextlib

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from jepsen_like.chaos.clients.keys import copies_of
from jepsen_like.chaos.clients.share_worker import reset_share_group_to_earliest
from jepsen_like.chaos.clients.transactional_worker import COPY_KEYS
from jepsen_like.chaos.clients.worker import Consumers, Target, WorkerContext

_TIMEOUT_S = 60.0
_WARM_UP = "warm-up"
_WARM_UP_ROUNDS = 20


def create_topics(context: WorkerContext) -> None:
    """Creates the workload's topics."""
    target, settings = context.task.target, context.settings
    copies = {copies_of(target.topic): len(COPY_KEYS)} if settings.transactional_workers else {}
    _create(target, {target.topic: settings.partitions, **copies})
    if settings.consumers is Consumers.SHARE or settings.is_steady:
        reset_share_group_to_earliest(target.client, target.topic)


def warm_up(context: WorkerContext) -> None:
    """Sends transactions to every node and reads committed offsets, so that the run does not start with cold JVMs.

    On a busy machine, loading the classes and creating the internal topics can take longer than a short run.
    """
    target = context.task.target
    client = {**target.client, "log_level": 0}
    _create(target, {_WARM_UP: len(target.ports)})
    producer = Producer({**client, "transactional.id": _WARM_UP})
    producer.init_transactions(_TIMEOUT_S)
    for _ in range(_WARM_UP_ROUNDS):
        producer.begin_transaction()
        for partition in range(len(target.ports)):
            producer.produce(_WARM_UP, value="", partition=partition)
        producer.commit_transaction(_TIMEOUT_S)
    with contextlib.suppress(KafkaException):  # The coordinator may still be loading, but its topic now exists.
        Consumer({**client, "group.id": _WARM_UP}).committed([TopicPartition(_WARM_UP, 0)], timeout=_TIMEOUT_S)
    _delete(target, [_WARM_UP])  # otherwise a fault could choose one of its leaders


def delete_topics(context: WorkerContext) -> None:
    """Deletes the topics that the workload created in the user's cluster."""
    target = context.task.target
    _delete(target, [target.topic, copies_of(target.topic)])


def _delete(target: Target, names: list[str]) -> None:
    admin = AdminClient({**target.client, "log_level": 0})
    for deleted in admin.delete_topics(names).values():
        with contextlib.suppress(KafkaException):
            deleted.result(_TIMEOUT_S)


def _create(target: Target, partition_counts: dict[str, int]) -> None:
    admin = AdminClient({**target.client, "log_level": 0})
    replicas = min(3, len(target.ports))
    config = {"min.insync.replicas": target.min_insync_replicas or str(replicas // 2 + 1)}
    for made in admin.create_topics([NewTopic(name, count, replicas, config=config) for name, count in partition_counts.items()]).values():
        made.result(_TIMEOUT_S)
