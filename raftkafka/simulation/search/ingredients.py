"""The tables of workloads and cluster conditions that the search combines. Each row overrides settings of the profile `search`."""

from __future__ import annotations

from collections.abc import Mapping

import attrs

from raftkafka.metadata.config_defs import BROKER_DEFS
from raftkafka.simulation.limits import SMALL_LIMITS, UNCHANGED

Choices = Mapping[str, tuple[bool | int | float | str, ...]]
"""Maps the path of a profile setting to the values that a seed picks from."""


@attrs.frozen
class Ingredient:
    """A workload or a condition. `weight` multiplies the probability that a run includes it.

    It is high for a row that changes what a leader change must preserve, and low for a row that is slow to simulate.
    """

    choices: Choices
    weight: float = 1.0


_TRANSACTIONS: Choices = {
    "workload.transactional_writers": (2, 3),
    "workload.transaction_interval_ms": (10, 60),
    "workload.transaction_linger_ms": (20, 200),
    "workload.transaction_timeout_ms": (1_500, 4_000),
    "workload.transaction_patience_ms": (300, 12_000, 12_000),
}
_CLEANER: Choices = {
    "properties.log.cleaner.enable": ("true",),
    "properties.log.cleaner.backoff.ms": ("80",),
    "properties.log.cleaner.min.cleanable.ratio": ("0.01",),
    "properties.log.roll.ms": ("50", "300"),
    "workload.table_partitions": (1,),
}
_SCALING: Choices = {
    "dynamic_quorum": (True,),
    "spare_count": (2,),
    "workload.scale_interval_ms": (200, 500),
    # A scaling step needs the node that it concerns, so it cannot finish while only a majority of the nodes runs.
    "core_share": (0.0,),
}

SMALL_CONFIGS: Mapping[str, tuple[int, ...]] = {
    # Periodic tasks whose default interval is longer than a run.
    "log.flush.offset.checkpoint.interval.ms": (300,),
    "log.flush.start.offset.checkpoint.interval.ms": (300,),
    "log.retention.check.interval.ms": (300,),
    "metadata.log.max.snapshot.interval.ms": (300, 1_500),
    "offsets.retention.check.interval.ms": (300,),
    "replica.high.watermark.checkpoint.interval.ms": (300,),
    "transaction.remove.expired.transaction.cleanup.interval.ms": (200,),
    "controller.quota.window.num": (2,),
    "quota.window.num": (2,),
    # Timeouts that are longer than a run.
    "replica.socket.timeout.ms": (3_000,),
    "request.timeout.ms": (3_000,),
    # Buffers and caches that a small cluster never fills.
    "fetch.max.bytes": (1_024,),
    "group.share.partition.max.record.locks": (100,),
    "max.incremental.fetch.session.cache.slots": (0, 2, 3),
    "replica.fetch.response.max.bytes": (500,),
}
"""Small values of broker configs with which a correct broker keeps all its guarantees. Each seed picks some of the configs."""


def _small_or_default(values: Mapping[str, tuple[int, ...]]) -> Choices:
    """Returns choices that give each broker config one of its small values in half of the runs, and its default in the others."""
    return {f"properties.{key}": (*map(str, small), *[BROKER_DEFS[key].default or ""] * len(small)) for key, small in values.items()}


WORKLOADS: Mapping[str, Ingredient] = {
    # Every run has producers, which are idempotent and behave like the Java client unless one of the next three rows applies.
    "plain-producers": Ingredient({"workload.plain_share": (1.0,)}, weight=3),
    "acks-one-producers": Ingredient({"workload.acks_one_share": (1.0,)}, weight=0.3),
    "librdkafka-producers": Ingredient({"workload.librdkafka_producers": (2,)}),
    "bursts": Ingredient({"workload.burst_interval_ms": (3_000,)}, weight=0.3),
    "unusual-batches": Ingredient({"workload.odd_share": (0.7,)}),
    "consumers": Ingredient({"workload.consumers": (1, 2), "workload.move_share": (0.01, 0.3)}, weight=2),
    "slow-consumers": Ingredient({"workload.hoarders": (1,)}, weight=0.5),
    "list-offsets": Ingredient({"workload.question_interval_ms": (60, 300)}),
    "classic-group": Ingredient({"workload.group_members": (2, 3), "workload.leave_share": (0.006, 0.05)}),
    "consumer-group": Ingredient({"workload.group_members": (2, 3), "workload.consumer_protocol_share": (0.5, 1.0)}),
    "lag-watchers": Ingredient({"workload.group_members": (2,), "workload.lag_watchers": (1,)}, weight=0.5),
    "share-group": Ingredient({"workload.share_members": (2, 3), "workload.share_start_ms": (0, 1_000)}),
    "dying-clients": Ingredient({"workload.dead_client_interval_ms": (1_000,)}, weight=0.5),
    "transactions-v1": Ingredient({**_TRANSACTIONS, "workload.transactions_old_share": (1.0,)}, weight=2.5),
    "transactions-v2": Ingredient({**_TRANSACTIONS, "workload.transactions_old_share": (0.0, 0.5)}),
    "transformers": Ingredient({**_TRANSACTIONS, "workload.transformers": (True,)}, weight=0.5),
    "transaction-upgrades": Ingredient({**_TRANSACTIONS, "workload.upgrade_interval_ms": (400,)}, weight=0.5),
    "hanging-transactions": Ingredient(
        {
            "workload.transactional_writers": (2,),
            "workload.transactions_old_share": (0.0,),
            "workload.transaction_timeout_ms": (300,),
            "workload.hanging_transaction_interval_ms": (800,),
            "properties.transaction.max.timeout.ms": ("300",),
            "properties.transaction.partition.verification.enable": ("false",),
        },
        weight=0.5,
    ),
    "compacted-table": Ingredient({**_CLEANER, "workload.table_writers": (1, 2), "workload.table_keys": (6, 40)}, weight=0.7),
    "changelog": Ingredient({**_CLEANER, "workload.changelog_writers": (1, 2), "workload.transaction_linger_ms": (50, 300)}, weight=0.7),
    "topic-admin": Ingredient({"workload.admin_interval_ms": (100, 1_000)}),
    "delete-records": Ingredient({"workload.delete_interval_ms": (40, 100)}, weight=2.5),
    "reassignments": Ingredient({"workload.reassign_interval_ms": (60, 500)}),
    "directory-moves": Ingredient({"workload.move_log_interval_ms": (100, 500), "properties.log.dirs": ("data,data-2",)}, weight=0.7),
    "scaling": Ingredient({**_SCALING, "workload.death_share": (0.0, 0.4)}, weight=0.5),
    "config-changes": Ingredient(
        {"workload.config_interval_ms": (150, 400), "properties.log.retention.check.interval.ms": ("500",)}, weight=1.5
    ),
    "quotas": Ingredient({"workload.limit_interval_ms": (300,)}, weight=0.5),
    "acls": Ingredient(
        {
            "workload.guest_interval_ms": (100,),
            "properties.authorizer.class.name": ("org.apache.kafka.metadata.authorizer.StandardAuthorizer",),
            "properties.super.users": ("User:ANONYMOUS",),
        },
        weight=0.5,
    ),
}

