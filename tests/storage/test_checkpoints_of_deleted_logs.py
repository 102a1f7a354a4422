"""A new log inherits no checkpointed offset from a deleted log with the same name, whatever happens to the checkpoint writes."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import DiskError
from raftkafka.base.ids import TopicId
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.checkpoints import CLEANER_OFFSET_FILE
from raftkafka.storage.directories.log_directory import CHECKPOINTS
from raftkafka.storage.removal import Reason
from tests.storage.log_world import KEY, LogWorld

NEW_KEY = KEY._replace(topic_id=TopicId(b"a later topic id"))


def disk_full(*_):
    raise DiskError("data", "No space left on device")


@pytest.mark.parametrize("first_write", ["succeeds", "is pending", "fails in the background", "fails in the creation"])
def test_new_log_inherits_no_offset(first_write: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """With the old cleaner offset, the cleaner would remove a tombstone without the values below that offset."""
    world = LogWorld()
    for number in range(30):
        world.append(b"value-%d" % number)
    world.log.clean_end_offset = 10
    world.flush()
    assert b"events 0 10" in world.disk.read_file(f"data/{CLEANER_OFFSET_FILE}")

    world.manager.delete(KEY, 0, Reason.TOPIC_DELETION)
    with monkeypatch.context() as patch:
        if first_write == "fails in the creation":
            patch.setattr(SimDisk, "replace_file", disk_full)
            with pytest.raises(DiskError):
                world.manager.create(NEW_KEY, "events", world.config, 0)
        else:
            world.manager.checkpoint({})
        if first_write == "fails in the background":
            patch.setattr(SimDisk, "persist", disk_full)
        if first_write != "is pending":
            world.process_pending()
    world.manager.create(NEW_KEY, "events", world.config, 0)
    world.process_pending()

    assert [name for name in CHECKPOINTS if b"events" in world.disk.read_file(f"data/{name}")] == []
