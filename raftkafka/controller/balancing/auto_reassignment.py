"""Replica moves that the balancer starts by itself, one partition at a time. Each is a normal reassignment with a throttle and a marker.

The decision that starts a move contains the reassignment, a replication throttle on the target broker, and the *marker*. The marker is the
cluster-wide dynamic config `leader.rebalance.replica.move`, which describes the move. It tells any later controller that the balancer owns
this move, so that it removes the throttle however the reassignment ends. If the target broker goes down, the move is cancelled.

Invariants
- No move starts while a broker is down, a reassignment is in progress, or the topic or the target broker is throttled. The balancer does
  not interfere with an administrator's reassignments and throttles.
- The cleanup removes only what the move set: its entry in the topic's throttled replicas, and the broker's rate if that is unchanged.
- There is at most one marker. The reassignment, the throttle and the marker are written in one entry of the metadata log.

Sources: KIP-455 (reassignment), KIP-73 (throttles); docs/internals/balancer.md.
"""

from __future__ import annotations

import attrs

from raftkafka.base.ids import NodeId, PartitionKey, TopicId, id_from_text, id_to_text
from raftkafka.base.observed import observed
from raftkafka.base.texts import phrase
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.balancing.replica_plan import ReplicaMove
from raftkafka.controller.decision import Decision
from raftkafka.controller.topics.reassignment import decide_alter_reassignments, is_reassigning
from raftkafka.metadata.configs import CLUSTER_DEFAULT, ResourceType
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import ConfigRecord, NodeIds
from raftkafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)

MARKER_CONFIG = "leader.rebalance.replica.move"
FOLLOWER_RATE = "follower.replication.throttled.rate"
FOLLOWER_REPLICAS = "follower.replication.throttled.replicas"
CATCH_UP_FACTOR = 2
"""The throttle is at least this multiple of the partition's produce rate, so that the new replica can catch up."""
SLACK_FACTOR = 1.5
"""The throttle is raised if the produce rate grows until the throttle is less than this multiple of it."""


@attrs.frozen(kw_only=True)
class AutoMove:
    """An automatic replica move in progress: the partition, the target broker and the throttle rate that was set on it."""

    key: PartitionKey
    added: NodeId
    rate: int

    @property
    def text(self) -> str:
        """The value of the marker config."""
        return f"{id_to_text(self.key.topic_id)}:{self.key.partition}:{self.added}:{self.rate}"

    @property
    def entry(self) -> str:
        """The move's entry in the topic's list of throttled replicas."""
        return f"{self.key.partition}:{self.added}"


def current_auto_move(image: MetadataImage) -> AutoMove | None:
    """Returns the automatic move that the marker describes, or None if there is none."""
    mark = image.configs.get(ResourceType.BROKER, CLUSTER_DEFAULT).get(MARKER_CONFIG)
    if mark is None:
        return None
    try:
        topic_id, partition, added, rate = mark.split(":")
        key = PartitionKey(TopicId(id_from_text(topic_id)), int(partition))
        return AutoMove(key=key, added=NodeId(int(added)), rate=int(rate))
    except ValueError:
        return None  # The value is malformed, so a controller did not write it.


def why_no_move(image: MetadataImage) -> str:
    """Returns the reason why no replica can be moved now, or "" if one can."""
    in_progress = current_auto_move(image)
    if in_progress is not None:
        topic = image.topics.by_id.get(in_progress.key.topic_id)
        return phrase("reasons.copying", topic=topic.name if topic else "?", partition=in_progress.key.partition, target=in_progress.added)
    down = [node_id for node_id, broker in image.brokers.items() if not broker.is_active]
    if down:
        return phrase("reasons.broker-down", away=down[0])
    if any(is_reassigning(partition) for _, partition in image.topics.partitions()):
        return phrase("reasons.reassigning")
    return ""


def throttle_conflict(image: MetadataImage, move: ReplicaMove) -> str:
    """Returns the reason why this move would overwrite an administrator's throttle, or "" if it would not."""
    topic = image.topics.by_id[move.key.topic_id].name
    if FOLLOWER_REPLICAS in image.configs.get(ResourceType.TOPIC, topic):
        return phrase("reasons.topic-throttled", topic=topic)
    for added in move.added:
        if FOLLOWER_RATE in image.configs.get(ResourceType.BROKER, str(added)):
            return phrase("reasons.broker-throttled", added=added)
    return ""


