"""Writes the log to stderr, as text or JSON. Each `ObservedEvent` of the node and each event of the server is one line.

Each line belongs to a logger of `base.log_levels`, whose level decides whether it is written. Lines about peers are limited to
`PEER_LINES_PER_SECOND`, so that a hostile peer cannot fill the disk. The number of suppressed lines is logged.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Mapping
from typing import Any, Literal

from raftkafka.base.failures import UNEXPECTED_FAILURE
from raftkafka.base.log_levels import NODE, PEERS, SERVER, LogLevels
from raftkafka.base.observed import ObservedEvent

PEER_LINES_PER_SECOND = 10

LogFormat = Literal["console", "json"]

WARNINGS = frozenset(
    (
        "log-offline",
        "log-incomplete",
        "log-damaged",
        "replica-damaged",
        "records-set-aside",
        "records-lost",
        "replicas-offline",
        "replicas-incomplete",
        "metadata-log-damaged",
        "metadata-log-copied",
        "metadata-log-incomplete",
        "rejoining-quorum",
    )
)
"""The events of a node that report a damaged replica."""


class ServerLog:
    """The log of one process. Event names are in kebab case, like the kinds of `ObservedEvent`."""

    def __init__(self, *, node_id: int, log_format: LogFormat = "console") -> None:
        self._node_id = node_id
        self._render = _json_line if log_format == "json" else _line
        self._file = sys.stderr
        self._peer_second = 0
        self._peer_lines = 0
        self.levels = LogLevels()
        """The log levels. `main` replaces them with the node's, which an admin client can change."""

    def observed(self, observed: ObservedEvent) -> None:
        if observed.kind == UNEXPECTED_FAILURE:
            if self.levels.passes(NODE, "ERROR"):
                self._write("error", observed.kind, observed.fields)
        elif observed.kind in WARNINGS:
            if self.levels.passes(NODE, "WARN"):
                self._write("warning", observed.kind, observed.fields)
        elif self.levels.passes(NODE, "INFO"):
            self._write("info", observed.kind, observed.fields)

    def info(self, event: str, **fields: Any) -> None:
        if self.levels.passes(SERVER, "INFO"):
            self._write("info", event, fields)

    def warning(self, event: str, **fields: Any) -> None:
        if self.levels.passes(SERVER, "WARN"):
            self._write("warning", event, fields)

    def error(self, event: str, **fields: Any) -> None:
        if self.levels.passes(SERVER, "ERROR"):
            self._write("error", event, fields)

    def peer_warning(self, event: str, **fields: Any) -> None:
        """Logs a warning about a peer, unless the limit for the current second has been reached."""
        if not self.levels.passes(PEERS, "WARN"):
            return
        second = int(time.monotonic())
        if second != self._peer_second:
            if self._peer_lines > PEER_LINES_PER_SECOND:
                self._write("warning", "peer-warnings-suppressed", {"count": self._peer_lines - PEER_LINES_PER_SECOND})
            self._peer_second, self._peer_lines = second, 0
        self._peer_lines += 1
        if self._peer_lines <= PEER_LINES_PER_SECOND:
            self._write("warning", event, fields)

    def _write(self, level: str, event: str, fields: Mapping[str, Any]) -> None:
        self._file.write(self._render(level, self._node_id, event, fields) + "\n")
        self._file.flush()


def _timestamp() -> str:
    seconds, microseconds = divmod(time.time_ns() // 1000, 1_000_000)
    return f"{time.strftime('%Y-%m-%dT%H:%M:%S', time.gmtime(seconds))}.{microseconds:06}Z"


def _json_line(level: str, node_id: int, event: str, fields: Mapping[str, Any]) -> str:
    return json.dumps({"logged_by": node_id, **fields, "event": event, "level": level, "timestamp": _timestamp()}, default=repr)


def _line(level: str, node_id: int, event: str, fields: Mapping[str, Any]) -> str:
    """Formats `time level [node 1] event name=value ...`, a form that is stable enough for grep.

    A field named `node` refers to another node that the event is about. A traceback follows on separate lines.
    """
    head = f"{_timestamp()} {level:<7} [node {node_id}] {event}"
    line = " ".join([head, *(f"{name}={_quoted(value)}" for name, value in fields.items() if name != "traceback")])
    return f"{line}\n{fields['traceback']}" if "traceback" in fields else line


def _quoted(value: object) -> str:
    """Quotes a value where necessary, so that a name chosen by a client cannot forge a log line or send terminal escape codes."""
    text = str(value)
    is_one_word = " " not in text and text.isprintable()
    return text if is_one_word or isinstance(value, (list, tuple, dict)) else repr(text)
