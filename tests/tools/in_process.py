"""Runs our tools inside the test process, so that tests with many calls do not pay for starting an interpreter each time.

ours, apaches = both_in_process(cluster, "kafka-consumer-groups", "--list")
"""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.cluster.apache_kafka import ToolResult
from tests.java.tool_server import run_tool
from tests.tools.compare import HasBootstrap, with_bootstrap
from tests.tools.compare import run_in_process as run_in_process


def both_in_process(cluster: HasBootstrap, tool: str, *arguments: str, stdin: str = "") -> tuple[ToolResult, ToolResult]:
    """Runs our tool and then Apache Kafka's, with the same arguments on the same cluster."""
    full = with_bootstrap(cluster, tool, arguments)
    return run_in_process(tool, *full, stdin=stdin), run_tool(tool, *full, stdin=stdin)


def both_on_separate_resources(
    cluster: HasBootstrap, tool: str, names: tuple[str, str], arguments: Callable[[str], tuple[str, ...]]
) -> tuple[ToolResult, ToolResult]:
    """Runs our tool on the first resource and Apache Kafka's on the second, for commands that modify their resource."""
    ours, apaches = (with_bootstrap(cluster, tool, arguments(name)) for name in names)
    return run_in_process(tool, *ours), run_tool(tool, *apaches)
