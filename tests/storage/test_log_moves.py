"""Moves of logs between directories, checked against a list of values, with crashes during any disk operation."""

from __future__ import annotations

import random
from collections.abc import Sequence

import attrs
import pytest

from raftkafka.base.disk import FileWrite, Persist
from raftkafka.base.errors import ApiError, DiskError
from raftkafka.base.ids import DirectoryId, NodeId, PartitionKey, TopicId, TopicPartition
from raftkafka.base.observed import ObservedEvent
from raftkafka.base.scheduler import run_to_completion
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.disk_cases.simulated_files import SimulatedFiles
from raftkafka.storage.directories.meta_properties import MetaProperties, write_meta_properties
from raftkafka.storage.lifecycle.loading import Generation, replace_generation
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.producers import KEPT_BATCHES, AppendOrigin
from raftkafka.storage.record_batch import ControlType, batches, build_end_transaction_marker, decode_records
from raftkafka.storage.removal import Reason
from tests.storage.log_world import KEY, SMALL, produced

PLACE = TopicPartition("events", 0)
CONFIG = attrs.evolve(SMALL, file_delete_delay_ms=50)


class Crash(Exception):
    """Raised at the point where the host crashes."""


class CrashingDisk(SimDisk):
    """A disk that crashes before one of its next write operations."""

    def __init__(self) -> None:
        super().__init__()
        self.operations_left: int | None = None

    def _count(self) -> None:
        if self.operations_left is not None:
            self.operations_left -= 1
            if self.operations_left < 0:
                self.operations_left = None
                raise Crash

    def take_space(self, path: str, size_bytes: int) -> None:
        self._count()
        super().take_space(path, size_bytes)

    def rename(self, path: str, new_path: str) -> None:
        self._count()
        super().rename(path, new_path)

    def delete(self, path: str) -> None:
        self._count()
        super().delete(path)

    def persist(self, persist: Persist) -> None:
        self._count()
        super().persist(persist)


