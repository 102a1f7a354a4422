"""Validates the batches that clients send to a leader, and rewrites a batch in the rare cases that require it.

Invariants
- The leader checks every record before storing it (see `record_walk.py`). Consumers, the cleaner and timestamp lookups read whatever is in
  the log, and only the produce path can report an error to the client. Followers copy the leader's batches without checking the records.
- The header of a stored batch has the true max timestamp of its records. Some clients do not set it, but retention, timestamp lookups and
  producer expiration depend on it.
- The content of the records never changes. A batch is re-encoded only to apply the topic's compression or to correct its offset deltas.

Sources: KIP-32 (timestamps), KIP-98 (producer fields), KIP-467 (per-record errors), KIP-937 (timestamp limits). The checks and error codes
follow Apache Kafka 4.3.1. Where Apache Kafka returns UNKNOWN_SERVER_ERROR, as for corrupt compressed data, this module returns
INVALID_RECORD.
"""

from __future__ import annotations

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import ApiError, BatchDefect, CorruptRecord, ErrorCode, RecordError
from raftkafka.config.definition import LONG_MAX
from raftkafka.config.topic import LogConfig
from raftkafka.storage.batches.compression import COMPRESSION_BY_NAME, Compression, compress, inflate
from raftkafka.storage.batches.keyed_records import keyed_records, with_consecutive_offsets
from raftkafka.storage.batches.record_walk import WalkedRecords, time_deltas, walk_records
from raftkafka.storage.producers import AppendOrigin
from raftkafka.storage.record_batch import (
    COMPRESSION_MASK,
    CONTROL_FLAG,
    DELETE_HORIZON_FLAG,
    HEADER_SIZE,
    LENGTH_OVERHEAD,
    LOG_APPEND_TIME_FLAG,
    MAGIC,
    NO_PRODUCER_EPOCH,
    NO_TIMESTAMP,
    TRANSACTIONAL_FLAG,
    BatchHeader,
    crc_matches,
    read_header,
    record_time,
    with_header,
)

MIN_INFLATED_BYTES = 16 << 20
INFLATED_TO_MESSAGE = 4
"""The records of a compressed batch may expand to 16 MiB or four times `max.message.bytes`, whichever is larger."""
MIN_RECORDS = 150_000
MIN_RECORD_BYTES = 7
"""A compressed batch may have 150,000 records or as many as fit uncompressed in `max.message.bytes`, whichever is more."""
MAX_SAFE_TIMESTAMP = 1 << 62
"""Adding a timestamp and a delta that are both below this value cannot overflow."""


def read_produced_batch(records: Buffer, config: LogConfig, origin: AppendOrigin) -> BatchHeader:
    """Returns the header of the single batch in `records`. Raises `ApiError` if it is corrupt, too large or not allowed for this origin.

    A partial second batch may follow. It is discarded.
    """
    size = len(records)
    if size < HEADER_SIZE:
        raise ApiError(ErrorCode.INVALID_RECORD if size == 0 else ErrorCode.CORRUPT_MESSAGE, f"{size} bytes are not a record batch")
    header = read_header(records)
    whole = header.batch_length + LENGTH_OVERHEAD
    if header.magic != MAGIC or whole != size:
        _check_framing(records, header, whole)
    _check_size(whole, config)
    if not crc_matches(records, header):
        raise ApiError(ErrorCode.CORRUPT_MESSAGE, "The checksum of the record batch is wrong", defect=BatchDefect.CHECKSUM)
    if header.record_count <= 0 or header.last_offset_delta != header.record_count - 1:
        text = f"The batch has {header.record_count} records but its last offset delta is {header.last_offset_delta}"
        raise ApiError(ErrorCode.INVALID_RECORD, text, defect=BatchDefect.NUMBERS)
    if origin is AppendOrigin.CLIENT:
        _check_client_fields(header)
    return header


