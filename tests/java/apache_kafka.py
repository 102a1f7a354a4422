"""Runs Apache Kafka's command-line tools from tests. It wraps `cluster.apache_kafka`, and skips the test if the tools are unavailable.

run_tool("kafka-topics", "--bootstrap-server", ..., "--list")
"""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from raftkafka.cluster import apache_kafka
from raftkafka.cluster.apache_kafka import KAFKA_VERSION as KAFKA_VERSION
from raftkafka.cluster.apache_kafka import TOOL_TIMEOUT_S, KafkaUnavailable, ToolResult


def kafka_home() -> Path:
    """Returns the Apache Kafka directory that contains `lib/`. Skips the calling test if it is unavailable."""
    try:
        return apache_kafka.kafka_home()
    except KafkaUnavailable as error:
        pytest.skip(str(error))


def java_command(tool: str, *arguments: str) -> list[str]:
    """Returns the full command line that runs a tool."""
    kafka_home()
    return apache_kafka.java_command(tool, *arguments)


def run_tool(tool: str, *arguments: str, stdin: str = "", timeout_s: float = TOOL_TIMEOUT_S) -> ToolResult:
    """Runs a tool to completion. On timeout, raises `subprocess.TimeoutExpired` with the output so far."""
    kafka_home()
    return apache_kafka.run_tool(tool, *arguments, stdin=stdin, timeout_s=timeout_s)


def start_tool(tool: str, *arguments: str) -> subprocess.Popen[str]:
    """Starts a tool in the background. The caller must terminate it."""
    return subprocess.Popen(
        java_command(tool, *arguments), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    )
