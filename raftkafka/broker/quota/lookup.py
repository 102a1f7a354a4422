"""Finds the quota that applies to a client: the most specific one that matches its user and client id.

The order of precedence is: (user, client id), (user, default client id), user, (default user, client id), (default user, default client
id), default user, client id, default client id. All clients of a user share that user's quota. A quota for a pair or for a client id
applies only to that pair or id. A default gives each matching user or client id a separate quota.

Sources: KIP-13, KIP-55 (the order), KIP-612 (addresses); Apache Kafka's DefaultQuotaCallback.
"""

from __future__ import annotations

from typing import NamedTuple

from raftkafka.metadata.client_quotas import CLIENT_ID, CONNECTION_CREATION_RATE, IP, USER, ClientQuotasImage

ANONYMOUS = "ANONYMOUS"
"""The user of a connection without authentication."""


class SharedQuota(NamedTuple):
    """A quota, and the (user, client id) pair whose connections share it. An empty string matches any user or client id."""

    limit: float
    shared_by: tuple[str, str]


def user_of(principal: str) -> str:
    """Returns the name under which a principal's quotas are set: `alice` for `User:alice`.

    A broker's own requests and requests that an older node forwards have no name, and count as unauthenticated.
    """
    return principal.partition(":")[2] or ANONYMOUS


def quota_of(quotas: ClientQuotasImage, key: str, *, user: str, client_id: str) -> SharedQuota | None:
    """Returns the quota of type `key` that applies to a client, or None."""
    get = quotas.get
    for name in (user, None):
        for other in (client_id, None):
            limit = get(((CLIENT_ID, other), (USER, name))).get(key)
            if limit is not None:
                return SharedQuota(limit, (user, client_id))
        limit = get(((USER, name),)).get(key)
        if limit is not None:
            return SharedQuota(limit, (user, ""))
    for other in (client_id, None):
        limit = get(((CLIENT_ID, other),)).get(key)
        if limit is not None:
            return SharedQuota(limit, ("", client_id))
    return None


def connection_rate_of(quotas: ClientQuotasImage, address: str) -> float | None:
    """Returns the number of connections per second that an address may open, or None if there is no limit."""
    for name in (address, None):
        limit = quotas.get(((IP, name),)).get(CONNECTION_CREATION_RATE)
        if limit is not None:
            return limit
    return None


def is_limited(quotas: ClientQuotasImage, key: str) -> bool:
    """Returns whether a quota of type `key` is set for any entity."""
    return any(key in values for values in quotas.by_entity.values())
