"""Topic and broker configs: lists them with the source of each value, and changes them. The cluster validates the changes."""

from __future__ import annotations

import html
import re
from typing import Any

from starlette.requests import Request
from starlette.routing import Route

from raftkafka.client.cluster import ClusterClient
from raftkafka.console.console import Console
from raftkafka.console.handlers import BadRequest, integer_field, string_field
from raftkafka.metadata.config_defs import documentation
from raftkafka.metadata.configs import ResourceType
from raftkafka.tools.configs.entities import BROKERS, TOPICS
from raftkafka.tools.configs.resources import alter_resource, settings_of
from raftkafka.tools.configs.settings_text import Change

KINDS = {"topic": TOPICS, "broker": BROKERS}
DEFAULT_SOURCE = 5
_SOURCES = {1: "topic", 2: "broker", 3: "cluster", 4: "static", DEFAULT_SOURCE: "default"}
_TAG = re.compile(r"</?(?:a|b|br|code|em|i|li|ol|p|pre|strong|ul)\b[^>]*>")


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""
    return [console.get("/api/settings", show), console.post("/api/settings", change)]


async def show(cluster: ClusterClient, request: Request) -> list[dict[str, Any]]:
    """Returns all configs of the resource with the given `kind` (topic or broker) and `name`, with their sources and descriptions."""
    kind, name = _resource(request.query_params.get("kind", ""), request.query_params.get("name", ""))
    entries = await settings_of(cluster, kind, name, with_all=True, with_documentation=True)
    # A raftkafka broker describes exactly the configs that have an effect on it. Its descriptions tell it from Apache Kafka.
    resource_type = ResourceType.TOPIC if kind == TOPICS else ResourceType.BROKER
    is_raftkafka = any(each.documentation and each.documentation == documentation(resource_type, each.name) for each in entries)
    return [
        {
            "name": entry.name,
            "value": entry.value,
            "source": _SOURCES.get(entry.config_source, "unknown"),
            "isDefault": entry.config_source == DEFAULT_SOURCE,
            "own": _SOURCES.get(entry.config_source) == kind.removesuffix("s"),
            "default": next((each.value for each in entry.synonyms if each.source == DEFAULT_SOURCE and each.name == entry.name), None),
            "readOnly": entry.read_only,
            "sensitive": entry.is_sensitive,
            "description": entry.documentation if is_raftkafka else _without_markup(entry.documentation or ""),
            "ignored": is_raftkafka and not entry.documentation,
        }
        for entry in entries
    ]


async def change(cluster: ClusterClient, body: dict[str, Any]) -> dict[str, Any]:
    """Sets one config, or removes its override if `value` is null."""
    setting = string_field(body, "setting")
    is_reset = body.get("value") is None
    wanted = Change(added={} if is_reset else {setting: string_field(body, "value")}, deleted=(setting,) if is_reset else ())
    await alter_resource(cluster, *_resource(string_field(body, "kind"), string_field(body, "name")), wanted)
    return {}


def _resource(kind: str, name: str) -> tuple[str, str]:
    """Returns the entity type and name for kafka-configs. An empty broker name means the default of all brokers."""
    if kind not in KINDS:
        raise BadRequest(f"`kind` must be topic or broker, not {kind!r}.")
    if kind == "broker" and name:
        integer_field({"name": name}, "name")
    return KINDS[kind], name


def _without_markup(text: str) -> str:
    """Converts the HTML of Apache Kafka's descriptions to plain text."""
    return " ".join(html.unescape(_TAG.sub(" ", text)).split())
