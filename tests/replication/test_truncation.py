"""How a follower finds where its log diverges from the leader's, and truncates it (KIP-101, KIP-279, KIP-320, KIP-595).

A log is written as epochs with one letter per record: `(1, "ab"), (3, "c")` means a and b in epoch 1, and c in epoch 3.
"""

from __future__ import annotations

import contextlib
from unittest.mock import Mock

import pytest

from raftkafka.base.errors import ApiError, DiskError
from raftkafka.metadata.records import PartitionChangeRecord
from raftkafka.protocol.fetch_codec import FetchPartitionResult
from raftkafka.replication.follower import FetchAction, apply_fetched
from raftkafka.simulation.components.replication.world import KEY, SETTLE_MS, World
from raftkafka.storage.damage.markers import covering_batches

Log = tuple[tuple[int, str], ...]


def replicate(leader: Log, follower: Log, *, leader_start: int = 0, follower_start: int = 0) -> World:
    """Starts node 1 as the leader and node 2 as a follower with these logs, and lets them replicate."""
    world = World(nodes=2)
    world.seed(1, *leader, start_offset=leader_start)
    world.seed(2, *follower, start_offset=follower_start)
    world.create_topic(1, 2, isr=(1,), epoch=9)
    world.advance(SETTLE_MS)
    return world


CASES = {
    "A equal logs": (((1, "ab"), (2, "c")), ((1, "ab"), (2, "c"))),
    "B the follower lags within an epoch": (((1, "abc"),), ((1, "a"),)),
    "C the follower lags by an epoch": (((1, "ab"), (2, "cd")), ((1, "ab"),)),
    "D the follower is ahead in the leader's last epoch": (((1, "ab"),), ((1, "abxy"),)),
    "E the follower has an epoch that the leader has not": (((1, "ab"), (3, "cd")), ((1, "ab"), (2, "xyz"))),
    "F the follower wrote on in an epoch that ended earlier at the leader": (((1, "ab"), (2, "cd")), ((1, "abxyz"),)),
    "G both have an epoch that the other has not (two rounds)": (((1, "ab"), (2, "cd"), (4, "e")), ((1, "ab"), (3, "xyz"))),
    "H many alternating epochs": (((1, "a"), (3, "b"), (5, "c"), (7, "d")), ((1, "a"), (2, "x"), (4, "y"), (6, "z"), (8, "w"))),
    "I the follower is empty": (((1, "ab"), (2, "c")), ()),
    "J the leader is empty": ((), ((1, "xy"), (2, "z"))),
    "K nothing in common": (((3, "ab"),), ((1, "x"), (2, "yz"))),
}


@pytest.mark.parametrize(("leader", "follower"), CASES.values(), ids=CASES.keys())
def test_logs_converge(leader: Log, follower: Log) -> None:
    world = replicate(leader, follower)
    assert world[2].records() == world[1].records() == [(epoch, letter) for epoch, letters in leader for letter in letters]
    assert world.isr() == (1, 2)
    response = world.produce(1, "new")
    world.run()
    assert response.produced.error_code == 0
    assert world[2].records()[-1] == (9, "new")


def test_follower_truncates_only_records_with_a_corrupt_future_epoch() -> None:
    """The checksum does not cover a batch's epoch. The leader does not know this epoch, and would make the follower restart
    its whole log.
    """
    world = World(nodes=2)
    world.seed(1, (1, "abcd"))
    world.seed(2, (1, "abc"), (2**20 + 1, "d"))
    world.create_topic(1, 2, isr=(1,), epoch=9)
    assert world[2].partition().log.log_end_offset == 3
    world.advance(SETTLE_MS)
    assert world[2].records() == world[1].records()


def test_follower_below_the_leaders_log_start_restarts_there() -> None:
    world = replicate(((5, "abc"),), ((1, "xy"),), leader_start=100)
    assert world[2].partition().log.log_start_offset == 100
    assert world[2].values() == ["a", "b", "c"]


def test_follower_beyond_the_leaders_log_end_restarts_at_its_log_start() -> None:
    """After an unclean leader election, the leader's log may end before the follower's log starts."""
    world = replicate(((1, "ab"),), ((1, "xyz"),), follower_start=50)
    assert world[2].partition().log.log_start_offset == 0
    assert world[2].values() == ["a", "b"]


