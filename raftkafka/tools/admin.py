"""Connects a tool to a cluster. `run_admin` opens a client, runs the tool's function, and closes the client.

    topics = run_admin("localhost:9092", read_properties(path), list_topics)

These Java client configs from --command-config have an effect: `client.id`, `default.api.timeout.ms` (the limit for a call with its
retries), `request.timeout.ms` (the limit for one response), and `security.protocol` with its related configs (see `client.security`).
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, TypeVar

import trio

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.client.bootstrap import parse_bootstrap
from raftkafka.client.cluster import ClusterClient, PartitionsUnavailable, open_cluster
from raftkafka.client.security import ClientSecurity
from raftkafka.tools.command_line.properties_file import read_properties, resolved
from raftkafka.tools.errors import ToolError, UsageError
from raftkafka.tools.java.errors import log

T = TypeVar("T")

DEFAULT_API_TIMEOUT_MS = 60_000
DEFAULT_REQUEST_TIMEOUT_MS = 30_000


def run_admin(bootstrap: str, settings: Mapping[str, str] | None, work: Callable[[ClusterClient], Awaitable[T]]) -> T:
    """Runs `work` with a client of the cluster. `settings` are the configs from --command-config.

    While no broker is reachable the client retries, and prints one warning to stderr.
    """
    given = resolved(settings or {})
    try:
        parse_bootstrap(bootstrap)
        security = ClientSecurity.of(given)
    except ValueError as error:
        raise ToolError(str(error)) from None

    async def run() -> T:
        async with open_cluster(
            bootstrap,
            client_id=given.get("client.id", "adminclient-1"),
            timeout_s=_milliseconds(given, "default.api.timeout.ms", DEFAULT_API_TIMEOUT_MS) / 1000,
            request_timeout_s=_milliseconds(given, "request.timeout.ms", DEFAULT_REQUEST_TIMEOUT_MS) / 1000,
            on_unreachable=_warn,
            security=security,
        ) as cluster:
            return await work(cluster)

    return trio.run(run)


def command_config(path: str | None) -> dict[str, str]:
    """Returns the configs in a --command-config file, or none if `path` is None."""
    return {} if path is None else read_properties(path)


async def results_from_leaders(
    cluster: ClusterClient, partitions: Sequence[TopicPartition], build: Callable[[Sequence[TopicPartition]], object]
) -> tuple[dict[TopicPartition, Any], dict[TopicPartition, int]]:
    """Sends a request to each leader. Returns the results of the partitions that succeeded, and the error codes of the others."""
    errors: dict[TopicPartition, int] = {}
    try:
        responses = await cluster.send_to_leaders(partitions, build)
    except PartitionsUnavailable as unavailable:
        responses = list(unavailable.responses)
        errors.update(unavailable.partitions)
    results = {}
    for final, response in responses:
        for topic in response.topics:
            for each in topic.partitions:
                partition = TopicPartition(topic.name, each.partition_index)
                if partition not in final:
                    continue
                if each.error_code == ErrorCode.NONE:
                    results[partition] = each
                else:
                    errors[partition] = each.error_code
    return results, errors


def _warn(reason: str) -> None:
    log("WARN", f"No broker can be reached, still trying: {reason}.", "org.apache.kafka.clients.NetworkClient")


def _milliseconds(settings: Mapping[str, str], key: str, default: int) -> int:
    text = settings.get(key)
    if text is None:
        return default
    if not text.isdecimal():
        raise UsageError(f"Invalid value {text} for configuration {key}: Not a number of type INT")
    return int(text)
