"""Topic and broker configs: lists them with the source of each value, and changes them. The cluster validates the changes."""

from __future__ import annotations

from typing import Any

from starlette.requests import Request
from starlette.routing import Route

from raftkafka.client.cluster import ClusterClient
from raftkafka.console.console import Console
from raftkafka.console.handlers import BadRequest, string_field
from raftkafka.tools.configs.entities import BROKERS, TOPICS
from raftkafka.tools.configs.resources import alter_resource, settings_of
from raftkafka.tools.configs.settings_text import Change

KINDS = {"topic": TOPICS, "broker": BROKERS}
DEFAULT_SOURCE = 5
_OWN_SOURCES = (1, 2)
"""The config sources of a dynamic override for one topic or one broker."""


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""
    return [console.get("/api/settings", show), console.post("/api/settings", change)]


async def show(cluster: ClusterClient, request: Request) -> list[dict[str, Any]]:
    """Returns all configs of the resource with the given `kind` (topic or broker) and `name`."""
    kind = _kind(request.query_params.get("kind", ""))
    return [
        {
            "name": entry.name,
            "value": entry.value,
            "isDefault": entry.config_source == DEFAULT_SOURCE,
            "own": entry.config_source in _OWN_SOURCES,
            "readOnly": entry.read_only,
            "sensitive": entry.is_sensitive,
        }
        for entry in await settings_of(cluster, kind, request.query_params.get("name", ""), with_all=True)
    ]


async def change(cluster: ClusterClient, body: dict[str, Any]) -> dict[str, Any]:
    """Sets one config, or removes its override if `value` is null."""
    setting = string_field(body, "setting")
    is_reset = body.get("value") is None
    wanted = Change(added={} if is_reset else {setting: string_field(body, "value")}, deleted=(setting,) if is_reset else ())
    await alter_resource(cluster, _kind(string_field(body, "kind")), string_field(body, "name"), wanted)
    return {}


def _kind(text: str) -> str:
    if text not in KINDS:
        raise BadRequest(f"`kind` must be topic or broker, not {text!r}.")
    return KINDS[text]
