"""Collects the benchmark's values by row and system, and formats them as a Markdown table."""

from __future__ import annotations

import os
import statistics
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import attrs
import psutil
from confluent_kafka import KafkaException

from raftkafka.cluster.layout import ClusterError


@attrs.define(eq=False)
class Row:
    unit: str = ""
    values: dict[str, list[float]] = attrs.field(factory=dict)
    notes: dict[str, str] = attrs.field(factory=dict)
    """Texts that qualify or replace the values, by system."""
    overloaded: set[str] = attrs.field(factory=set)
    """The systems that did not sustain this row's rate. A queue's latency only shows how long the test ran, so no value is quoted then."""

    def cell(self, system: str) -> str:
        if self.overloaded:
            return "rate not sustained" if system in self.overloaded else "not compared"
        values = self.values.get(system, [])
        text = f"{_number(statistics.median(values))} {self.unit}".rstrip() if values else ""
        if len(values) > 1:
            text += f" ({_number(min(values))} to {_number(max(values))})"
        return "; ".join(filter(None, (text, self.notes.get(system)))) or "–"

    def ratio(self, system: str, other: str) -> str:
        ours, theirs = self.values.get(system), self.values.get(other)
        if self.overloaded or not ours or not theirs or not statistics.median(theirs):
            return "–"
        ratio = statistics.median(ours) / statistics.median(theirs)
        return f"{ratio:.3f}" if ratio < 0.1 else _number(ratio)


@attrs.define(eq=False)
class Table:
    rows: dict[str, Row] = attrs.field(factory=dict)
    failures: int = 0

    @contextmanager
    def attempt(self, system: str, what: str) -> Iterator[None]:
        """Reports a failure of the enclosed measurement, and lets the benchmark continue."""
        try:
            yield
        except (KafkaException, ClusterError, TimeoutError, subprocess.SubprocessError, psutil.Error) as error:
            self.failures += 1
            log(f"{system:13} {what}: failed: {error}")
            if isinstance(error, subprocess.CalledProcessError) and error.stderr:
                log(os.fsdecode(error.stderr))

    def row(self, title: str) -> Row:
        return self.rows.setdefault(title, Row())

    def add(self, title: str, unit: str, system: str, value: float) -> None:
        row = self.row(title)
        row.unit = unit
        row.values.setdefault(system, []).append(value)
        log(f"{system:13} {title}: {_number(value)} {unit}")

    def note(self, title: str, system: str, text: str) -> None:
        self.row(title).notes[system] = text
        log(f"{system:13} {title}: {text}")

    def markdown(self, systems: Sequence[str], *, first: Sequence[str] = ()) -> str:
        """Returns the medians with their ranges, and the ratio of the first system to each other one. The rows `first` come first."""
        ours, *others = systems
        columns = [*systems, *(f"ratio to {other}" for other in others)]
        lines = ["| | " + " | ".join(columns) + " |", "| --- |" + " ---: |" * len(columns)]
        for title in sorted(self.rows, key=lambda title: first.index(title) if title in first else len(first)):
            row = self.rows[title]
            cells = [*map(row.cell, systems), *(row.ratio(ours, other) for other in others)]
            lines.append(f"| {title} | " + " | ".join(cells) + " |")
        return "\n".join(lines)


def log(text: str) -> None:
    sys.stderr.write(f"{text}\n")
    sys.stderr.flush()


def _number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{value:.2f}"