class World:
    """A log in one of two directories, and the values that it should have."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.disk = CrashingDisk()
        for number, path in enumerate("ab"):
            meta = MetaProperties(node_id=NodeId(1), directory_id=DirectoryId(bytes([number]) * 15 + b"x"), cluster_id="c")
            write_meta_properties(self.disk, path, meta)
        self.disk.persist(Persist(0, writes=(FileWrite("a/x", b""),)))
        self.now_ms = 0
        self.epoch = 0
        self.values: list[bytes] = []
        self.unsure: list[bytes] = []
        self.moved = 0
        self.next_value = 0
        self.manager = LogManager(disk=self.disk, log_dirs=["a", "b"])
        self.start()

    @property
    def log(self) -> PartitionLog:
        log = self.manager.get(KEY)
        assert log is not None
        return log

    @property
    def where(self) -> str:
        return self.log.directory[0]

    def start(self) -> None:
        self.manager = LogManager(disk=self.disk, log_dirs=["a", "b"], default_config=CONFIG, rng=random.Random(self.disk.generation))
        self.manager.load(0)
        self.process_pending()
        self.manager.create(KEY, "events", CONFIG, self.now_ms, is_new=not self.values)

    def process_pending(self) -> None:
        for output in self.manager.drain():
            if isinstance(output, Persist):
                self.disk.persist(output)
                self.manager.persisted(output.token)
            elif isinstance(output, ObservedEvent):
                self.moved += output.kind == "log-moved"

    def shut_down(self, broker_epoch: int) -> None:
        self.manager.broker_epoch = broker_epoch
        run_to_completion(self.manager.closing())
        while not self.manager.shut_down:
            self.process_pending()

    def append(self) -> None:
        value = b"%d" % self.next_value
        self.next_value += 1
        self.unsure = [*self.values, value]
        self.log.append_as_leader(bytearray(produced(value)), leader_epoch=self.epoch, wall_ms=1000)
        self.values = self.unsure

    def truncate(self) -> None:
        """Truncates as a follower of a new leader does. The next records have a new epoch."""
        offset = self.rng.randint(max(0, len(self.values) - 6), len(self.values))
        self.unsure = self.values[:offset]
        self.log.truncate_to(offset, Reason.DIVERGENCE)
        self.values = self.unsure
        self.epoch += 1

    def move(self) -> None:
        self.manager.move(PLACE, self.rng.choice("ab"))

    def tick(self) -> None:
        self.now_ms += self.rng.choice((1, 1, 1, 40))
        self.manager.tick(self.now_ms, self.now_ms)
        if self.rng.random() < 0.7:
            self.process_pending()

    def step(self, *, truncates: bool = True) -> None:
        change = self.truncate if truncates else self.append
        self.rng.choice((self.append, self.append, self.append, change, self.move, self.tick, self.tick, self.tick))()

    def found(self) -> list[bytes]:
        found: list[bytes] = []
        offset = 0
        while offset < self.log.log_end_offset:
            read = self.log.read(offset, max_bytes=1 << 20)
            for buffer in read.records:
                found += [record.value or b"" for position, _ in batches(buffer) for record in decode_records(buffer, position)]
            offset = read.next_offset
        return found

    def directories(self) -> list[str]:
        return [path for path in "ab" if self.disk.exists(f"{path}/events-0")]


def finish_move(world: World) -> None:
    for _ in range(200):
        world.now_ms += 1
        world.manager.tick(world.now_ms, world.now_ms)
        world.process_pending()


@pytest.mark.slow
@pytest.mark.parametrize("part", range(4))
def test_kill_during_a_move_loses_nothing(part: int) -> None:
    moved = 0
    for seed in range(part * 10, part * 10 + 10):
        world = World(seed)
        for _ in range(6):
            for _ in range(world.rng.randint(1, 25)):
                world.step()
            world.unsure = world.values
            world.disk.operations_left = world.rng.randint(0, 30)
            try:
                for _ in range(60):
                    world.step()
            except Crash:
                pass
            world.disk.operations_left = None
            world.disk.kill()
            world.start()
            assert world.log.offline_reason is None, seed
            shorter, longer = sorted((world.values, world.unsure), key=len)  # A truncation removes one segment at a time.
            found = world.found()
            assert longer[: len(found)] == found and len(found) >= len(shorter), seed
            world.values = found
            finish_move(world)
            assert world.directories() == [world.where], seed
        moved += world.moved
    assert moved > 10


@pytest.mark.slow
@pytest.mark.parametrize("part", range(4))
def test_power_failure_during_a_move_keeps_durable_records(part: int) -> None:
    moved = 0
    for seed in range(part * 10, part * 10 + 10):
        world = World(1000 + seed)
        for _ in range(6):
            for _ in range(world.rng.randint(1, 25)):
                world.step(truncates=False)
            world.disk.operations_left = world.rng.randint(0, 30)
            durable = world.log.recovery_point
            try:
                for _ in range(60):
                    world.step(truncates=False)
                    durable = max(durable, world.log.recovery_point)  # Durable records stay durable across the move.
            except Crash:
                pass
            world.disk.operations_left = None
            known = max(world.values, world.unsure, key=len)
            world.disk.crash(world.rng)
            world.start()
            assert world.log.offline_reason is None, seed
            found = world.found()
            assert found == known[: len(found)], seed
            assert len(found) >= durable, seed
            world.values = world.unsure = found
            finish_move(world)
            assert world.directories() == [world.where], seed
        moved += world.moved
    assert moved > 10


def test_copy_follows_a_truncation_and_a_new_epoch() -> None:
    world = World(1)
    for _ in range(40):
        world.append()
    target = "b" if world.where == "a" else "a"
    world.manager.move(PLACE, target)
    world.manager.tick(1, 1)  # The copy catches up.
    world.log.truncate_to(30, Reason.DIVERGENCE)
    world.values = world.values[:30]
    world.epoch = 1
    for _ in range(10):
        world.append()
    finish_move(world)
    assert (world.where, world.found()) == (target, world.values)
    assert world.log.epochs.entries == [(0, 0), (1, 30)]


def test_move_keeps_a_log_start_offset_inside_a_batch() -> None:
    world = World(2)
    world.log.append_as_leader(bytearray(produced(*[b"%d" % number for number in range(10)])), leader_epoch=0, wall_ms=1000)
    world.log.advance_log_start(4)
    world.manager.move(PLACE, "b" if world.where == "a" else "a")
    finish_move(world)
    assert world.moved == 1
    assert (world.log.log_start_offset, world.log.log_end_offset) == (4, 10)


def test_earlier_checkpoint_of_the_target_does_not_replace_that_of_a_move() -> None:
    world = World(2)
    world.log.append_as_leader(bytearray(produced(*[b"%d" % number for number in range(10)])), leader_epoch=0, wall_ms=1000)
    world.log.advance_log_start(4)
    world.manager.checkpoint({KEY: 10})
    slow_writes = [output for output in world.manager.drain() if isinstance(output, Persist)]
    target = "b" if world.where == "a" else "a"
    world.manager.move(PLACE, target)
    finish_move(world)
    for persist in slow_writes:
        world.disk.persist(persist)
        world.manager.persisted(persist.token)
    assert b"events 0 4" in world.disk.read_file(f"{target}/log-start-offset-checkpoint")


@pytest.mark.parametrize("is_restored", [False, True])
def test_log_that_an_operator_has_moved_keeps_its_checkpointed_offsets(is_restored: bool) -> None:
    world = World(2)
    for _ in range(3):
        world.append()
        world.append()
        world.log.roll()
    source = world.log.directory
    first_segment = world.disk.read_file(f"{source}/{0:020}.log")
    world.log.advance_log_start(3)
    world.manager.checkpoint({KEY: 6})
    world.now_ms += 600_000
    finish_move(world)
    assert not world.disk.exists(f"{source}/{0:020}.log")
    world.manager.checkpoint({KEY: 6})
    finish_move(world)
    target = f"{'b' if world.where == 'a' else 'a'}/events-0"
    world.disk.kill()
    world.disk.rename(source, target)
    if is_restored:
        world.disk.replace_file(f"{target}/{0:020}.log", first_segment)
    world.start()
    assert (world.log.log_start_offset, world.log.damage.is_restored) == (0 if is_restored else 3, is_restored)
    assert world.manager.checkpointed_high_watermark(KEY) == 6
    assert world.log.recovery_point >= 4


@pytest.mark.parametrize("damage", ["directory removed", "generation removed", "none"])
def test_outdated_log_in_a_returning_directory_is_incomplete(damage: str) -> None:
    world = World(2)
    world.append()
    world.manager.verification.reported()
    world.manager.move(PLACE, "b" if world.where == "a" else "a")
    finish_move(world)
    former = world.where
    paths = (*world.disk.files_in(world.log.directory), f"{former}/log-bounds")
    former_files = {path: world.disk.read_file(path) for path in paths}
    world.manager.move(PLACE, "b" if former == "a" else "a")
    finish_move(world)
    world.append()
    current = world.log.directory
    world.disk.kill()
    world.disk.make_dir(f"{former}/events-0")
    for path, data in former_files.items():
        SimulatedFiles(world.disk).write(path, data)
    if damage == "directory removed":
        world.disk.delete(current)
    elif damage == "generation removed":
        world.disk.delete(f"{current}/generation")
    world.start()
    assert (KEY in world.manager.verification.incomplete) is (world.found() != world.values)
    assert damage != "none" or world.found() == world.values


def test_missing_log_that_the_metadata_assigns_to_a_directory_is_incomplete() -> None:
    """The log has moved to a disk that is gone, and the controller had not learned of that move."""
    world = World(2)
    world.append()
    world.manager.verification.reported()
    source = world.manager.placement.of(KEY)
    target = "b" if source.path == "a" else "a"
    world.manager.move(PLACE, target)
    finish_move(world)
    world.disk.kill()
    manager = LogManager(disk=world.disk, log_dirs=[source.path])
    manager.load(0)
    manager.create(KEY, "events", CONFIG, 0, directory_id=source.directory_id, is_new=False)
    assert KEY in manager.verification.incomplete


def test_log_from_a_time_with_one_directory_outranks_an_older_one_that_returns() -> None:
    world = World(2)
    world.append()
    world.manager.move(PLACE, "b" if world.where == "a" else "a")
    finish_move(world)
    world.shut_down(5)
    only = "b" if world.where == "a" else "a"
    world.manager = LogManager(disk=world.disk, log_dirs=[only])
    world.manager.load(0)
    world.manager.create(KEY, "events", CONFIG, 0)
    world.values = []
    world.append()
    world.append()
    world.shut_down(6)
    world.start()
    assert (world.where, world.found()) == (only, world.values)


def test_deletion_just_before_a_kill_survives_a_move_by_the_operator() -> None:
    world = World(2)
    world.append()
    world.append()
    world.manager.checkpoint({KEY: 2})
    world.process_pending()
    world.log.advance_log_start(1)
    world.disk.kill()
    world.disk.rename(world.log.directory, f"{'b' if world.where == 'a' else 'a'}/events-0")
    world.start()
    assert world.log.log_start_offset == 1


@pytest.mark.parametrize("is_graceful", [False, True])
def test_end_of_a_missing_log_is_remembered_while_another_directory_is_offline(is_graceful: bool) -> None:
    world = World(2)
    world.append()
    world.disk.kill()
    world.disk.delete(world.log.directory)
    world.disk.failing = ("b" if world.where == "a" else "a",)
    with pytest.raises(ApiError):
        world.start()
    world.manager.verification.reported()
    if is_graceful:
        world.shut_down(5)
    world.disk.kill()
    world.disk.failing = ()
    world.start()
    assert world.log.damage.expected_end_offset == 1


def test_copy_on_a_returning_disk_does_not_replace_the_source_that_has_continued(monkeypatch: pytest.MonkeyPatch) -> None:
    world = World(3)
    world.append()
    source, target = ("a", "b") if world.where == "a" else ("b", "a")
    replace_generation(world.disk, world.log.directory, Generation(broker_epoch=4))
    rename = world.disk.rename

    def crash_after_swap(path: str, new_path: str) -> None:
        rename(path, new_path)
        if new_path == f"{target}/events-0":
            raise Crash

    world.manager.move(PLACE, target)
    with monkeypatch.context() as patch:
        patch.setattr(world.disk, "rename", crash_after_swap)
        with pytest.raises(Crash):
            finish_move(world)
    world.disk.kill()
    world.disk.failing = (target,)
    world.start()
    world.append()
    world.shut_down(5)
    world.disk.kill()
    world.disk.failing = ()
    world.start()
    assert (world.where, world.found()) == (source, world.values)


def test_move_keeps_the_producer_state() -> None:
    world = World(3)
    batch = produced(b"once", producer_id=7, producer_epoch=0, base_sequence=0)
    world.log.append_as_leader(bytearray(batch), leader_epoch=0, wall_ms=1000)
    world.manager.move(PLACE, "b" if world.where == "a" else "a")
    finish_move(world)
    assert world.moved == 1
    assert world.log.append_as_leader(bytearray(batch), leader_epoch=0, wall_ms=1000).duplicate


@pytest.mark.parametrize("later_batches", [0, 1, 40])
@pytest.mark.parametrize("deletes_during_move", [False, True])
def test_moved_log_recognizes_the_retry_of_a_deleted_batch_after_a_kill(later_batches: int, deletes_during_move: bool) -> None:
    world = World(3)
    batch = produced(b"once", producer_id=7, producer_epoch=0, base_sequence=0)
    world.log.append_as_leader(bytearray(batch), leader_epoch=0, wall_ms=1000)
    world.values.append(b"once")
    for _ in range(later_batches):
        world.append()
    if not deletes_during_move:
        world.log.advance_log_start(1)
    world.manager.move(PLACE, "b" if world.where == "a" else "a")
    world.log.advance_log_start(1)
    finish_move(world)
    assert world.moved == 1
    world.disk.kill()
    world.start()
    assert world.log.append_as_leader(bytearray(batch), leader_epoch=world.epoch, wall_ms=1000).duplicate


@pytest.mark.parametrize("failing", ["source", "target"])
def test_move_ends_when_one_of_its_directories_fails(failing: str) -> None:
    world = World(4)
    for _ in range(20):
        world.append()
    source, target = ("a", "b") if world.where == "a" else ("b", "a")
    world.manager.move(PLACE, target)
    world.disk.failing = (source if failing == "source" else target,)
    with_errors: Sequence[type[Exception]] = (ApiError, DiskError)
    for _ in range(20):
        world.now_ms += 1
        try:
            world.manager.tick(world.now_ms, world.now_ms)
        except tuple(with_errors):
            pytest.fail("a tick never raises")
        for output in world.manager.drain():
            if isinstance(output, Persist):
                try:
                    world.disk.persist(output)
                    world.manager.persisted(output.token)
                except DiskError as error:
                    world.manager.persist_failed(output.token, error)
    assert not list(world.manager.moves)
    assert world.where == source
    assert (world.log.offline_reason is None) == (failing == "target")
    assert world.manager.failure is None


def test_new_topic_does_not_inherit_offsets_from_a_checkpoint_that_is_being_replaced() -> None:
    """The process is killed before the write that drops the old topic's offsets has reached the disk."""
    world = World(0)
    for _ in range(5):
        world.append()
    world.log.advance_log_start(5)
    world.manager.checkpoint({KEY: 5})
    world.process_pending()
    world.manager.delete(KEY, world.now_ms, Reason.TOPIC_DELETION)
    world.manager.checkpoint({})
    new_key = PartitionKey(TopicId(b"n" * 16), KEY.partition)
    world.manager.create(new_key, "events", CONFIG, world.now_ms).append_as_leader(bytearray(produced(b"new")), leader_epoch=0, wall_ms=0)
    world.disk.kill()
    manager = LogManager(disk=world.disk, log_dirs=["a", "b"])
    manager.load(0)
    log = manager.get(new_key)
    assert log is not None
    assert (log.log_start_offset, log.log_end_offset, manager.checkpointed_high_watermark(new_key)) == (0, 1, 0)