def checked_batch(
    records: Buffer,
    header: BatchHeader,
    config: LogConfig,
    origin: AppendOrigin,
    *,
    wall_ms: int,
    partition_name: str,
    unsafe_keep_max_timestamp: bool = False,
) -> Buffer:
    """Returns the batch to store: the original, or a copy with the fewest changes that the topic and the records require.

    Raises `ApiError` if a client's records do not match the header, have an invalid timestamp, or lack a key in a compacted topic.
    `unsafe_keep_max_timestamp` breaks a safety rule: the header keeps the max timestamp that the client wrote.
    """
    codec = header.attributes & COMPRESSION_MASK
    target = codec if config.compression_type == "producer" else COMPRESSION_BY_NAME[config.compression_type]
    if header.attributes & CONTROL_FLAG or (origin is not AppendOrigin.CLIENT and target == codec):
        return records  # This broker built the batch itself.
    whole = header.batch_length + LENGTH_OVERHEAD
    if whole < len(records):
        records = memoryview(records)[:whole]
    payload = memoryview(records)[HEADER_SIZE:]
    try:
        plain = _inflated(payload, Compression(codec), header.record_count, config) if codec else bytes(payload)
        walked = walk_records(plain, header.record_count)
    except CorruptRecord as error:
        raise ApiError(ErrorCode.INVALID_RECORD, f"The batch is damaged: {error}") from None
    max_timestamp = _latest_time(plain, header, walked)
    if origin is AppendOrigin.CLIENT and _may_be_invalid(header, config, walked, max_timestamp, wall_ms):
        _check_records(plain, header, config, wall_ms=wall_ms, partition_name=partition_name)
    if unsafe_keep_max_timestamp:
        max_timestamp = header.max_timestamp
    attributes = header.attributes & ~(LOG_APPEND_TIME_FLAG | DELETE_HORIZON_FLAG | COMPRESSION_MASK) | target
    if target == codec and walked.has_consecutive_offsets:
        if attributes == header.attributes and max_timestamp == header.max_timestamp:
            return records
        return with_header(payload, header._replace(attributes=attributes, max_timestamp=max_timestamp))
    level = None if config.compression_type == "producer" else config.compression_level(config.compression_type)
    packed = compress(Compression(target), plain if walked.has_consecutive_offsets else with_consecutive_offsets(plain, header), level)
    _check_size(HEADER_SIZE + len(packed), config)
    return with_header(packed, header._replace(attributes=attributes, max_timestamp=max_timestamp))


def _check_size(size_bytes: int, config: LogConfig) -> None:
    if size_bytes > config.max_message_bytes:
        raise ApiError(
            ErrorCode.MESSAGE_TOO_LARGE,
            f"The record batch size is {size_bytes} bytes, which exceeds the maximum configured value of {config.max_message_bytes}",
            defect=BatchDefect.SIZE,
        )
    if size_bytes > config.segment_bytes:
        raise ApiError(
            ErrorCode.RECORD_LIST_TOO_LARGE,
            f"The record batch size is {size_bytes} bytes, which exceeds the maximum configured segment size of {config.segment_bytes}",
            defect=BatchDefect.SIZE,
        )


