"""Finds in a node's log why the node does not respond."""

from __future__ import annotations

import re
import shutil

from raftkafka.base import log_files
from raftkafka.cluster.layout import NodeLayout

FULL_BYTES = 1024 * 1024
_TAIL_BYTES = 256 * 1024
_MAX_CAUSE_CHARACTERS = 300
_LOG_LINE = re.compile(r"\S+Z (\w+) +\[node \d+\] (\S+)(.*)")
_FIRST_EVENTS = ("configuration", "opening-logs", "listening")
"""A process logs these events while it starts, so errors before them belong to an earlier run."""


def has_listened(node: NodeLayout) -> bool:
    """Whether the node's current process has logged more than the events before its listeners open."""
    events = [line[2] for line in map(_LOG_LINE.match, _tail(node)) if line]
    try:
        has_logged = node.log_path.stat().st_mtime >= node.pid_path.stat().st_mtime
    except OSError:
        return True
    return has_logged and bool(events) and events[-1] not in _FIRST_EVENTS[:-1]


def cause_of(node: NodeLayout) -> str:
    """Returns the last error of the node's latest run, and reports a full disk, which the log may be unable to record."""
    cause = ""
    for text in _tail(node):
        line = _LOG_LINE.match(text)
        if line is None:  # a config error, the last message of the process, or the last line of a traceback
            cause = cause if text[:1] in ("", " ", "{") else text.removeprefix("raftkafka: ")
        elif line[1] == "error":
            cause = line[2] + line[3]
        elif line[2] in (*_FIRST_EVENTS, "stopped"):
            cause = ""
    causes = [f"the last error is: {cause[:_MAX_CAUSE_CHARACTERS]}"] if cause else []
    if node.directory.is_dir() and (free := shutil.disk_usage(node.directory).free) < FULL_BYTES:
        causes.insert(0, f"its disk is full ({free // 1024} KB are left)")
    return "; ".join(causes)


def _tail(node: NodeLayout) -> list[str]:
    try:
        tail = log_files.read_tail(node.log_path, _TAIL_BYTES)
    except OSError:
        return []
    lines = tail.decode(errors="replace").splitlines()
    return lines if len(tail) < _TAIL_BYTES else lines[1:]  # the first line may be incomplete
