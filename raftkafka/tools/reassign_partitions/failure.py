"""The errors of kafka-reassign-partitions are printed to stdout, and give exit code 1. A `ToolError` gets the prefix `Error: `."""

from __future__ import annotations


class Terse(Exception):
    """An error that is printed without a prefix, like Apache Kafka's TerseException."""
