"""Turns the balancer's planned leader moves into one decision.

Invariant: leadership moves only to a live ISR member whose log directory is online. A move that no longer meets this condition is skipped.

Source: KIP-460. Each move is a preferred election with an explicitly chosen replica.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.base.rules import Rule
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.balancing.round import PlannedMove
from raftkafka.controller.decision import Decision
from raftkafka.controller.election import Election, PartitionTarget
from raftkafka.controller.leader_changes import PartitionChanger
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import PartitionChangeRecord


def decide_leader_moves(image: MetadataImage, moves: Sequence[PlannedMove], settings: BrokerSettings) -> Decision:
    """Returns a decision with the moves that are possible, and an event with the reason for each."""
    changer = PartitionChanger(image, settings)
    unsafe_ignore_isr = settings.unsafe_skips(Rule.MOVE_INSIDE_ISR)
    changes: list[PartitionChangeRecord] = []
    events: list[ObservedEvent] = []
    for each in moves:
        topic = image.topics.by_id[each.key.topic_id]
        partition = topic.partitions[each.key.partition]
        isr = (each.target, *partition.isr) if unsafe_ignore_isr and each.target not in partition.isr else None
        change = changer.change(each.key, partition, PartitionTarget(wanted_leader=each.target, isr=isr), Election.PREFERRED)
        if change is None or change.leader != each.target:
            continue
        changes.append(change)
        events.append(
            observed(
                "leader-moved",
                partition=f"{topic.name}-{each.key.partition}",
                source=partition.leader,
                target=each.target,
                leader_epoch=partition.leader_epoch + 1,
                why=each.why,
            )
        )
    return Decision(records=changes, observed=events)