@pytest.mark.parametrize("has_moved", [False, True])
def test_replica_that_is_removed_from_a_failed_directory_and_added_again_keeps_its_new_log(has_moved: bool) -> None:
    """The same process has created both logs, and it could not delete the old one."""
    world = World(0)
    world.append()
    if has_moved:
        world.manager.move(PLACE, "b")
        finish_move(world)
    world.disk.failing = (world.where,)
    with pytest.raises(ApiError):
        world.append()
    world.manager.delete(KEY, world.now_ms, Reason.TOPIC_DELETION)
    world.manager.create(KEY, "events", CONFIG, world.now_ms).append_as_leader(bytearray(produced(b"new")), leader_epoch=1, wall_ms=0)
    world.disk.failing = ()
    world.disk.kill()
    world.start()
    assert world.found() == [b"new"]


def test_end_of_a_move_does_not_delete_a_new_log_in_the_old_place() -> None:
    """The topic is deleted and created again while the swap is being synced."""
    world = World(0)
    world.append()
    world.manager.move(PLACE, "b")
    while world.where == "a":
        world.process_pending()
        world.now_ms += 1
        world.manager.tick(world.now_ms, world.now_ms)
    world.manager.delete(KEY, world.now_ms, Reason.TOPIC_DELETION)
    log = world.manager.create(PartitionKey(TopicId(b"n" * 16), KEY.partition), "events", CONFIG, world.now_ms)
    finish_move(world)
    assert log.directory == "a/events-0"
    assert world.directories() == ["a"]


