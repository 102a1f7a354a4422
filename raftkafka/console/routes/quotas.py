"""Routes that list and change client quotas.

An entity maps each of its types (`user`, `client-id` or `ip`) to a name, or to null for the default entity of that type.
"""

from __future__ import annotations

import math
from typing import Any

from starlette.requests import Request
from starlette.routing import Route

from raftkafka.client.cluster import ClusterClient
from raftkafka.console.console import Console
from raftkafka.console.handlers import BadRequest, object_field, string_field
from raftkafka.protocol.messages.alter_client_quotas import AlterClientQuotasRequest, EntityData, EntryData, OpData
from raftkafka.protocol.messages.describe_client_quotas import DescribeClientQuotasRequest
from raftkafka.tools.java.errors import raise_for_error


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""
    return [console.get("/api/quotas", show), console.post("/api/quotas", change)]


async def show(cluster: ClusterClient, _: Request) -> list[dict[str, Any]]:
    """Returns every entity that has quotas, with their values."""
    response = await cluster.send(DescribeClientQuotasRequest(components=[], strict=False))
    raise_for_error(response.error_code, response.error_message)
    found = [
        {
            "entity": {each.entity_type: each.entity_name for each in entry.entity},
            "values": {each.key: each.value for each in entry.values},
        }
        for entry in response.entries or ()
    ]
    return sorted(found, key=lambda each: str(sorted(each["entity"].items())))


async def change(cluster: ClusterClient, body: dict[str, Any]) -> dict[str, Any]:
    """Sets the `values` of one `entity`. A null value removes that quota."""
    names, values = object_field(body, "entity"), object_field(body, "values")
    if not values:
        raise BadRequest("Enter at least one quota.")
    entity = [EntityData(entity_type=kind, entity_name=None if name is None else string_field(names, kind)) for kind, name in names.items()]
    ops = [OpData(key=key, value=0.0 if value is None else _number(key, value), remove=value is None) for key, value in values.items()]
    for entry in (await cluster.send_to_controller(AlterClientQuotasRequest(entries=[EntryData(entity=entity, ops=ops)]))).entries:
        raise_for_error(entry.error_code, entry.error_message)
    return {}


def _number(key: str, value: object) -> float:
    try:
        number = float(str(value))
    except ValueError:
        number = math.nan
    if not math.isfinite(number):
        raise BadRequest(f"The quota {key} must be a number, not {str(value)[:40]!r}.")
    return number