def _inflated(payload: Buffer, codec: Compression, record_count: int, config: LogConfig) -> bytes:
    """Decompresses the records. A few bytes can expand to any size or record count, so both are limited.

    The error is MESSAGE_TOO_LARGE, which makes Kafka's producer split the batch and retry.
    """
    limit_records = max(MIN_RECORDS, config.max_message_bytes // MIN_RECORD_BYTES)
    if record_count > limit_records:
        raise ApiError(ErrorCode.MESSAGE_TOO_LARGE, f"The batch has {record_count} records, more than {limit_records}")
    limit_bytes = max(MIN_INFLATED_BYTES, INFLATED_TO_MESSAGE * config.max_message_bytes)
    plain = inflate(codec, payload, limit_bytes)
    if plain is None:
        raise ApiError(ErrorCode.MESSAGE_TOO_LARGE, f"The records of the batch take more than {limit_bytes} bytes without compression")
    return plain


def _check_framing(records: Buffer, header: BatchHeader, whole: int) -> None:
    if whole < HEADER_SIZE or header.magic > MAGIC:
        defect = BatchDefect.MAGIC if header.magic > MAGIC else None
        raise ApiError(
            ErrorCode.CORRUPT_MESSAGE, f"Invalid record batch header: size {whole} bytes, magic version {header.magic}", defect=defect
        )
    if whole > len(records):
        raise ApiError(ErrorCode.CORRUPT_MESSAGE, f"The record batch claims {whole} bytes, but there are {len(records)}")
    if header.magic != MAGIC:
        raise ApiError(
            ErrorCode.INVALID_RECORD, f"Record batches must have magic version {MAGIC}, not {header.magic}", defect=BatchDefect.MAGIC
        )
    if len(records) - whole >= HEADER_SIZE and read_header(records, whole).size_bytes <= len(records) - whole:
        raise ApiError(ErrorCode.INVALID_RECORD, "A partition's records must be exactly one record batch")


def _check_client_fields(header: BatchHeader) -> None:
    if header.base_offset != 0:
        text = f"The base offset of a produced batch must be 0, not {header.base_offset}"
        raise ApiError(ErrorCode.INVALID_RECORD, text, defect=BatchDefect.NUMBERS)
    if header.attributes & CONTROL_FLAG:
        raise ApiError(ErrorCode.INVALID_RECORD, "Clients are not allowed to write control records")
    if header.compression_id > Compression.ZSTD:
        raise ApiError(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, f"Unknown compression {header.compression_id}")
    if header.producer_id >= 0:
        if header.base_sequence < 0:
            text = f"Invalid sequence {header.base_sequence} of producer {header.producer_id}"
            raise ApiError(ErrorCode.INVALID_RECORD, text, defect=BatchDefect.NUMBERS)
        if header.producer_epoch < NO_PRODUCER_EPOCH:
            raise ApiError(ErrorCode.INVALID_PRODUCER_EPOCH, f"Invalid epoch {header.producer_epoch} of producer {header.producer_id}")
    elif header.attributes & TRANSACTIONAL_FLAG:
        raise ApiError(ErrorCode.INVALID_RECORD, "A transactional batch must have a producer id")


def _latest_time(plain: bytes, header: BatchHeader, walked: WalkedRecords) -> int:
    """Returns the max timestamp computed from the records. A timestamp before 1970 counts as no timestamp."""
    if walked.latest >= 0 and NO_TIMESTAMP <= header.base_timestamp < MAX_SAFE_TIMESTAMP and not walked.has_huge_delta:
        return header.base_timestamp + (walked.latest >> 1)
    return max(NO_TIMESTAMP, *(record_time(header.base_timestamp, delta) for delta in time_deltas(plain, header.record_count)))


def _may_be_invalid(header: BatchHeader, config: LogConfig, walked: WalkedRecords, max_timestamp: int, wall_ms: int) -> bool:
    """Returns whether any record might violate the topic's limits. Only then are the records checked individually."""
    if header.attributes & LOG_APPEND_TIME_FLAG or (config.compact and walked.lacks_key):
        return True
    return not config.uses_append_time and (
        max_timestamp > wall_ms + config.message_timestamp_after_max_ms
        or config.message_timestamp_before_max_ms != LONG_MAX
        or walked.has_huge_delta
        or not -MAX_SAFE_TIMESTAMP < header.base_timestamp < MAX_SAFE_TIMESTAMP
    )


def _check_records(plain: bytes, header: BatchHeader, config: LogConfig, *, wall_ms: int, partition_name: str) -> None:
    """Raises `ApiError`, with per-record errors, if any record violates the topic's limits."""
    sets_append_time = header.attributes & LOG_APPEND_TIME_FLAG != 0
    errors: list[RecordError] = []
    has_timestamp_error = False
    for index, record in enumerate(keyed_records(plain, header)):
        if config.compact and record.key is None:
            text = f"Compacted topic cannot accept message without key in topic partition {partition_name}"
            errors.append(RecordError(index, text))
            continue
        timestamp = header.max_timestamp if sets_append_time else record_time(header.base_timestamp, record.timestamp_delta)
        timestamp_error = _timestamp_error(timestamp, index, config, wall_ms, sets_append_time=sets_append_time)
        if timestamp_error is not None:
            errors.append(RecordError(index, timestamp_error))
            has_timestamp_error = True
    if has_timestamp_error:
        text = "One or more records have been rejected due to invalid timestamp"
        raise ApiError(ErrorCode.INVALID_TIMESTAMP, text, record_errors=errors)
    if errors:
        first = ", ".join(f"RecordError(batchIndex={error.batch_index}, message='{error.message}')" for error in errors[:3])
        text = f"One or more records have been rejected due to {len(errors)} record errors in total, "
        text += f"and only showing the first three errors at most: [{first}]"
        raise ApiError(ErrorCode.INVALID_RECORD, text, record_errors=errors, defect=BatchDefect.NO_KEY)


def _timestamp_error(timestamp: int, index: int, config: LogConfig, wall_ms: int, *, sets_append_time: bool) -> str | None:
    """Returns the error message for an invalid record timestamp, or None if it is valid."""
    if not config.uses_append_time and timestamp != NO_TIMESTAMP:
        earliest = wall_ms - config.message_timestamp_before_max_ms
        latest = wall_ms + config.message_timestamp_after_max_ms
        if earliest <= timestamp <= latest:
            return None
        return (
            f"Timestamp {timestamp} of message with offset {index} is out of range. The timestamp should be within [{earliest}, {latest}]"
        )
    if sets_append_time:
        return f"Invalid timestamp type in message with offset {index}. Producer should not set timestamp type to LogAppendTime."
    return None