def test_appends_during_the_flush_of_a_copy_start_no_further_flushes() -> None:
    """On a slow disk, the flushes would otherwise arrive faster than they complete."""
    world = World(0)
    world.append()
    world.manager.move(PLACE, "b")
    started: list[Persist] = []
    for _ in range(20):
        world.now_ms += 1
        world.manager.tick(world.now_ms, world.now_ms)
        started += [output for output in world.manager.drain() if isinstance(output, Persist)]
        world.append()
    assert sum(any("-future/" in path for path in persist.syncs) for persist in started) == 1
    for persist in started:
        world.disk.persist(persist)
        world.manager.persisted(persist.token)
    finish_move(world)
    assert world.where == "b"
    assert world.found() == world.values


def test_cancelled_moves_do_not_queue_a_flush_each() -> None:
    """A flush cannot be cancelled, so all later fsyncs would wait for them."""
    world = World(0)
    world.append()
    world.process_pending()
    for _ in range(20):
        world.manager.move(PLACE, "a")
        world.manager.move(PLACE, "b")
        world.now_ms += 1
        world.manager.tick(world.now_ms, world.now_ms)
    flush_count = 0
    while started := [output for output in world.manager.drain() if isinstance(output, Persist)]:
        for persist in started:
            flush_count += any("-future/" in path for path in persist.syncs)
            world.disk.persist(persist)
            world.manager.persisted(persist.token)
    assert flush_count == 1
    finish_move(world)
    assert world.where == "b"
    assert world.found() == world.values