def test_follower_does_not_truncate_to_its_high_watermark() -> None:
    """KIP-101: the follower's high watermark lags, so truncating there would lose a committed record if the leader then fails."""
    world = World(nodes=2, min_insync_replicas=1)
    world.create_topic(1, 2)
    world.run()
    response = world.produce(1, "a")
    world.run()  # Committed on the leader. No time has passed, so the follower does not know yet.
    assert response.produced.error_code == 0
    assert world[2].partition().high_watermark == 0
    world.stop(2)
    world.restart(2)
    world.elect(2, isr=(2,))
    world.run()
    assert world[2].values() == ["a"]


def test_leader_records_its_epoch_even_without_records() -> None:
    """KIP-279: the leader also knows epochs without records, so it can give a follower the end offset of such an epoch."""
    world = World(nodes=2)
    world.create_topic(1, 2)
    world.produce(1, "a")
    world.run()
    world.elect(2)
    world.elect(1)
    world.elect(2)
    world.run()
    assert world[2].partition().log.epochs.latest_epoch == 3
    assert world[2].values() == world[1].values() == ["a"]
    assert not any(event.kind == "log-truncated" for event in world[1].observed)


def test_former_leader_truncates_unreplicated_records() -> None:
    world = World(nodes=3, min_insync_replicas=1)
    world.create_topic()
    world.produce(1, "a")
    world.run()
    world.partition_network((1, 2), (1, 3))
    lost = world.produce(1, "x", "y")
    world.elect(2, isr=(2, 3))
    world.produce(2, "b")
    world.heal()
    world.advance(SETTLE_MS)
    assert world[1].records() == world[2].records() == [(0, "a"), (1, "b")]
    assert lost.produced.error_code == 6  # NOT_LEADER_OR_FOLLOWER


def test_response_from_an_older_leader_epoch_is_ignored() -> None:
    """KIP-320: truncating or appending according to a stale response loses data."""
    world = World(nodes=2)
    world.create_topic(1, 2)
    world.run()
    world.produce(1, "a")  # The fetch response with this record is now in flight to node 2.
    world.elect(1)
    assert world.deliver()
    assert world[2].values() == []
    world.run()
    assert world[2].records() == [(0, "a")]


def test_truncation_lowers_the_high_watermark_with_the_log() -> None:
    world = World(nodes=2)
    world.create_topic(1, 2)
    world.run()
    world.produce(1, "a", "b")
    world.run()
    world.advance(SETTLE_MS)
    assert world[2].partition().high_watermark == 2
    world.stop(1)
    world[1].disk.delete("data/events-0")  # Node 1 restarts with an empty disk and wins an unclean election.
    world.restart(1)
    world.elect(1, isr=(1,))
    world.advance(SETTLE_MS)
    assert world[2].values() == world[1].values() == []
    assert world[2].partition().high_watermark == 0
    event = next(event for event in world[2].observed if event.kind == "log-truncated")
    assert event.fields["below_high_watermark"] and event.fields["removed"] == 2


def test_follower_adopts_the_leaders_log_start_offset() -> None:
    world = World(nodes=2)
    world.create_topic(1, 2)
    world.run()
    for letter in "abc":
        world.produce(1, letter)
        world.run()
    world[1].partition().log.advance_log_start(2)
    world.produce(1, "d")
    world.advance(10)
    assert world[2].partition().log.log_start_offset == 2


def test_log_without_epochs_is_truncated_to_the_high_watermark() -> None:
    world = World(nodes=2)
    world.seed(1, (1, "ab"))
    world.seed(2, (1, "axx"))
    world[2].logs.checkpoint({KEY: 1})
    log = world[2].logs.get(KEY)
    assert log is not None
    log.epochs.clear()
    world.create_topic(1, 2, isr=(1,), epoch=9)
    world.advance(SETTLE_MS)
    assert world[2].values() == ["a", "b"]


def test_follower_that_diverges_below_its_log_start_offset_restarts_after_an_unclean_election() -> None:
    """Otherwise it would join the ISR without "c" and "d", and its election would lose them."""
    world = replicate(((1, "ab"), (3, "cd")), ((1, "xy"),), follower_start=4)
    assert world[2].values() == ["a", "b", "c", "d"]


