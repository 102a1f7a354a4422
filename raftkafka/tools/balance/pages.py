"""Converts a BalanceCluster response to sections with tables, independently of the output format.

The text is the same on a terminal and in a pipe, so that a user can grep for what the terminal showed.
"""

from __future__ import annotations

from collections.abc import Sequence

import attrs

from raftkafka.protocol.messages.balance_cluster import (
    BalanceClusterBroker,
    BalanceClusterMove,
    BalanceClusterPartition,
    BalanceClusterRecentMove,
    BalanceClusterResponse,
)
from raftkafka.tools.balance.queries import LeaderCounts

BAR_WIDTH = 24
WARM, HOT = 1.1, 1.3
"""A broker is shown as warm or hot above these multiples of the mean load."""
LEADER = "leader"
HOW_TO_MOVE = " (run with --execute to apply now)"
"""The hint that follows moves that are only planned."""


@attrs.frozen(kw_only=True)
class Bar:
    """A load bar. `filled` and `mean` are fractions of the full width, and `heat` is the load as a multiple of the mean."""

    filled: float
    mean: float
    heat: float


Cell = str | Bar


@attrs.frozen(kw_only=True)
class Section:
    """A sentence with an optional table below it. The columns whose headings are in `right` are right-aligned."""

    sentence: str
    headings: tuple[str, ...] = ()
    right: frozenset[str] = frozenset()
    rows: tuple[tuple[Cell, ...], ...] = ()


def balance_page(response: BalanceClusterResponse, *, executed: bool, partitions_shown: int) -> list[Section]:
    """Returns the sections of the report: brokers, moves with their reasons, the busiest partitions, and recent moves."""
    sections = [_brokers(response), _moves(response, executed=executed)]
    if response.partitions and partitions_shown:
        sections.append(_partitions(response.partitions[:partitions_shown], of=len(response.partitions)))
    if response.recent:
        sections.append(_recent(response.recent))
    return sections


def metadata_page(counts: Sequence[LeaderCounts]) -> list[Section]:
    """Returns the reduced report for a cluster that does not support BalanceCluster."""
    away = sum(max(0, each.preferred - each.leaders) for each in counts)
    rows = tuple((str(each.broker_id), str(each.leaders), str(each.preferred), str(each.replicas)) for each in counts)
    if away:
        are = "is not led by its preferred replica" if away == 1 else "are not led by their preferred replicas"
        advice = f"{_count(away, 'partition')} {are}. Run `kafka-leader-election --election-type preferred --all-topic-partitions`."
    else:
        advice = "No broker leads fewer partitions than it is the preferred leader for."
    headings = ("BROKER", "LEADERS", "PREFERRED", "REPLICAS")
    return [
        Section(
            sentence="The brokers do not support BalanceCluster, which only raftkafka has, so their load is unknown. From metadata:",
            headings=headings,
            right=frozenset(headings),
            rows=rows,
        ),
        Section(sentence=advice),
    ]


def rate(bytes_per_second: float) -> str:
    """Formats a rate in bytes per second with three digits."""
    return f"{amount(bytes_per_second)}/s"


def amount(size_bytes: float) -> str:
    """Formats a size with three digits and a decimal unit such as kB."""
    value, unit = float(size_bytes), "B"
    for larger in ("kB", "MB", "GB", "TB"):
        if abs(value) < 999.5:
            break
        value, unit = value / 1000, larger
    return f"{value:.0f} {unit}" if unit == "B" or value >= 99.95 else f"{value:.1f} {unit}"