@pytest.mark.parametrize("loses_power", [False, True])
def test_moved_log_without_records_keeps_its_offsets(loses_power: bool) -> None:
    for seed in range(10):
        world = World(seed)
        world.append()
        world.log.truncate_fully_and_start_at(14, Reason.DIVERGENCE)
        world.manager.move(PLACE, "b" if world.where == "a" else "a")
        finish_move(world)
        assert world.moved == 1
        if loses_power:
            world.disk.crash(world.rng)
        else:
            world.disk.kill()
        world.start()
        assert (world.log.log_start_offset, world.log.log_end_offset, world.log.damage.is_in_doubt) == (14, 14, False)


def test_move_starts_again_if_its_source_restarts_at_a_lower_offset() -> None:
    """That happens to a follower after an unclean election."""
    world = World(0)
    world.log.truncate_fully_and_start_at(12, Reason.DIVERGENCE)
    world.manager.move(PLACE, "b" if world.where == "a" else "a")
    world.log.truncate_fully_and_start_at(0, Reason.DIVERGENCE)
    for _ in range(15):
        world.append()
    finish_move(world)
    assert (world.moved, world.log.log_start_offset) == (1, 0)
    assert world.found() == world.values


def test_moved_log_remembers_the_deleted_batch_of_a_producer_whose_later_batch_is_truncated() -> None:
    world = World(3)
    sent = [produced(b"value", producer_id=7, producer_epoch=0, base_sequence=sequence) for sequence in range(2)]
    for batch in (sent[0], produced(b"unrelated"), sent[1]):
        world.log.append_as_leader(bytearray(batch), leader_epoch=0, wall_ms=1000)
    world.log.advance_log_start(1)
    world.manager.move(PLACE, "b" if world.where == "a" else "a")
    finish_move(world)
    assert world.moved == 1
    world.log.truncate_to(2, Reason.DIVERGENCE)
    world.log.append_as_leader(bytearray(sent[0]), leader_epoch=1, wall_ms=1000)
    assert world.log.log_end_offset == 2


