"""Writes the Prometheus text format in chunks, so that the node can serve requests between two chunks of a long page.

Invariants
- All samples of a metric family are adjacent, as the format requires.
- Numbers and the names of topics, APIs and states need no escaping as label values. Any other value must pass through `escaped`.

A JMX histogram is written as the JMX exporter writes it: a gauge for each of `QUANTILES`, and the number of values under the name with
`_count`.

Source: Prometheus' exposition formats (text format 0.0.4).
"""

from __future__ import annotations

from collections.abc import Collection, Generator, Iterable, Iterator, Mapping
from itertools import islice

LINES_PER_CHUNK = 200
"""Formatting this many lines takes about a millisecond."""

QUANTILES = ("0.50", "0.75", "0.95", "0.98", "0.99", "0.999")

Chunks = Generator[str, None, None]
Sample = tuple[str, float]
"""The formatted labels (`{topic="orders"}`, or an empty string) and the value."""


def family(name: str, kind: str, text: str, samples: Iterable[Sample]) -> Chunks:
    """Yields a metric family: its header and all its samples."""
    yield f"# HELP {name} {text}\n# TYPE {name} {kind}\n"
    rest = iter(samples)
    while lines := "".join(f"{name}{labels} {_shown(value)}\n" for labels, value in islice(rest, LINES_PER_CHUNK)):
        yield lines


def gauge(name: str, text: str, value: float, labels: str = "") -> Chunks:
    """Yields a gauge with one sample."""
    return gauges(name, text, [(labels, value)])


def gauges(name: str, text: str, samples: Iterable[Sample]) -> Chunks:
    """Yields a gauge with several samples."""
    return family(f"kafka_{name}", "gauge", text, samples)


def counter(name: str, text: str, samples: Iterable[Sample]) -> Chunks:
    """Yields a counter, which only grows while the process runs."""
    return family(f"kafka_{name}_total", "counter", text, samples)


def average_and_maximum(name: str, text: str, counts: Mapping[int, int]) -> Chunks:
    """Yields two gauges for the counted values. Both are NaN if there are none."""
    average = sum(value * count for value, count in counts.items()) / sum(counts.values()) if counts else float("nan")
    yield from gauge(f"{name}_avg", f"{text}: average.", average)
    yield from gauge(f"{name}_max", f"{text}: maximum.", max(counts, default=float("nan")))


def histogram(name: str, text: str, recent: Mapping[str, Mapping[int, int]], totals: Mapping[str, int]) -> Chunks:
    """Yields two metric families: the quantiles of recent samples, and the number of samples since startup.

    `recent` says how often each value occurred, and `totals` has the numbers since startup. The key of both is a label such as
    `request="Fetch"`, or an empty string for a metric without labels.
    """
    yield from gauges(name, text, _quantiles(recent))
    yield from family(
        f"kafka_{name}_count",
        "counter",
        f"{text} Number of samples since startup.",
        ((f"{{{label}}}" if label else "", count) for label, count in totals.items()),
    )


def _quantiles(recent: Mapping[str, Mapping[int, int]]) -> Iterator[Sample]:
    for label, counts in recent.items():
        for quantile in QUANTILES:
            yield f'{{{label}{"," if label else ""}quantile="{quantile}"}}', value_at(counts, float(quantile))


def filter_families(chunks: Iterable[str], names: Collection[str]) -> Chunks:
    """Filters a page down to the metric families with these names."""
    is_wanted = False
    for chunk in chunks:
        if chunk.startswith("# HELP "):
            is_wanted = chunk.split(" ", 3)[2] in names
        yield chunk if is_wanted else ""


def value_at(counts: Mapping[int, int], quantile: float) -> float:
    """Returns a quantile of the counted values, or NaN if there are none."""
    wanted = quantile * sum(counts.values())
    for value in sorted(counts):
        wanted -= counts[value]
        if wanted <= 0:
            return value
    return float("nan")


def escaped(label: str) -> str:
    """Escapes a label value that comes from a client, such as a group id."""
    return label.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")


def _shown(value: float) -> str:
    return "NaN" if value != value else str(value)