CONDITIONS: Mapping[str, Ingredient] = {
    "five-nodes": Ingredient({"node_count": (5,)}, weight=0.7),
    "wide-replication": Ingredient({"node_count": (5,), "workload.replication_factor": (4, 5)}, weight=0.2),
    "many-partitions": Ingredient(
        {
            "workload.topics": (2, 3),
            "properties.offsets.topic.num.partitions": ("2", "4"),
            "properties.transaction.state.log.num.partitions": ("1", "4"),
        },
        weight=0.8,
    ),
    "many-producers": Ingredient({"workload.producers": (5,)}, weight=0.4),
    "small-limits": Ingredient({f"limits.{name}": (*small, *[UNCHANGED] * len(small)) for name, small in SMALL_LIMITS.items()}, weight=2),
    "small-configs": Ingredient(_small_or_default(SMALL_CONFIGS), weight=1.5),
    "expiring-transactional-ids": Ingredient(
        {
            "properties.transactional.id.expiration.ms": ("100", "1000"),
            "properties.transaction.remove.expired.transaction.cleanup.interval.ms": ("100",),
        }
    ),
    "compacted-internal-topics": Ingredient({**_CLEANER, "properties.log.roll.ms": ("300",)}, weight=0.7),
    "two-replicas": Ingredient({"workload.replication_factor": (2,)}),
    "dynamic-quorum": Ingredient({"dynamic_quorum": (True,), "properties.controller.quorum.auto.join.enable": ("true",)}),
    "long-timeouts": Ingredient({"default_timeouts": (False,)}),
    "short-replica-lag": Ingredient(
        {"properties.replica.lag.time.max.ms": ("300", "1000"), "properties.replica.fetch.wait.max.ms": ("100",)}, weight=1.5
    ),
    "small-fetches": Ingredient({"properties.replica.fetch.max.bytes": ("200",)}),
    "small-segments": Ingredient({"properties.log.roll.ms": ("100", "700"), "properties.log.index.interval.bytes": ("40",)}, weight=1.5),
    "short-retention": Ingredient(
        {
            "properties.log.retention.ms": ("150", "1500"),
            "properties.log.retention.check.interval.ms": ("100",),
            "properties.log.roll.ms": ("200",),
        }
    ),
    "frequent-checkpoints": Ingredient(
        {
            "properties.replica.high.watermark.checkpoint.interval.ms": ("100",),
            "properties.log.flush.offset.checkpoint.interval.ms": ("500",),
        }
    ),
    "frequent-fsyncs": Ingredient({"properties.log.flush.interval.messages": ("1", "20")}, weight=0.7),
    "frequent-snapshots": Ingredient({"properties.metadata.log.max.record.bytes.between.snapshots": ("1000",)}, weight=1.5),
    "several-log-dirs": Ingredient({"properties.log.dirs": ("data,data-2", "data,data-2,data-3")}),
    "preferred-leaders": Ingredient({"properties.leader.imbalance.check.interval.seconds": ("1",)}),
    "load-balancer": Ingredient(
        {
            "workload.skew": (1.3,),
            "workload.skew_shift_ms": (1_000, 3_000),
            "properties.leader.rebalance.strategy": ("load",),
            "properties.leader.rebalance.load.interval.ms": ("300",),
            "properties.leader.rebalance.load.cooldown.ms": ("1000",),
            "properties.leader.rebalance.load.tolerance.percentage": ("30",),
            "properties.leader.rebalance.load.min.bytes.per.second": ("50000",),
        },
        weight=0.7,
    ),
    "slow-disks": Ingredient({"fsync_ms": (5, 30)}, weight=0.5),
    "jittery-network": Ingredient({"network.mean_extra_delay_us": (2_000,), "network.tail_share": (0.0, 0.001)}),
}

INGREDIENTS: Mapping[str, Ingredient] = {**WORKLOADS, **CONDITIONS}
