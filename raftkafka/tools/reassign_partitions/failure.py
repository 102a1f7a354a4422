"""The two exceptions of kafka-reassign-partitions. Both are printed to stdout, and both give exit code 1."""

from __future__ import annotations


class Failed(Exception):
    """An error that is printed with the prefix `Error: `."""


class Terse(Exception):
    """An error that is printed without a prefix, like Apache Kafka's TerseException."""
