"""The log levels of one broker's loggers. They can be changed at runtime (KIP-412), and changes are lost on restart.

A logger without a level of its own uses the level of `root`. The level names are Kafka's.
"""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType

ROOT = "root"
NODE = "raftkafka.node"
"""The logger for the node's events, such as elections, replica changes and config changes."""
SERVER = "raftkafka.server"
"""The logger for the process itself: listeners, shutdown and fatal errors."""
PEERS = "raftkafka.peers"
"""The logger for rejected and closed connections of clients and other nodes."""
LOGGERS = (ROOT, NODE, PEERS, SERVER)

LEVELS: Mapping[str, int] = MappingProxyType({"DEBUG": 10, "ERROR": 40, "FATAL": 50, "INFO": 20, "TRACE": 5, "WARN": 30})
"""The severity of each level, in the order in which Kafka lists the levels."""

DEFAULT_LEVEL = "INFO"


class LogLevels:
    """The current level of each logger."""

    def __init__(self) -> None:
        self._own: dict[str, str] = {ROOT: DEFAULT_LEVEL}

    def level_of(self, logger: str) -> str:
        """Returns the logger's own level, or the root level if it has none."""
        return self._own.get(logger, self._own[ROOT])

    def set(self, logger: str, level: str) -> None:
        """Sets the level of a logger."""
        assert logger in LOGGERS and level in LEVELS
        self._own[logger] = level

    def reset(self, logger: str) -> None:
        """Makes a logger inherit the root level again. The root logger cannot be reset."""
        assert logger != ROOT
        self._own.pop(logger, None)

    def passes(self, logger: str, level: str) -> bool:
        """Returns whether the logger writes lines of this level."""
        return LEVELS[level] >= LEVELS[self.level_of(logger)]
