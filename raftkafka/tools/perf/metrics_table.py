"""Reads librdkafka's statistics, to print the metrics table of the perf tools and to detect when a producer is ready."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

_COUNTERS = (
    ("incoming-byte-total", "rx_bytes"),
    ("outgoing-byte-total", "tx_bytes"),
    ("record-consumed-byte-total", "rxmsg_bytes"),
    ("record-consumed-total", "rxmsgs"),
    ("record-send-byte-total", "txmsg_bytes"),
    ("record-send-total", "txmsgs"),
    ("request-total", "tx"),
    ("response-total", "rx"),
)
"""Pairs of a Java metric name and the corresponding librdkafka counter."""


class LastStatistics:
    """Stores the latest statistics of a client. Pass `keep` as the client's `stats_cb`."""

    def __init__(self) -> None:
        self._text = "{}"

    def keep(self, text: str) -> None:
        self._text = text

    @property
    def newest(self) -> Mapping[str, Any]:
        found: dict[str, Any] = json.loads(self._text)
        return found

    def may_send(self) -> bool:
        """Returns whether a producer is ready: it has a producer id, needs none, or will request one when it initializes transactions."""
        newest = self.newest
        return bool(newest) and newest.get("eos", {}).get("idemp_state", "Assigned") in ("Assigned", "Init")

    def print_table(self, group: str, client_id: str) -> None:
        """Prints the counters under a metric group such as `producer-metrics`."""
        newest = self.newest
        rows = {f"{group}:{name}:{{client-id={client_id}}}": newest[key] for name, key in _COUNTERS if newest.get(key)}
        width = max(map(len, rows), default=0)
        print(f"\n{'Metric Name':<{width}}   Value")
        for name, value in sorted(rows.items()):
            print(f"{name:<{width}} : {float(value):.3f}")
