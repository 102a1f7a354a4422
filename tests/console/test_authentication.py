"""A console with credentials requires a password at all times, also on requests that began before it had credentials."""

from __future__ import annotations

import ssl
from pathlib import Path
from types import SimpleNamespace

import attrs
import pytest
import trio
import trio.testing
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Route
from starlette.types import Message

from raftkafka.client.security import ClientSecurity
from raftkafka.cluster.security.securing import ADMIN, FOLDER
from raftkafka.console.guard import AccessPolicy, Guard
from raftkafka.console.streams import Emit, stream_routes
from raftkafka.console.target import Target


@pytest.mark.parametrize(
    ("given", "password"),
    [
        (ClientSecurity(), None),
        (ClientSecurity(mechanism="PLAIN", options={"username": "a", "password": "of the file"}), "of the file"),
        (ClientSecurity(mechanism="OAUTHBEARER", options={"token": "t"}), "own"),
        (ClientSecurity(context=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)), "own"),
    ],
)
def test_credentials_of_any_kind_require_a_password(given: ClientSecurity, password: str | None) -> None:
    assert Target(bootstrap="localhost:9092", given=given, own_password="own").password() == password


def test_the_password_follows_the_cluster_and_fails_closed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Target, "layout", lambda _: SimpleNamespace(directory=tmp_path))
    target, admin = Target(name="dev", own_password="own"), tmp_path / FOLDER / ADMIN
    assert target.password() is None
    admin.parent.mkdir()
    admin.write_text("")
    assert target.password() == "own"
    admin.write_text('sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="secret";')
    assert target.password() == "secret"
    monkeypatch.setattr(Target, "layout", lambda _: None)
    assert target.password() == "secret"


@attrs.define
class Visit:
    """One request without a password, to a console whose password the test sets while the request is in progress."""

    password: str | None = None
    sent: list[Message] = attrs.field(factory=list)

    async def run(self, route: BaseRoute, method: str, incoming: trio.MemoryReceiveChannel[Message]) -> None:
        async def send(message: Message) -> None:
            self.sent.append(message)

        scope = {"type": "http", "method": method, "path": "/", "headers": [(b"host", b"localhost"), (b"x-console-token", b"t")]}
        if method == "WEBSOCKET":
            scope |= {"type": "websocket", "subprotocols": ["t"], "headers": [(b"host", b"localhost"), (b"sec-websocket-protocol", b"t")]}
        await Guard(Starlette(routes=[route]), AccessPolicy(token="t", password=lambda: self.password))(scope, incoming.receive, send)


async def test_an_open_stream_ends_when_a_password_becomes_required() -> None:
    visit = Visit()
    client, incoming = trio.open_memory_channel[Message](1)

    async def events(emit: Emit) -> None:
        await emit("public")
        visit.password = "secret"
        await emit("confidential")
        await trio.sleep_forever()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(visit.run, stream_routes("/", events)[0], "GET", incoming)
        while not visit.sent or visit.sent[-1].get("more_body", "status" in visit.sent[-1]):
            await trio.testing.wait_all_tasks_blocked()
            assert b"data: confidential\n\n" not in [each.get("body") for each in visit.sent]
        await client.send({"type": "http.disconnect"})
    assert [each.get("body") for each in visit.sent[1:]] == [b"data: public\n\n", None]


async def test_an_open_websocket_is_closed_when_a_password_becomes_required() -> None:
    visit = Visit()
    client, incoming = trio.open_memory_channel[Message](1)

    async def events(emit: Emit) -> None:
        await emit("public")
        visit.password = "secret"
        await emit("confidential")

    async with trio.open_nursery() as nursery:
        nursery.start_soon(visit.run, stream_routes("/", events)[1], "WEBSOCKET", incoming)
        await client.send({"type": "websocket.connect"})
        await trio.testing.wait_all_tasks_blocked()
        await client.send({"type": "websocket.disconnect", "code": 1008})
    assert [each.get("text", each["type"]) for each in visit.sent] == ["websocket.accept", "public", "websocket.close"]


async def test_post_is_rejected_if_password_becomes_required_before_its_body_arrives() -> None:
    visit, changes = Visit(), []
    client, incoming = trio.open_memory_channel[Message](1)

    async def change(request: Request) -> Response:
        changes.append(await request.body())
        return Response()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(visit.run, Route("/", change, methods=["POST"]), "POST", incoming)
        await trio.testing.wait_all_tasks_blocked()
        visit.password = "secret"
        await client.send({"type": "http.request", "body": b"{}"})
    assert (visit.sent[0]["status"], changes) == (401, [])