def _brokers(response: BalanceClusterResponse) -> Section:
    active = [broker for broker in response.brokers if broker.state == "active"]
    mean = sum(broker.load for broker in active) / len(active) if active else 0.0
    headings = ["BROKER", "RACK", "STATE", "LEADERS", "REPLICAS", "IN", "OUT", "REQ/S", "LOAD", "OF MEAN", "", "AFTER"]
    rows = [_broker_row(broker, response, mean) for broker in response.brokers]
    if not any(broker.rack for broker in response.brokers):
        del headings[1]
        rows = [row[:1] + row[2:] for row in rows]
    known = "" if response.settled else "; some have not reported their load yet"
    return Section(
        sentence=f"{_count(len(active), 'broker')} active, mean load {rate(mean)}, strategy {response.strategy}{known}",
        headings=tuple(headings),
        right=frozenset({"BROKER", "LEADERS", "REPLICAS", "IN", "OUT", "REQ/S", "LOAD", "OF MEAN", "AFTER"}),
        rows=tuple(rows),
    )


def _broker_row(broker: BalanceClusterBroker, response: BalanceClusterResponse, mean: float) -> tuple[Cell, ...]:
    heat = broker.load / mean if mean else 0.0
    widest = max(2 * mean, *(each.load for each in response.brokers), 1)
    return (
        str(broker.broker_id),
        broker.rack or "-",
        broker.state.replace("_", " "),
        str(broker.leaders),
        str(broker.replicas),
        rate(broker.bytes_in),
        rate(broker.bytes_out),
        str(broker.requests),
        rate(broker.load),
        f"{100 * heat:.0f} %" if mean else "-",
        Bar(filled=broker.load / widest, mean=mean / widest, heat=heat),
        rate(broker.load_after),
    )


def _moves(response: BalanceClusterResponse, *, executed: bool) -> Section:
    verdict = response.verdict[:1].upper() + response.verdict[1:]
    if not response.moves:
        done = "Nothing was moved" if executed else "Nothing to move"
        return Section(sentence=f"{done}. {verdict}.")
    count = _count(len(response.moves), "move")
    head = f"{count} made" if executed else f"The next round would make {count}{HOW_TO_MOVE}"
    return Section(
        sentence=f"{head}; result: {response.verdict}",
        headings=("PARTITION", "MOVE", "REASON"),
        rows=tuple((f"{move.topic}-{move.partition}", _arrow(move), move.reason) for move in response.moves),
    )


def _arrow(move: BalanceClusterMove) -> str:
    if move.kind == LEADER:
        return f"leader {move.source} to {move.target}"
    return f"replica {move.source} to {move.target}, new replicas {_ids(move.replicas_after)}"


def _partitions(partitions: Sequence[BalanceClusterPartition], *, of: int) -> Section:
    rows = tuple(
        (
            f"{each.topic}-{each.partition}",
            str(each.leader),
            _ids(each.replicas),
            _ids(each.isr),
            rate(each.bytes_in),
            rate(each.bytes_out),
            str(each.requests),
            amount(each.size),
            f"{each.resting_ms / 1000:.0f} s" if each.resting_ms > 0 else "-",
        )
        for each in partitions
    )
    shown = f"The busiest {len(rows)} of {of} partitions with traffic" if len(rows) < of else f"{_count(of, 'partition')} with traffic"
    return Section(
        sentence=shown,
        headings=("PARTITION", "LEADER", "REPLICAS", "ISR", "IN", "OUT", "REQ/S", "SIZE", "COOLDOWN"),
        right=frozenset({"LEADER", "IN", "OUT", "REQ/S", "SIZE", "COOLDOWN"}),
        rows=rows,
    )


def _recent(moves: Sequence[BalanceClusterRecentMove]) -> Section:
    return Section(
        sentence="Recent automatic moves",
        headings=("AGO", "PARTITION", "MOVE", "REASON"),
        right=frozenset({"AGO"}),
        rows=tuple(
            (f"{move.age_ms / 1000:.0f} s", f"{move.topic}-{move.partition}", f"{move.kind} {move.source} to {move.target}", move.reason)
            for move in moves
        ),
    )


def _ids(node_ids: Sequence[int]) -> str:
    return ",".join(map(str, node_ids))


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"
