"""Matches topics against a regular expression, like `--topic` and `--include` in Apache Kafka's tools.

A comma means "or", spaces and enclosing quotes are ignored, and the expression must match the whole name.

Sources: the behaviour of `--topic` and `--include` in Apache Kafka 4.3.1. Java's and Python's syntax agree as far as topic names need.
"""

from __future__ import annotations

import re

from raftkafka.tools.java.errors import JavaError


class TopicFilter:
    """A filter that selects topics by a regular expression."""

    def __init__(self, expression: str) -> None:
        text = expression.strip().replace(",", "|").replace(" ", "").strip("\"'")
        try:
            self._pattern = re.compile(text)
        except re.error:
            raise JavaError("java.lang.RuntimeException", f"{text} is an invalid regex.") from None

    def allows(self, topic: str) -> bool:
        """Returns whether the topic matches."""
        return self._pattern.fullmatch(topic) is not None
