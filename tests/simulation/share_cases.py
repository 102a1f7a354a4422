"""For each invariant of share groups, one call that satisfies it and one that violates it."""

from __future__ import annotations

from collections.abc import Callable

import attrs

from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.coordinator.share_states import ShareKey
from raftkafka.share.state_records import ShareState
from raftkafka.simulation.invariants import shares
from raftkafka.simulation.network import Side
from raftkafka.simulation.workload.share.deliveries import AcquiredRecords

PARTITION = ("jobs", 0)
KEY = ShareKey("workers", PartitionKey(TopicId(bytes(16)), 0))


def acquired(**changes: object) -> AcquiredRecords:
    here, there = (Side(machine="c1", peer_machine="n1", number=1, arrival="") for _ in range(2))
    here._peer, there._peer = there, here
    held = AcquiredRecords(
        who="c1",
        topic_partition=PARTITION,
        records=[(5, 50)],
        delivery_count=1,
        node_id=1,
        leadership=3,
        requested_us=1_000,
        locked_until_us=30_000,
        side=here,
    )
    return attrs.evolve(held, **changes)


STATE = ShareState(state_epoch=1, start_offset=4)

SHARE_CASES: dict[str, tuple[Callable[[], object], Callable[[], object]]] = {
    "S1": (
        lambda: shares.one_holder_of_a_record(5, acquired(is_held=False), acquired(who="c2"), 3, 20_000),
        lambda: shares.one_holder_of_a_record(5, acquired(), acquired(who="c2"), 3, 20_000),
    ),
    "S2": (
        lambda: shares.no_redelivery_after_ack(5, 1_000, acquired(requested_us=1_000)),
        lambda: shares.no_redelivery_after_ack(5, 999, acquired(requested_us=1_000)),
    ),
    "S3": (lambda: shares.everything_is_read([]), lambda: shares.everything_is_read(["jobs-0 from offset 1"])),
    "S4": (
        lambda: shares.every_delivery_counts(5, acquired(), acquired(leadership=4), 4),
        lambda: shares.every_delivery_counts(5, acquired(is_held=False), acquired(who="c2"), 3),
    ),
    "T11d": (
        lambda: shares.share_state_matches_log(0, 1, {KEY: STATE}, {KEY: STATE}),
        lambda: shares.share_state_matches_log(0, 1, {KEY: STATE}, {KEY: attrs.evolve(STATE, start_offset=5)}),
    ),
}
