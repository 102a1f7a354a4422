"""A round of the cleaner stays within the range that was cleanable when it began."""

from __future__ import annotations

from raftkafka.base.rules import NO_RULES
from raftkafka.storage.cleaner.plan import plan_cleaning
from raftkafka.storage.cleaner.round import CleaningRound
from tests.storage.compact_world import CompactWorld


def test_open_transaction_in_a_segment_that_was_empty_replaces_no_committed_value() -> None:
    world = CompactWorld()
    world.append((b"key", b"committed"))
    world.log.roll()
    plan = plan_cleaning(world.log, end_offset=1, wall_ms=world.wall_ms)
    steps = CleaningRound(plan, world.disk, wall_ms=world.wall_ms, map_limit_bytes=1 << 20, disabled_rules=NO_RULES).steps()
    next(steps)
    world.append((b"key", b"undecided"), producer_id=7, base_sequence=0, is_transactional=True)
    world.log.roll()
    for _ in steps:
        pass
    assert [record.value for record in world.records()] == [b"committed", b"undecided"]