def decide_begin(image: MetadataImage, move: ReplicaMove, settings: BrokerSettings, *, bytes_in: float, why: str) -> Decision:
    """Starts moving one replica. The caller has checked `why_no_move` and `throttle_conflict`."""
    topic = image.topics.by_id[move.key.topic_id].name
    decision = _reassign(image, topic, move.key.partition, move.new_replicas, settings)
    if not decision.records:
        return Decision()
    rate = max(settings.leader_rebalance_replica_throttle_bytes_per_second, round(CATCH_UP_FACTOR * bytes_in))
    auto_move = AutoMove(key=move.key, added=move.added[0], rate=rate)
    configs = [
        _config(ResourceType.BROKER, CLUSTER_DEFAULT, MARKER_CONFIG, auto_move.text),
        _config(ResourceType.BROKER, str(auto_move.added), FOLLOWER_RATE, str(rate)),
        _config(ResourceType.TOPIC, topic, FOLLOWER_REPLICAS, auto_move.entry),
    ]
    event = observed(
        "replica-moving",
        partition=f"{topic}-{move.key.partition}",
        source=move.removed[0],
        target=auto_move.added,
        size=move.size,
        rate=rate,
        why=why,
    )
    return Decision(records=[*configs, *decision.records], observed=[event, *decision.observed])


def decide_end(image: MetadataImage, settings: BrokerSettings, *, bytes_in: float = 0.0) -> Decision:
    """Removes the throttle and the marker once the move has ended, or cancels the move if the target broker is down.

    While the move is in progress, raises the throttle if the produce rate `bytes_in` has outgrown it.
    """
    auto_move = current_auto_move(image)
    if auto_move is None:
        return Decision()
    topic = image.topics.by_id.get(auto_move.key.topic_id)
    partition = None if topic is None else topic.partitions.get(auto_move.key.partition)
    target = image.brokers.get(auto_move.added)
    if topic is not None and partition is not None and auto_move.added in partition.adding_replicas:
        if target is not None and target.is_active:
            return _raise_throttle(image, auto_move, topic.name, bytes_in)
        cancelled = _reassign(image, topic.name, auto_move.key.partition, None, settings)
        event = observed(
            "replica-move-cancelled",
            partition=f"{topic.name}-{auto_move.key.partition}",
            why=phrase("reasons.target-away", broker=auto_move.added),
        )
        return Decision(records=cancelled.records, observed=[event, *cancelled.observed] if cancelled.records else ())
    records = [_config(ResourceType.BROKER, CLUSTER_DEFAULT, MARKER_CONFIG, None)]
    if image.configs.get(ResourceType.BROKER, str(auto_move.added)).get(FOLLOWER_RATE) == str(auto_move.rate):
        records.append(_config(ResourceType.BROKER, str(auto_move.added), FOLLOWER_RATE, None))
    if topic is not None:
        listed = image.configs.get(ResourceType.TOPIC, topic.name).get(FOLLOWER_REPLICAS, "").split(",")
        if auto_move.entry in listed:
            left = ",".join(entry for entry in listed if entry != auto_move.entry)
            records.append(_config(ResourceType.TOPIC, topic.name, FOLLOWER_REPLICAS, left or None))
    name = f"{topic.name if topic else '?'}-{auto_move.key.partition}"
    has_it = partition is not None and auto_move.added in partition.replicas and not is_reassigning(partition)
    return Decision(records=records, observed=[observed("replica-move-ended", partition=name, target=auto_move.added, done=has_it)])


def _reassign(image: MetadataImage, topic: str, partition: int, replicas: NodeIds | None, settings: BrokerSettings) -> Decision:
    wanted = ReassignablePartition(partition_index=partition, replicas=None if replicas is None else list(replicas))
    request = AlterPartitionReassignmentsRequest(topics=[ReassignableTopic(name=topic, partitions=[wanted])])
    return decide_alter_reassignments(image, request, settings)


def _raise_throttle(image: MetadataImage, auto_move: AutoMove, topic: str, bytes_in: float) -> Decision:
    """Raises the throttle and updates the marker if the throttle is too low, unless an administrator has changed it."""
    set_rate = image.configs.get(ResourceType.BROKER, str(auto_move.added)).get(FOLLOWER_RATE)
    if SLACK_FACTOR * bytes_in <= auto_move.rate or set_rate != str(auto_move.rate):
        return Decision()
    faster = attrs.evolve(auto_move, rate=round(CATCH_UP_FACTOR * bytes_in))
    records = [
        _config(ResourceType.BROKER, CLUSTER_DEFAULT, MARKER_CONFIG, faster.text),
        _config(ResourceType.BROKER, str(auto_move.added), FOLLOWER_RATE, str(faster.rate)),
    ]
    event = observed(
        "replica-move-throttle-raised",
        partition=f"{topic}-{auto_move.key.partition}",
        target=auto_move.added,
        was=auto_move.rate,
        rate=faster.rate,
    )
    return Decision(records=records, observed=[event])


def _config(resource_type: ResourceType, resource_name: str, name: str, value: str | None) -> ConfigRecord:
    return ConfigRecord(resource_type=int(resource_type), resource_name=resource_name, name=name, value=value)
