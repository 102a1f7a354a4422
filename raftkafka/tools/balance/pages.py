"""Converts a BalanceCluster response to sections with tables, independently of the output format.

The text is the same on a terminal and in a pipe, so that a user can grep for what the terminal showed.
"""

from __future__ import annotations

import json
from collections.abc import Sequence

import attrs

from raftkafka.base.texts import phrase, translations_of, with_translations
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


def balance_page(response: BalanceClusterResponse, *, executed: bool, partitions_shown: int, hint: str = HOW_TO_MOVE) -> list[Section]:
    """Returns the sections of the report: brokers, moves with their reasons, the busiest partitions, and recent moves."""
    verdict, *reasons = _controller_texts(response)
    sections = [_brokers(response), _moves(response.moves, verdict, reasons, executed=executed, hint=hint)]
    if response.partitions and partitions_shown:
        sections.append(_partitions(response.partitions[:partitions_shown], of=len(response.partitions)))
    if response.recent:
        sections.append(_recent(response.recent, reasons[len(response.moves) :]))
    return sections


def metadata_page(counts: Sequence[LeaderCounts]) -> list[Section]:
    """Returns the reduced report for a cluster that does not support BalanceCluster."""
    away = sum(max(0, each.preferred - each.leaders) for each in counts)
    rows = tuple((str(each.broker_id), str(each.leaders), str(each.preferred), str(each.replicas)) for each in counts)
    if away:
        advice = phrase(
            "balance.not-preferred", count=away, command="kafka-leader-election --election-type preferred --all-topic-partitions"
        )
    else:
        advice = phrase("balance.all-preferred")
    headings = _headings("broker", "leaders", "preferred", "replicas")
    return [
        Section(
            sentence=phrase("balance.unsupported"),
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


def _controller_texts(response: BalanceClusterResponse) -> list[str]:
    """Returns the verdict, followed by the reasons of the moves and of the recent moves. An older controller sends no translations."""
    texts = [response.verdict, *(move.reason for move in response.moves), *(move.reason for move in response.recent)]
    if response.translations:
        texts = list(map(with_translations, texts, json.loads(bytes(response.translations))))
    return [texts[0], *(phrase("balance.reason", reason=reason) for reason in texts[1:])]


def _headings(*keys: str) -> tuple[str, ...]:
    return tuple(phrase(f"balance.heading.{key}") for key in keys)


def _brokers(response: BalanceClusterResponse) -> Section:
    active = [broker for broker in response.brokers if broker.state == "active"]
    mean = sum(broker.load for broker in active) / len(active) if active else 0.0
    headings = [
        *_headings("broker", "rack", "state", "leaders", "replicas", "in", "out", "requests", "load", "of-mean"),
        "",
        *_headings("after"),
    ]
    rows = [_broker_row(broker, response, mean) for broker in response.brokers]
    if not any(broker.rack for broker in response.brokers):
        del headings[1]
        rows = [row[:1] + row[2:] for row in rows]
    sentence = phrase("balance.brokers", count=len(active), load=rate(mean), strategy=response.strategy)
    return Section(
        sentence=sentence if response.settled else phrase("balance.unsettled", brokers=sentence),
        headings=tuple(headings),
        right=frozenset(_headings("broker", "leaders", "replicas", "in", "out", "requests", "load", "of-mean", "after")),
        rows=tuple(rows),
    )


def _broker_row(broker: BalanceClusterBroker, response: BalanceClusterResponse, mean: float) -> tuple[Cell, ...]:
    heat = broker.load / mean if mean else 0.0
    widest = max(2 * mean, *(each.load for each in response.brokers), 1)
    load = (
        rate(broker.bytes_in),
        rate(broker.bytes_out),
        str(broker.requests),
        rate(broker.load),
        f"{100 * heat:.0f} %" if mean else "-",
        Bar(filled=broker.load / widest, mean=mean / widest, heat=heat),
        rate(broker.load_after),
    )
    is_unknown = broker.state == "fenced"  # It does not report its load.
    return (
        str(broker.broker_id),
        broker.rack or "-",
        phrase(f"balance.state.{broker.state}"),
        str(broker.leaders),
        str(broker.replicas),
        *("-" if is_unknown and isinstance(cell, str) else cell for cell in load),
    )


def _moves(moves: Sequence[BalanceClusterMove], verdict: str, reasons: Sequence[str], *, executed: bool, hint: str) -> Section:
    if not moves:
        sentence_start = with_translations(verdict[:1].upper() + verdict[1:], translations_of(verdict))
        return Section(sentence=phrase("balance.nothing-moved" if executed else "balance.nothing-to-move", verdict=sentence_start))
    return Section(
        sentence=phrase("balance.made" if executed else "balance.planned", count=len(moves), hint=hint, verdict=verdict),
        headings=_headings("partition", "move", "reason"),
        rows=tuple((f"{move.topic}-{move.partition}", _arrow(move), reason) for move, reason in zip(moves, reasons, strict=False)),
    )


def _arrow(move: BalanceClusterMove | BalanceClusterRecentMove) -> str:
    arrow = phrase(f"balance.move.{move.kind}", source=move.source, target=move.target)
    if isinstance(move, BalanceClusterMove) and move.replicas_after:
        return phrase("balance.new-replicas", move=arrow, replicas=_ids(move.replicas_after))
    return arrow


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
    return Section(
        sentence=phrase("balance.busiest" if len(rows) < of else "balance.partitions", count=len(rows), all=of),
        headings=_headings("partition", "leader", "replicas", "isr", "in", "out", "requests", "size", "cooldown"),
        right=frozenset(_headings("leader", "in", "out", "requests", "size", "cooldown")),
        rows=rows,
    )


def _recent(moves: Sequence[BalanceClusterRecentMove], reasons: Sequence[str]) -> Section:
    return Section(
        sentence=phrase("balance.recent"),
        headings=_headings("ago", "partition", "move", "reason"),
        right=frozenset(_headings("ago")),
        rows=tuple(
            (f"{move.age_ms / 1000:.0f} s", f"{move.topic}-{move.partition}", _arrow(move), reason)
            for move, reason in zip(moves, reasons, strict=True)
        ),
    )


def _ids(node_ids: Sequence[int]) -> str:
    return ",".join(map(str, node_ids))
