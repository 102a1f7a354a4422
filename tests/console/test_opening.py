"""Opens the console as people do: in many tabs, behind a TLS tunnel or a proxy without WebSockets, and with credentials."""

from __future__ import annotations

import contextlib
import functools
import re
import ssl
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import trio
from anyio.from_thread import start_blocking_portal
from confluent_kafka import Producer

from raftkafka.base.errors import ErrorCode
from raftkafka.cli.console_command import _security
from raftkafka.cluster.security.certificates import CertificateAuthority
from raftkafka.cluster.security.securing import FOLDER, USER, http_password
from raftkafka.cluster.view import quorum_request
from raftkafka.console.console import Console
from raftkafka.console.routes.exporter import scrape
from raftkafka.console.target import Target
from tests.console.browser import (
    NAME,
    NEEDS_BROWSER,
    TIMEOUT_MS,
    TIMEOUT_S,
    Running,
    click,
    dialog_of,
    expect,
    row_of,
    running_cluster,
    submit,
)

pytestmark = [*NEEDS_BROWSER, pytest.mark.long]

TABS = 10


async def forward(client: trio.abc.Stream, *, port: int) -> None:
    async def copy(source: trio.abc.Stream, target: trio.abc.Stream) -> None:
        with contextlib.suppress(trio.BrokenResourceError):
            async for data in source:
                await target.send_all(data)
        nursery.cancel_scope.cancel()

    async with await trio.open_tcp_stream("127.0.0.1", port) as console, trio.open_nursery() as nursery:
        nursery.start_soon(copy, client, console)
        nursery.start_soon(copy, console, client)


@contextlib.contextmanager
def tls_tunnel(address: str, folder: Path) -> Iterator[str]:
    """Yields the URL of a tunnel that decrypts the bytes and forwards them unchanged, as stunnel does."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    (folder / "tunnel.pem").write_bytes(CertificateAuthority.make("tunnel").issue("tunnel", hosts=["127.0.0.1"]))
    context.load_cert_chain(folder / "tunnel.pem")
    handler = functools.partial(forward, port=int(address.rpartition(":")[2]))
    with start_blocking_portal("trio") as portal:
        serving, listeners = portal.start_task(functools.partial(trio.serve_ssl_over_tcp, handler, 0, context, host="127.0.0.1"))
        try:
            yield f"https://127.0.0.1:{listeners[0].transport_listener.socket.getsockname()[1]}"
        finally:
            serving.cancel()


def test_console_works_behind_a_tls_tunnel(cluster: Running, chromium: Any, tmp_path: Path) -> None:
    with tls_tunnel(cluster.address, tmp_path) as address, chromium.new_context(locale="en", ignore_https_errors=True) as context:
        context.set_default_timeout(TIMEOUT_MS)
        page = context.new_page()
        sockets: list[str] = []
        page.on("websocket", lambda socket: socket.once("framereceived", lambda _: sockets.append(socket.url)))
        page.goto(f"{address}/#/topics")
        click(page, "Create topic")
        dialog_of(page).get_by_label("Topic", exact=True).fill("tunnelled")
        submit(page)
        page.goto(f"{address}/#/replication")
        expect(page.frame_locator("iframe").locator("#number-under")).to_have_text("0")
        assert sockets == [f"{address.replace('https', 'wss')}/api/{stream}" for stream in ("live", "film")]


def test_every_one_of_many_tabs_loads_and_stays_live(page: Any, cluster: Running) -> None:
    """A browser opens only six HTTP/1.1 connections to a host. The last tabs also open a second stream, for the live trace."""
    tabs = [page.context.new_page() for _ in range(TABS)]
    for tab in tabs[:-2]:
        tab.goto("/#/topics")
        expect(row_of(tab, "orders")).to_be_visible()
    for tab in tabs[-2:]:
        tab.goto("/#/replication")
        expect(tab.frame_locator("iframe").locator("#number-under")).to_have_text("0")
        tab.goto("/#/topics")
    cluster.create_topic("everywhere")
    for tab in tabs:
        expect(row_of(tab, "everywhere")).to_be_visible()


def test_page_uses_server_sent_events_if_websockets_fail(page: Any) -> None:
    page.add_init_script("window.WebSocket = class { constructor() { setTimeout(() => this.onclose()); } };")
    with page.expect_response("**/api/live"):
        page.reload()
    expect(page.locator(".banner")).to_contain_text("The cluster is healthy")


def test_lag_of_only_a_transaction_marker_is_explained_wherever_it_is_shown(page: Any, cluster: Running) -> None:
    cluster.create_topic("payments")
    producer = Producer(cluster.settings({"transactional.id": "payer"}))
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce("payments", b"paid")
    producer.commit_transaction(TIMEOUT_S)
    cluster.commit("done", "payments", {0: 1})

    page.goto("/#/replication")
    expect(page.frame_locator("iframe").locator("#numbers")).to_contain_text("1 Consumer lag (only transaction markers)")
    for path, places in (("groups", 1), ("groups/done", 1), ("topics", 2)):
        page.goto(f"/#/{path}")
        expect(page.locator(".tag.markers")).to_have_text(["transaction marker only"] * places)
        expect(page.locator("#view")).to_contain_text("A transaction ends with a marker")

    cluster.commit("done", "payments", {0: 0})
    expect(row_of(page, "payments")).to_contain_text("lag 2")
    for path in ("topics", "groups", "groups/done"):
        page.goto(f"/#/{path}")
        expect(page.locator("td .warn").first).to_have_text("2")
        expect(page.locator("#view")).not_to_contain_text(re.compile("marker only|ends with a marker"))


@pytest.fixture(scope="module")
def secured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Running]:
    with running_cluster(tmp_path_factory.mktemp("secured"), "--nodes", "1", "--secure") as running:
        yield running


def test_websocket_works_with_the_password_of_a_secured_cluster(secured: Running, chromium: Any) -> None:
    credentials = {"username": "admin", "password": http_password(secured.home / NAME)}
    with chromium.new_context(locale="en", http_credentials=credentials) as context:
        page = context.new_page()
        requested: list[str] = []
        page.on("request", lambda request: requested.append(request.url))
        page.goto(secured.address)
        expect(page.locator(".banner")).to_contain_text("The cluster is healthy")
    assert f"{secured.address}/api/live" not in requested, "the page has fallen back to server-sent events"


def test_metrics_are_confirmed_for_a_user_who_may_not_describe_the_quorum(secured: Running) -> None:
    target = Target(bootstrap=secured.bootstrap, given=_security(str(secured.home / NAME / FOLDER / USER)))

    async def metrics() -> str:
        async with target.client() as client:
            assert (await client.send(quorum_request())).error_code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED
            return await scrape(Console(target), client)

    assert "kafka_cluster_healthy 1\n" in trio.run(metrics)
