"""What a leader checks of a batch that a client sends, and the rare cases in which it must write it anew.

Invariants
- Every record that a client sends is walked over before it is stored (`record_walk`): consumers, the cleaner and look-ups by time read
  whatever is in a log, and only here can somebody be told. Followers copy what a leader has, and do not look again.
- The header of a stored batch names the latest time of its records. Some clients leave it out, and retention, look-ups by time and what is
  known of producers go by it.
- The records themselves are never changed. What is written anew is their batch: in the topic's own compression, or with the offsets counted
  right.

Sources: KIP-32 (timestamps), KIP-98 (producer fields), KIP-467 (errors of single records), KIP-937 (timestamps of the future and the
past). What is refused, and with which code, follows Apache Kafka 4.3.1; where that one fails for a reason it did not foresee
(UNKNOWN_SERVER_ERROR), such as damaged compressed data, this is INVALID_RECORD.
"""

from __future__ import annotations

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import ApiError, CorruptRecord, ErrorCode, Flaw, RecordError
from raftkafka.storage.compression import COMPRESSION_BY_NAME, Compression, compress, inflate
from raftkafka.storage.config import LONG_MAX, LogConfig, TimestampType
from raftkafka.storage.keyed_records import keyed_records, numbered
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
from raftkafka.storage.record_walk import WalkedRecords, time_deltas, walk_records

MIN_INFLATED_BYTES = 16 << 20
INFLATED_TO_MESSAGE = 4
"""The records of a compressed batch may take 16 MiB, or four times `max.message.bytes` where that is more."""
MIN_RECORDS = 150_000
MIN_RECORD_BYTES = 7
"""A compressed batch may have 150,000 records, or as many as `max.message.bytes` hold without compression where that is more."""
SENSIBLE_TIME = 1 << 62
"""Sums of times and differences below this do not overflow."""


def read_produced_batch(records: Buffer, config: LogConfig, origin: AppendOrigin) -> BatchHeader:
    """The header of the one batch that `records` must hold; refuses what is damaged, too large, or not for this origin to write.

    A part of another batch may follow, which nobody gets to see.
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
        raise ApiError(ErrorCode.CORRUPT_MESSAGE, "The checksum of the record batch is wrong", flaw=Flaw.CHECKSUM)
    if header.record_count <= 0 or header.last_offset_delta != header.record_count - 1:
        text = f"The batch has {header.record_count} records but its last offset delta is {header.last_offset_delta}"
        raise ApiError(ErrorCode.INVALID_RECORD, text, flaw=Flaw.NUMBERS)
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
    """The batch as it is to be stored: as it is, or changed as little as the topic and its records ask for.

    Without `names_latest_time` its header keeps what the client has written there (a rule is broken).

    Refuses a client's batch whose records are not what the header says, untimely, or without the key that a compacted topic needs.
    """
    codec = header.attributes & COMPRESSION_MASK
    target = codec if config.compression_type == "producer" else COMPRESSION_BY_NAME[config.compression_type]
    if header.attributes & CONTROL_FLAG or (origin is not AppendOrigin.CLIENT and target == codec):
        return records  # written by this broker itself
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
    if origin is AppendOrigin.CLIENT and _may_be_refused(header, config, walked, max_timestamp, wall_ms):
        _refuse_records(plain, header, config, wall_ms=wall_ms, partition_name=partition_name)
    if unsafe_keep_max_timestamp:
        max_timestamp = header.max_timestamp
    attributes = header.attributes & ~(LOG_APPEND_TIME_FLAG | DELETE_HORIZON_FLAG | COMPRESSION_MASK) | target
    if target == codec and walked.is_numbered:
        if attributes == header.attributes and max_timestamp == header.max_timestamp:
            return records
        return with_header(payload, header._replace(attributes=attributes, max_timestamp=max_timestamp))
    level = None if config.compression_type == "producer" else config.compression_level(config.compression_type)
    packed = compress(Compression(target), plain if walked.is_numbered else numbered(plain, header), level)
    _check_size(HEADER_SIZE + len(packed), config)
    return with_header(packed, header._replace(attributes=attributes, max_timestamp=max_timestamp))


def _check_size(size_bytes: int, config: LogConfig) -> None:
    if size_bytes > config.max_message_bytes:
        raise ApiError(
            ErrorCode.MESSAGE_TOO_LARGE,
            f"The record batch size is {size_bytes} bytes, which exceeds the maximum configured value of {config.max_message_bytes}",
            flaw=Flaw.SIZE,
        )
    if size_bytes > config.segment_bytes:
        raise ApiError(
            ErrorCode.RECORD_LIST_TOO_LARGE,
            f"The record batch size is {size_bytes} bytes, which exceeds the maximum configured segment size of {config.segment_bytes}",
            flaw=Flaw.SIZE,
        )


def _inflated(payload: Buffer, codec: Compression, record_count: int, config: LogConfig) -> bytes:
    """The records, decompressed. A few bytes may stand for any number of zeros, or of records: what would take too long is refused.

    With MESSAGE_TOO_LARGE, at which Kafka's producer divides its batch and sends the parts.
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
        flaw = Flaw.MAGIC if header.magic > MAGIC else None
        raise ApiError(ErrorCode.CORRUPT_MESSAGE, f"No batch has {whole} bytes and magic version {header.magic}", flaw=flaw)
    if whole > len(records):
        raise ApiError(ErrorCode.CORRUPT_MESSAGE, f"The record batch claims {whole} bytes, but there are {len(records)}")
    if header.magic != MAGIC:
        raise ApiError(ErrorCode.INVALID_RECORD, f"Record batches must have magic version {MAGIC}, not {header.magic}", flaw=Flaw.MAGIC)
    if len(records) - whole >= HEADER_SIZE and read_header(records, whole).size_bytes <= len(records) - whole:
        raise ApiError(ErrorCode.INVALID_RECORD, "A partition's records must be exactly one record batch")


