"""A share group owes no delivery of records that were deleted, even if a crash has brought them back."""

from __future__ import annotations

from raftkafka.simulation.profiles import load_profile
from raftkafka.simulation.run import Run
from raftkafka.simulation.settings_paths import with_settings

PARTITION = ("records", 0)


def test_group_must_read_only_the_records_after_an_undone_deletion() -> None:
    profile = with_settings(load_profile("share-groups"), {"workload.share_start_ms": 0})
    clients = Run(1, profile=profile, plan=None, broken_rules=(), sink=None, detailed=False).clients
    assert clients.shares is not None
    logs = {PARTITION: [(offset, offset) for offset in range(10)]}
    clients.recording.deletion_begins(PARTITION, 6)
    assert clients.shares.unread(logs, {"records-0": 0}) == ["records-0 from offset 6"]