@pytest.mark.parametrize("aborts_before_move", [False, True])
def test_moved_log_knows_where_a_transaction_began_that_it_has_deleted_in_part(aborts_before_move: bool) -> None:
    """An operator may put the deleted segments back, and only the transaction index then tells that their records were aborted."""
    world = World(3)

    def write(producer_id: int, sequence: int) -> None:
        batch = produced(b"value", producer_id=producer_id, producer_epoch=0, base_sequence=sequence, is_transactional=True)
        world.log.append_as_leader(bytearray(batch), leader_epoch=0, wall_ms=1000)

    def abort(producer_id: int) -> None:
        marker = build_end_transaction_marker(
            producer_id=producer_id, producer_epoch=0, control_type=ControlType.ABORT, coordinator_epoch=0, timestamp=1000
        )
        world.log.append_as_leader(bytearray(marker), leader_epoch=0, wall_ms=1000, origin=AppendOrigin.COORDINATOR)

    for sequence in range(1 + KEPT_BATCHES):
        write(7, sequence)
    write(8, 0)
    abort(8)
    world.log.advance_log_start(1)
    if aborts_before_move:
        abort(7)
    world.manager.move(PLACE, "b" if world.where == "a" else "a")
    finish_move(world)
    if not aborts_before_move:
        abort(7)
    assert world.moved == 1
    assert [tuple(entry) for entry in world.log.aborted_transactions(1, 9)] == [(8, 6, 7, 0), (7, 0, 8, 9)]
