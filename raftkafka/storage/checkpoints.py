"""Codecs for the small text files of a log directory: offset checkpoints, leader epochs, partition metadata and the clean shutdown marker.

Invariants
- Decoding a corrupt file raises `CorruptRecord`. The caller rebuilds its content or treats it as unknown, and never uses a part of it.

Sources: Apache Kafka's file formats.
"""

from __future__ import annotations

import json
from collections.abc import Generator, Iterable, Sequence

from raftkafka.base.errors import CorruptRecord
from raftkafka.base.ids import TopicId, TopicPartition, id_from_text, id_to_text
from raftkafka.base.scheduler import run_to_completion

RECOVERY_POINT_FILE = "recovery-point-offset-checkpoint"
HIGH_WATERMARK_FILE = "replication-offset-checkpoint"
LOG_START_OFFSET_FILE = "log-start-offset-checkpoint"
CLEANER_OFFSET_FILE = "cleaner-offset-checkpoint"
LEADER_EPOCH_FILE = "leader-epoch-checkpoint"
PARTITION_METADATA_FILE = "partition.metadata"
OFFSET_GAPS_FILE = "offset-gaps"
"""An empty file that Apache Kafka does not have. It marks a log that may have offset gaps, because it or its leader's log was compacted.

A batch checksum does not cover the base offset. So in an unmarked log, recovery treats a gap in the unflushed data as corruption.
"""
COMPACTED_KEYS_FILE = "compacted-keys-offset"
"""A file that Apache Kafka does not have. The cleaner has used only records below this offset to remove older ones with the same keys.

The cleaner's checkpoint cannot show that, because it omits an unfinished round, and a broker that has scanned a log does not trust it.
"""
GENERATION_FILE = "generation"
"""A file that Apache Kafka does not have. It holds a log's `Generation`, and exists only on brokers with several log directories."""
CLEAN_SHUTDOWN_FILE = ".kafka_cleanshutdown"
VERSION = 0
LINES_PER_STEP = 500
LINE_US = 1
"""The estimated time to parse one line."""


def checkpoint_line(place: TopicPartition, offset: int) -> str:
    """Returns the line of an offset checkpoint file for one partition."""
    return f"{place.topic} {place.partition} {offset}"


def decode_offsets(data: bytes) -> dict[TopicPartition, int]:
    """Parses an offset checkpoint file."""
    return run_to_completion(decoding_offsets(data))


def decoding_offsets(data: bytes) -> Generator[int, None, dict[TopicPartition, int]]:
    """Like `decode_offsets`, but in steps, because the file has one line per log."""
    offsets: dict[TopicPartition, int] = {}
    for number, line in enumerate(_decode_lines(data)):
        try:
            topic, partition, offset = line.split(" ")
            offsets[TopicPartition(topic, int(partition))] = int(offset)
        except ValueError:
            raise CorruptRecord(f"{line!r} is not a line of an offset checkpoint") from None
        if number % LINES_PER_STEP == LINES_PER_STEP - 1:
            yield LINES_PER_STEP * LINE_US
    return offsets


def encode_leader_epochs(entries: Iterable[tuple[int, int]]) -> bytes:
    """Encodes a leader epoch checkpoint from (epoch, start offset) pairs, oldest first."""
    return encode_checkpoint_lines([f"{epoch} {start_offset}" for epoch, start_offset in entries])


def decode_leader_epochs(data: bytes) -> list[tuple[int, int]]:
    """Parses a leader epoch checkpoint into (epoch, start offset) pairs."""
    entries: list[tuple[int, int]] = []
    for line in _decode_lines(data):
        try:
            epoch, start_offset = line.split(" ")
            entries.append((int(epoch), int(start_offset)))
        except ValueError:
            raise CorruptRecord(f"{line!r} is not a line of a leader-epoch checkpoint") from None
    return entries


def encode_partition_metadata(topic_id: TopicId) -> bytes:
    """Encodes a `partition.metadata` file, which records the topic id of a partition directory."""
    return f"version: {VERSION}\ntopic_id: {id_to_text(topic_id)}".encode()


def decode_partition_metadata(data: bytes) -> TopicId:
    """Returns the topic id from a `partition.metadata` file."""
    fields = dict(line.partition(": ")[::2] for line in data.decode(errors="replace").splitlines())
    try:
        if int(fields["version"]) != VERSION:
            raise ValueError
        return TopicId(id_from_text(fields["topic_id"].strip()))
    except (KeyError, ValueError):
        raise CorruptRecord(f"{data!r} is not a partition.metadata file") from None


def encode_clean_shutdown(broker_epoch: int) -> bytes:
    """Encodes the clean shutdown marker, which asserts that all logs are durable and records the broker epoch."""
    return json.dumps({"version": VERSION, "brokerEpoch": broker_epoch}, separators=(",", ":")).encode()


def decode_clean_shutdown(data: bytes) -> int:
    """Returns the broker epoch from a clean shutdown marker."""
    try:
        return int(json.loads(data)["brokerEpoch"])
    except (ValueError, KeyError, TypeError):
        raise CorruptRecord(f"{data!r} is not a clean-shutdown marker") from None


def encode_checkpoint_lines(lines: Sequence[str]) -> bytes:
    """Encodes a checkpoint file: the version, the line count, and the lines."""
    return "\n".join([str(VERSION), str(len(lines)), *lines, ""]).encode()


def _decode_lines(data: bytes) -> list[str]:
    lines = data.decode(errors="replace").splitlines()
    try:
        version, count = int(lines[0]), int(lines[1])
    except (ValueError, IndexError):
        raise CorruptRecord("the checkpoint has no header") from None
    if version != VERSION or count != len(lines) - 2:
        raise CorruptRecord(f"invalid checkpoint: version {version}, with {len(lines) - 2} of {count} expected lines")
    return lines[2:]
