"""The client quotas in the metadata image, for users, client ids, (user, client id) pairs and IP addresses.

A quota entity has one name for each of its types. The name None is the default, which applies when no entity names the client. This module
only stores the quotas. The broker decides which one applies to a client.

Sources: KIP-13, KIP-124, KIP-546 (quota admin APIs), KIP-599 (controller mutations), KIP-612 (connections per IP address).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from types import MappingProxyType

import attrs

from raftkafka.metadata.records import QuotaEntity

USER = "user"
CLIENT_ID = "client-id"
IP = "ip"
ENTITY_TYPES = (CLIENT_ID, USER, IP)
"""The entity types, in the order in which they appear in a `QuotaEntity`."""

PRODUCER_BYTE_RATE = "producer_byte_rate"
CONSUMER_BYTE_RATE = "consumer_byte_rate"
REQUEST_PERCENTAGE = "request_percentage"
CONTROLLER_MUTATION_RATE = "controller_mutation_rate"
CONNECTION_CREATION_RATE = "connection_creation_rate"

_NONE: Mapping[str, float] = MappingProxyType({})


def quota_entity(parts: Iterable[tuple[str, str | None]]) -> QuotaEntity:
    """Returns the entity for these (type, name) pairs in canonical order. If a type appears twice, the last name wins."""
    by_type = dict(parts)
    return tuple((entity_type, by_type[entity_type]) for entity_type in ENTITY_TYPES if entity_type in by_type)


@attrs.frozen(kw_only=True)
class ClientQuotasImage:
    """The configured quotas by entity and key. Entities without quotas are omitted."""

    by_entity: Mapping[QuotaEntity, Mapping[str, float]] = attrs.field(factory=dict)

    def get(self, entity: QuotaEntity) -> Mapping[str, float]:
        """Returns the entity's quotas, which may be empty."""
        return self.by_entity.get(entity, _NONE)