def test_follower_that_has_compacted_with_diverging_records_fetches_its_whole_log_again() -> None:
    """The cleaner may have removed earlier records because of those that an unclean election has lost. A "?" stands for such a change."""
    world = World(nodes=2)
    world.seed(1, (1, "ab"), (3, "c"))
    world.seed(2, (1, "?bxy"))
    log = world[2].logs.get(KEY)
    assert log is not None
    log.note_compacted_keys(4)
    world.create_topic(1, 2, isr=(1,), epoch=9)
    world.advance(SETTLE_MS)
    assert world[2].values() == ["a", "b", "c"]
    assert world[2].disk.exists("data/events-0.1-stray"), "the records were committed, although the stored high watermark is 0"


@pytest.mark.parametrize("knows_positions", [True, False])
@pytest.mark.parametrize("header_position", [4, 6, 7, 11, 24, 26])
def test_corrupt_header_does_not_make_a_divergence_remove_committed_records(header_position: int, knows_positions: bool) -> None:
    """The corrupt batch seems to contain the diverging offset, or to follow it. The leader may not be able to send the next batch again."""
    world = replicate(((1, "abcdefgh"),), ((1, "abcdefgh"),))
    follower = world[2].partition()
    segment = follower.log.segments.active
    position = segment.find(1)[0] + header_position
    world[2].disk.overwrite_externally(segment.log_path, position, bytes([world[2].disk.read_file(segment.log_path)[position] ^ 4]))
    if not knows_positions:
        segment._forget_boundaries()
    result = FetchPartitionResult(None, KEY.topic_id, KEY.partition, high_watermark=3, log_start_offset=0, diverging_epoch=(1, 3))
    with contextlib.suppress(ApiError):
        apply_fetched(world[2].manager._replicas, follower, result)
    assert follower.log.log_end_offset == 3 or (follower.log.log_end_offset == 8 and follower.log.damage.needs_examination)


def test_follower_that_starts_after_the_divergence_keeps_its_offset() -> None:
    """An operator has removed its oldest segments. It may be in the ELR, so its log must not end below the committed records."""
    world = World(nodes=2)
    world.seed(1, (1, "ab"), (3, "cd"))
    world.seed(2, (1, "xy"), start_offset=3)
    log = world[2].logs.get(KEY)
    assert log is not None
    log.deleted_end_offset = 0
    world.create_topic(1, 2, isr=(1,), epoch=9)
    world.advance(SETTLE_MS)
    assert (log.log_start_offset, world[2].values()) == (2, ["c", "d"])


@pytest.mark.parametrize(("compacted_keys_end_offset", "elr", "end_offset"), [(2, (), 6), (3, (), 0), (3, (2,), 6)])
def test_follower_that_has_compacted_with_records_of_an_accepted_hole_starts_anew_unless_it_is_eligible(
    compacted_keys_end_offset: int, elr: tuple[int, ...], end_offset: int
) -> None:
    world = replicate(((1, "abcd"),), ((1, "abcd"),))
    world.commit_metadata(PartitionChangeRecord(topic_id=KEY.topic_id, partition=KEY.partition, isr=(1,), elr=elr))
    follower = world[2].partition()
    follower.log.note_compacted_keys(compacted_keys_end_offset)
    hole = covering_batches({}, follower.log.epochs, start_offset=2, end_offset=6)
    result = FetchPartitionResult(None, KEY.topic_id, KEY.partition, high_watermark=6, log_start_offset=0, records=(hole,))
    assert apply_fetched(world[2].manager._replicas, follower, result) is FetchAction.MOVED
    assert follower.log.log_end_offset == end_offset


def test_high_watermark_stays_within_the_log_if_the_disk_fails_during_a_truncation(monkeypatch: pytest.MonkeyPatch) -> None:
    world = World(nodes=2)
    world.seed(1, (3, "cd"))
    world.seed(2, (1, "xy"))
    world.create_topic(1, 2, isr=(1,), epoch=9)
    follower = world[2].partition()
    follower.high_watermark = 2
    monkeypatch.setattr(world[2].disk, "delete", Mock(side_effect=DiskError("data/events-0", "input/output error")))
    world.advance(SETTLE_MS)
    assert follower.log.offline_reason is not None
    assert follower.high_watermark == follower.log.log_end_offset == 0
