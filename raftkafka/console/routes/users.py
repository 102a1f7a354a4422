"""Routes that list, set and delete the SCRAM credentials of users.

Invariant: a password is never stored or returned. The cluster receives only the salted password.
"""

from __future__ import annotations

from typing import Any

from starlette.requests import Request
from starlette.routing import Route

from raftkafka.client.cluster import ClusterClient
from raftkafka.console.console import Console
from raftkafka.console.handlers import BadRequest, string_field
from raftkafka.protocol.messages.describe_user_scram_credentials import DescribeUserScramCredentialsRequest
from raftkafka.security.scram import MECHANISM_CODES
from raftkafka.tools.configs.settings_text import Change
from raftkafka.tools.configs.user_credentials import alter_credentials
from raftkafka.tools.java.errors import raise_for_error

_MECHANISM_NAMES = {code: name for name, code in MECHANISM_CODES.items()}


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""

    def own_user() -> str | None:
        return console.target.security().options.get("username")

    async def show(cluster: ClusterClient, _: Request) -> list[dict[str, Any]]:
        return [{**each, "isOwn": each["name"] == own_user()} for each in await credentials(cluster)]

    async def change(cluster: ClusterClient, body: dict[str, Any], *, is_deletion: bool) -> dict[str, Any]:
        name, mechanism = string_field(body, "name"), string_field(body, "mechanism")
        if mechanism not in MECHANISM_CODES:
            raise BadRequest(f"`mechanism` must be one of {', '.join(MECHANISM_CODES)}.")
        if name == own_user():
            raise BadRequest(f"The console authenticates as {name}, so this change would lock it out. Use kafka-configs instead.")
        wanted = Change(added={}, deleted=(mechanism,)) if is_deletion else Change(added={mechanism: _credential(body)}, deleted=())
        await alter_credentials(cluster, name, wanted)
        return {}

    return [
        console.get("/api/users", show),
        console.post("/api/users/set", lambda cluster, body: change(cluster, body, is_deletion=False)),
        console.post("/api/users/delete", lambda cluster, body: change(cluster, body, is_deletion=True)),
    ]


async def credentials(cluster: ClusterClient) -> list[dict[str, Any]]:
    """Returns the user, mechanism and iteration count of every SCRAM credential."""
    response = await cluster.send(DescribeUserScramCredentialsRequest(users=None))
    raise_for_error(response.error_code, response.error_message)
    return [
        {"name": result.user, "mechanism": _MECHANISM_NAMES.get(each.mechanism, "UNKNOWN"), "iterations": each.iterations}
        for result in sorted(response.results, key=lambda result: result.user)
        for each in result.credential_infos
    ]


def _credential(body: dict[str, Any]) -> str:
    password = string_field(body, "password")
    if not password or "\n" in password:
        raise BadRequest("The password must be one line that is not empty.")
    return f"password={password}"