def _check_client_fields(header: BatchHeader) -> None:
    if header.base_offset != 0:
        text = f"The base offset of a produced batch must be 0, not {header.base_offset}"
        raise ApiError(ErrorCode.INVALID_RECORD, text, flaw=Flaw.NUMBERS)
    if header.attributes & CONTROL_FLAG:
        raise ApiError(ErrorCode.INVALID_RECORD, "Clients are not allowed to write control records")
    if header.compression_id > Compression.ZSTD:
        raise ApiError(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, f"Unknown compression {header.compression_id}")
    if header.producer_id >= 0:
        if header.base_sequence < 0:
            text = f"Invalid sequence {header.base_sequence} of producer {header.producer_id}"
            raise ApiError(ErrorCode.INVALID_RECORD, text, flaw=Flaw.NUMBERS)
        if header.producer_epoch < NO_PRODUCER_EPOCH:
            raise ApiError(ErrorCode.INVALID_PRODUCER_EPOCH, f"Invalid epoch {header.producer_epoch} of producer {header.producer_id}")
    elif header.attributes & TRANSACTIONAL_FLAG:
        raise ApiError(ErrorCode.INVALID_RECORD, "A transactional batch must have a producer id")


def _latest_time(plain: bytes, header: BatchHeader, walked: WalkedRecords) -> int:
    """The latest time of the records, by their own words; a time before 1970 is none."""
    if walked.latest >= 0 and NO_TIMESTAMP <= header.base_timestamp < SENSIBLE_TIME and not walked.has_huge_delta:
        return header.base_timestamp + (walked.latest >> 1)
    return max(NO_TIMESTAMP, *(record_time(header.base_timestamp, delta) for delta in time_deltas(plain, header.record_count)))


def _may_be_refused(header: BatchHeader, config: LogConfig, walked: WalkedRecords, max_timestamp: int, wall_ms: int) -> bool:
    """Whether the topic may not take some of the records: only then are they looked at one by one."""
    if header.attributes & LOG_APPEND_TIME_FLAG or (config.compact and walked.lacks_key):
        return True
    return config.timestamp_type is TimestampType.CREATE_TIME and (
        max_timestamp > wall_ms + config.after_max_ms
        or config.before_max_ms != LONG_MAX
        or walked.has_huge_delta
        or not -SENSIBLE_TIME < header.base_timestamp < SENSIBLE_TIME
    )


def _refuse_records(plain: bytes, header: BatchHeader, config: LogConfig, *, wall_ms: int, partition_name: str) -> None:
    """Refuses a batch with records that the topic does not take, and names them."""
    sets_append_time = header.attributes & LOG_APPEND_TIME_FLAG != 0
    errors: list[RecordError] = []
    of_time = False
    for index, record in enumerate(keyed_records(plain, header)):
        if config.compact and record.key is None:
            text = f"Compacted topic cannot accept message without key in topic partition {partition_name}"
            errors.append(RecordError(index, text))
            continue
        timestamp = header.max_timestamp if sets_append_time else record_time(header.base_timestamp, record.timestamp_delta)
        untimely = _untimely(timestamp, index, config, wall_ms, sets_append_time=sets_append_time)
        if untimely is not None:
            errors.append(RecordError(index, untimely))
            of_time = True
    if of_time:
        text = "One or more records have been rejected due to invalid timestamp"
        raise ApiError(ErrorCode.INVALID_TIMESTAMP, text, record_errors=errors)
    if errors:
        first = ", ".join(f"RecordError(batchIndex={error.batch_index}, message='{error.message}')" for error in errors[:3])
        text = f"One or more records have been rejected due to {len(errors)} record errors in total, "
        text += f"and only showing the first three errors at most: [{first}]"
        raise ApiError(ErrorCode.INVALID_RECORD, text, record_errors=errors, flaw=Flaw.NO_KEY)


def _untimely(timestamp: int, index: int, config: LogConfig, wall_ms: int, *, sets_append_time: bool) -> str | None:
    """What is wrong with the time of a record, if anything is."""
    if config.timestamp_type is TimestampType.CREATE_TIME and timestamp != NO_TIMESTAMP:
        earliest, latest = wall_ms - config.before_max_ms, wall_ms + config.after_max_ms
        if earliest <= timestamp <= latest:
            return None
        return (
            f"Timestamp {timestamp} of message with offset {index} is out of range. The timestamp should be within [{earliest}, {latest}]"
        )
    if sets_append_time:
        return f"Invalid timestamp type in message with offset {index}. Producer should not set timestamp type to LogAppendTime."
    return None
