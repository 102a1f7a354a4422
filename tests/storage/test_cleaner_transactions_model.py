"""A model test of a compacted log against a list of its writes, under random transactions, cleaning, truncation and failures.

The model never compacts. A `read_committed` consumer must always build the same table from the log as from the model. Data below the high
watermark is flushed here, because a cluster would have it on other replicas.
"""

from __future__ import annotations

import contextlib
from typing import NamedTuple

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from raftkafka.config.broker import BrokerSettings
from raftkafka.storage.record_batch import ControlType
from raftkafka.storage.removal import Reason
from tests.storage.compact_world import DELETE_RETENTION_MS, CompactWorld, PowerFailure

PRODUCERS = (11, 12, 13)
NO_PRODUCER = -1


class Write(NamedTuple):
    """A record, in a transaction unless `producer_id` is `NO_PRODUCER`."""

    producer_id: int
    key: bytes
    value: bytes | None


class Marker(NamedTuple):
    producer_id: int
    control_type: ControlType


def outcome(entries: list[Write | Marker], offset: int) -> ControlType | None:
    """Returns how the transaction of an entry ended, or None if it is open. An entry outside of a transaction counts as committed."""
    producer_id = entries[offset].producer_id
    if producer_id == NO_PRODUCER:
        return ControlType.COMMIT
    return next((each.control_type for each in entries[offset:] if isinstance(each, Marker) and each.producer_id == producer_id), None)


def first_open_offset(entries: list[Write | Marker]) -> int:
    return next((offset for offset in range(len(entries)) if outcome(entries, offset) is None), len(entries))


def committed_table(entries: list[Write | Marker], end_offset: int) -> dict[bytes | None, bytes | None]:
    """Returns the table that the committed writes below `end_offset` build."""
    table: dict[bytes | None, bytes | None] = {
        entry.key: entry.value
        for offset, entry in enumerate(entries[:end_offset])
        if isinstance(entry, Write) and outcome(entries, offset) is ControlType.COMMIT
    }
    return {key: value for key, value in table.items() if value is not None}


class Run:
    """The log and its model. The index of an entry is its offset."""

    def __init__(self, *, key_memory_bytes: int) -> None:
        self.world = CompactWorld(cleaner=BrokerSettings(log_cleaner_backoff_ms=10, log_cleaner_dedupe_buffer_size=key_memory_bytes))
        self.world.high_watermark = self.high_watermark = 0
        self.entries: list[Write | Marker] = []

    def write(self, producer_id: int, key: bytes, deletes: bool) -> None:
        value = None if deletes else b"%d" % len(self.entries)
        entry = self.world.log.producers.get(producer_id)
        self.world.append(
            (key, value),
            producer_id=producer_id,
            producer_epoch=0 if entry is None else entry.producer_epoch,
            base_sequence=-1 if producer_id == NO_PRODUCER else 0 if entry is None else entry.last_sequence + 1,
            is_transactional=producer_id != NO_PRODUCER,
        )
        self.entries.append(Write(producer_id, key, value))

    def end(self, producer_id: int, control_type: ControlType, bumps_epoch: bool) -> None:
        entry = self.world.log.producers.get(producer_id)
        self.world.end_transaction(control_type, producer_id, producer_epoch=(0 if entry is None else entry.producer_epoch) + bumps_epoch)
        self.entries.append(Marker(producer_id, control_type))

    def end_all(self, control_type: ControlType, bumps_epoch: bool) -> None:
        for producer_id, _ in self.world.log.producers.open_transactions():
            self.end(producer_id, control_type, bumps_epoch)

    def roll(self) -> None:
        self.world.log.roll()

    def replicate(self, lag: int) -> None:
        self.world.high_watermark = self.high_watermark = max(self.high_watermark, len(self.entries) - lag)
        self.world.flush()

    def clean(self, after_ms: int) -> None:
        self.world.pass_time(after_ms)
        self.world.clean(roll=False)

    def clean_a_little(self, parts: int) -> None:
        for _ in range(parts):
            self.world.pass_time(5)

    def truncate(self) -> None:
        self.world.log.truncate_to(self.high_watermark, Reason.DIVERGENCE)
        del self.entries[self.high_watermark :]
        self.world.pass_time(1)

    def restart(self, gracefully: bool) -> None:
        if gracefully:
            self.world.shut_down_cleanly()
        else:
            self.world.restart()

    def lose_power(self, operation: int, seed: int) -> None:
        self.world.disk.left = operation
        with contextlib.suppress(PowerFailure):
            self.world.clean()
        self.world.lose_power(seed)
        assert self.world.log.log_end_offset >= self.high_watermark
        del self.entries[self.world.log.log_end_offset :]

    def check(self) -> None:
        """Checks that the table matches the model up to the last stable offset, and that no open transaction lies below that offset."""
        assert self.world.log.log_end_offset == len(self.entries)
        stable_offset = self.world.log.last_stable_offset(self.high_watermark)
        assert first_open_offset(self.entries[: self.high_watermark]) <= stable_offset <= first_open_offset(self.entries)
        assert self.world.committed_values() == committed_table(self.entries, stable_offset)

    def check_new_follower(self) -> None:
        """Checks that a new follower has the same table after it replicates the log, and again after it compacts its own."""
        follower = CompactWorld()
        for batch in self.world.batches():
            follower.log.append_as_follower(batch)
        expected = committed_table(self.entries, first_open_offset(self.entries))
        assert follower.committed_values() == expected
        follower.clean()
        assert follower.committed_values() == expected


def step(name: str, *arguments: st.SearchStrategy[object]) -> st.SearchStrategy[tuple[object, ...]]:
    return st.tuples(st.just(name), *arguments)


CONTROL_TYPES = st.sampled_from((ControlType.ABORT, ControlType.COMMIT))
WRITE = step(
    "write", st.sampled_from((*PRODUCERS, NO_PRODUCER)), st.sampled_from((b"a", b"b", b"c")), st.sampled_from((False, False, True))
)
END = step("end", st.sampled_from(PRODUCERS), CONTROL_TYPES, st.booleans())
FAULT = st.one_of(step("truncate"), step("restart", st.booleans()), step("lose_power", st.integers(0, 40), st.integers(0, 10_000)))
ROUND = st.tuples(
    st.lists(st.one_of(WRITE, END, step("roll")), min_size=3, max_size=8),
    st.lists(st.one_of(step("roll"), step("end_all", CONTROL_TYPES, st.booleans())), min_size=1, max_size=3),
    st.lists(step("replicate", st.sampled_from((0, 0, 1, 2))), min_size=1, max_size=1),
    st.lists(
        st.one_of(step("clean", st.sampled_from((0, DELETE_RETENTION_MS))), step("clean_a_little", st.integers(1, 6)), FAULT),
        min_size=1,
        max_size=3,
    ),
)
"""Writes, markers, replication, and then cleaning or faults. Steps in uniformly random order rarely give the cleaner anything to do."""


@pytest.mark.slow
@settings(phases=(Phase.explicit, Phase.generate))  # shrinking takes minutes
@given(rounds=st.lists(ROUND, min_size=2, max_size=8), key_memory_bytes=st.sampled_from((1 << 20, 200)))
def test_a_read_committed_consumer_ends_with_the_committed_value_of_every_key(
    rounds: list[tuple[list[tuple[object, ...]], ...]], key_memory_bytes: int
) -> None:
    run = Run(key_memory_bytes=key_memory_bytes)
    for name, *arguments in (each for parts in rounds for part in parts for each in part):
        getattr(run, str(name))(*arguments)
        run.check()
    run.check_new_follower()
