"""`kafka-dump-log`: prints the contents of log segments, indexes, producer snapshots and the metadata log.

Start with `dump.py`, which selects `segments.py`, `indexes.py` or `raft_files.py` by file name.

Where Apache Kafka's tool prints a stack trace, this tool prints only the message. Two outputs differ from Apache Kafka's: the files of our
metadata log, and `DefaultDecoder`, which prints bytes in hexadecimal instead of a Java object's address.

Not implemented: --remote-log-metadata-decoder (the topic does not exist here); custom decoders; the fields of Apache Kafka's metadata
records (their type and version are printed); batches older than format version 2.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from raftkafka.base.errors import CorruptRecord, DecodeError
from raftkafka.base.formats import NewerFormat
from raftkafka.tools.command_line.options import OptionParser, Options, flag, value
from raftkafka.tools.coordinator_json import KEY_CLASSES, SHARE_STATE_KEY_CLASSES, TRANSACTION_KEY_CLASSES
from raftkafka.tools.dump_log import decoders
from raftkafka.tools.dump_log.dump import DEFAULT_MAX_MESSAGE_BYTES, DumpPlan, dump_files
from raftkafka.tools.dump_log.segments import NO_LIMIT, SegmentView
from raftkafka.tools.errors import ToolError

PARSER = OptionParser(
    script="kafka-dump-log",
    summary=("Print and verify the contents of log segments, indexes and snapshots."),
    examples=(
        "kafka-dump-log.sh --print-data-log --files data/hello.kafka-0/00000000000000000000.log",
        "kafka-dump-log.sh --offsets-decoder --files data/__consumer_offsets-10/00000000000000000000.log",
        "kafka-dump-log.sh --cluster-metadata-decoder --files data/__cluster_metadata-0/snapshot",
    ),
    options=(
        flag("cluster-metadata-decoder", "Decode the records of the cluster metadata log."),
        flag(
            "deep-iteration",
            "Print every record, not only the batches. --print-data-log implies this.",
        ),
        value(
            "files",
            "REQUIRED: The files to dump, separated by commas.",
            argument="file1, file2, ...",
        ),
        flag("index-sanity-check", "Run only a quick sanity check of each index."),
        value(
            "key-decoder-class",
            "The decoder for keys: Kafka's StringDecoder, IntegerDecoder, LongDecoder or DefaultDecoder.",
            argument="class",
            default=decoders.DEFAULT_DECODER,
            optional_argument=True,
        ),
        value("max-bytes", "Read at most this many bytes of each segment.", argument="size", default=NO_LIMIT),
        value(
            "max-message-size",
            "The largest batch size to expect when verifying an offset index.",
            argument="size",
            default=DEFAULT_MAX_MESSAGE_BYTES,
        ),
        flag("offsets-decoder", "Decode the records of __consumer_offsets."),
        flag(
            "print-data-log",
            "Print keys and values. Every decoder option implies this.",
        ),
        flag("remote-log-metadata-decoder", "Not supported: raftkafka has no tiered storage."),
        flag("share-group-state-decoder", "Decode the records of __share_group_state."),
        flag("skip-record-metadata", "Omit the offset, timestamp and sizes of each record, and omit control records."),
        flag("transaction-log-decoder", "Decode the records of __transaction_state."),
        value(
            "value-decoder-class",
            "The decoder for values; see --key-decoder-class.",
            argument="class",
            default=decoders.DEFAULT_DECODER,
            optional_argument=True,
        ),
        flag("verify-index-only", "Verify each index against its segment without printing the entries."),
    ),
)

_DECODER_OPTIONS = (
    "offsets-decoder",
    "transaction-log-decoder",
    "share-group-state-decoder",
    "cluster-metadata-decoder",
    "value-decoder-class",
    "key-decoder-class",
)


def main(arguments: Sequence[str]) -> int:
    """Dumps the files. The tool fails with exit code 1 if a file cannot be read."""
    options = PARSER.parse(arguments)
    options.require("files")
    if options.has("remote-log-metadata-decoder"):
        raise ToolError("--remote-log-metadata-decoder is not supported by this tool.")
    contents = options.has("print-data-log") or any(options.has(name) for name in _DECODER_OPTIONS)
    plan = DumpPlan(
        view=SegmentView(
            deep=contents or options.has("deep-iteration"),
            contents=contents,
            skip_record_metadata=options.has("skip-record-metadata"),
            max_bytes=options.number("max-bytes") or 0,
            decoder=_decoder(options),
        ),
        sanity_only=options.has("index-sanity-check"),
        verify_only=options.has("verify-index-only"),
        max_message_bytes=options.number("max-message-size") or 0,
    )
    try:
        dump_files(options.required("files").split(","), plan)
    except (CorruptRecord, DecodeError, NewerFormat) as error:
        raise ToolError(str(error)) from None
    return 0


def _decoder(options: Options) -> decoders.RecordDecoder:
    if options.has("offsets-decoder"):
        return partial(decoders.decode_coordinator_record, KEY_CLASSES)
    if options.has("transaction-log-decoder"):
        return partial(decoders.decode_coordinator_record, TRANSACTION_KEY_CLASSES)
    if options.has("share-group-state-decoder"):
        return partial(decoders.decode_coordinator_record, SHARE_STATE_KEY_CLASSES)
    if options.has("cluster-metadata-decoder"):
        return decoders.decode_kraft_metadata
    return decoders.plain_decoder(_field_decoder(options, "key-decoder-class"), _field_decoder(options, "value-decoder-class"))


def _field_decoder(options: Options, name: str) -> decoders.FieldDecoder:
    return decoders.field_decoder(options.text(name) or decoders.DEFAULT_DECODER)
