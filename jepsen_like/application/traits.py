"""The client settings that a request reveals."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from raftkafka.protocol.api_keys import ApiKey

TRAIT_ORDER = (
    "library",
    "acks",
    "idempotence",
    "transactions",
    "produce timeout",
    "isolation level",
    "rack",
    "group",
    "group protocol",
    "assignor",
    "session timeout",
    "rebalance timeout",
    "static membership",
)
"""The names of all settings, in the order in which a report shows them."""


def traits_of(api_key: int, request: Any) -> Iterator[tuple[str, str]]:
    """Yields the name and value of each setting. Idempotence is not among them, because only the record batches show it."""
    match api_key:
        case ApiKey.API_VERSIONS if request.client_software_name:
            yield "library", f"{request.client_software_name} {request.client_software_version}"
        case ApiKey.PRODUCE:
            yield "acks", "all" if request.acks == -1 else str(request.acks)
            yield "transactions", "on" if request.transactional_id else "off"
            yield "produce timeout", f"{request.timeout_ms} ms"
        case ApiKey.FETCH:
            yield "isolation level", "read_committed" if request.isolation_level else "read_uncommitted"
            if request.rack_id:
                yield "rack", request.rack_id
        case ApiKey.OFFSET_COMMIT | ApiKey.TXN_OFFSET_COMMIT:
            yield "group", request.group_id
        case ApiKey.JOIN_GROUP:
            yield "group", request.group_id
            yield "group protocol", "classic"
            yield "assignor", ",".join(protocol.name for protocol in request.protocols)
            yield "session timeout", f"{request.session_timeout_ms} ms"
            yield from _member_traits(request.rebalance_timeout_ms, request.group_instance_id)
        case ApiKey.CONSUMER_GROUP_HEARTBEAT:
            yield "group", request.group_id
            yield "group protocol", "consumer"
            yield from _member_traits(request.rebalance_timeout_ms, request.instance_id)
        case ApiKey.SHARE_GROUP_HEARTBEAT:
            yield "group", request.group_id
            yield "group protocol", "share"


def _member_traits(rebalance_timeout_ms: int, instance_id: str | None) -> Iterator[tuple[str, str]]:
    """Yields the settings that the classic and the consumer protocol share."""
    # A heartbeat has -1 if the timeout has not changed, and so has the first version of JoinGroup.
    if rebalance_timeout_ms > 0:
        yield "rebalance timeout", f"{rebalance_timeout_ms} ms"
    if instance_id:
        yield "static membership", "on"
