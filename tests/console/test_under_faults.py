"""Starts a new console under each fault, and checks that its routes and pages show what a real client would find."""

from __future__ import annotations

import contextlib
import functools
import json
import re
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest
import trio
from starlette.applications import Starlette

from raftkafka.base.program import program
from raftkafka.cluster.state.snapshot import Snapshot
from raftkafka.cluster.waiting import wait_until
from raftkafka.console.app import application
from raftkafka.console.console import Console
from raftkafka.console.polling.watcher import Watcher
from raftkafka.console.target import Target
from tests.console.browser import NAME, NEEDS_BROWSER, Running, expect, row_of, running_cluster
from tests.sweeps import with_sweep

pytestmark = [*NEEDS_BROWSER, pytest.mark.long]

GROUPS = ("reader-a", "reader-b", "reader-c")
FAULTS = {
    "isolate": ("partition --from 1", "heal"),
    "drop inbound": ("partition --from 2,3 --to 1 --one-way", "heal"),
    "drop outbound": ("partition --from 1 --to 2,3 --one-way", "heal"),
    "delay": ("partition --from 1 --delay 100", "heal"),
    "stop": ("stop --node 1", "start --node 1"),
    "pause": ("pause --node 1", "resume --node 1"),
    "kill": ("kill --node 1", "start --node 1"),
}
"""Each fault hits node 1, which a new console asks first."""
PAGES = {
    "overview": "orders",
    "topics": "orders",
    "topics/orders": "Move leader",
    "topics/orders/messages": "new",
    "topics/orders/settings": "retention.ms",
    "groups": GROUPS[2],
    f"groups/{GROUPS[0]}": "orders",
    "transactions": "transaction",
    "brokers": "127.0.0.1",
    "balance": "brokers active",
    "security/acls": "ACL",
    "security/users": "user",
    "security/quotas": "quota",
}
"""Each page, with a text that it shows."""
USED_BY_PAGES = {"/api/session", "/api/live", "/film/", "/film/empty", "/api/film", "/{path:path}"}
WITHOUT_BROKERS = {"/api/subjects", "/api/schema", "/api/faults", "/api/fault-kinds", "/api/load"}
NEED_AN_AUTHORIZER = {"/api/acls/add", "/api/acls/delete"}
ACL = {"type": "TOPIC", "name": "other", "pattern": "LITERAL", "principal": "User:a", "host": "*", "permission": "ALLOW"}
USER = {"name": "alice", "mechanism": "SCRAM-SHA-256"}
REQUESTS: list[tuple[str, object]] = [
    *((f"/api/{each}", None) for each in ("brokers", "balance", "acls", "users", "quotas", "messages/download?topic=orders")),
    ("/api/settings?kind=topic&name=orders", None),
    ("/api/settings?kind=broker&name=2", None),
    ("/api/settings", {"kind": "topic", "name": "written", "setting": "retention.ms", "value": "3600000"}),
    ("/api/topics/create", {"name": "scratch", "partitions": 1, "replicationFactor": 2}),
    ("/api/topics/reassign", {"name": "scratch", "partition": 0, "replicas": [2, 3]}),
    ("/api/topics/enlarge", {"name": "scratch", "partitions": 2}),
    ("/api/topics/delete", {"name": "scratch", "repeated": "scratch"}),
    ("/api/messages", {"topic": "written", "value": "x"}),
    ("/api/messages/resend", {"topic": "orders", "partition": 0, "offset": 0, "toTopic": "written"}),
    ("/api/topics/delete-records", {"name": "written", "partitions": [0], "offset": -1}),
    ("/api/lead", {"topic": "written", "partition": 0, "node": 3}),
    ("/api/groups/reset", {"group": "scratch", "to": "to-earliest", "topic": "orders", "execute": True}),
    ("/api/groups/delete", {"group": "scratch"}),
    ("/api/users/set", {**USER, "password": "secret"}),
    ("/api/users/delete", USER),
    ("/api/quotas", {"entity": {"client-id": "other"}, "values": {"producer_byte_rate": 1_000_000}}),
    ("/api/balance", {}),
]
"""The requests that must succeed. The test also checks the results of the routes in `READS`."""
READS = {"/metrics", "/api/messages", "/api/topic", "/api/group", "/api/transactions"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Running]:
    """Each of the three partitions of `orders` has two records, and each group has consumed one of them."""
    with running_cluster(tmp_path_factory.mktemp("clusters"), "--set", "offsets.topic.num.partitions=3") as running:
        running.create_topic("orders", partitions=3, replica_assignment=[[1, 2, 3], [2, 3, 1], [3, 1, 2]])
        running.create_topic("written")
        for partition in range(3):
            running.produce("orders", b"old", b"new", partition=partition)
        for group in GROUPS:
            running.commit(group, "orders", dict.fromkeys(range(3), 1))
        yield running


@pytest.fixture(autouse=True)
def home(cluster: Running, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(cluster.home))


async def call(app: Starlette, path: str, body: object = None) -> tuple[int, str]:
    """Sends a GET, or a POST if there is a body, and returns the status and the text of the response."""
    path, _, query = path.partition("?")
    scope = {"type": "http", "method": "GET" if body is None else "POST", "path": path, "query_string": query.encode(), "headers": []}
    sent: list[Any] = []
    unread = [{"type": "http.request", "body": json.dumps(body).encode()}]

    async def receive() -> Any:
        return unread.pop() if unread else await trio.sleep_forever()

    async def send(message: Any) -> None:
        sent.append(message)

    await app(scope, receive, send)
    return sent[0]["status"], b"".join(each["body"] for each in sent[1:]).decode()


def cold(path: str, body: object = None, *, bootstrap: str = "") -> str:
    """Returns the successful response of a console that knows nothing about the cluster yet."""
    status, text = trio.run(call, application(Console(Target(bootstrap=bootstrap) if bootstrap else Target(name=NAME))), path, body)
    assert status == 200, f"{path}: {text}"
    return text


def samples(metrics: str, name: str) -> list[str]:
    return re.findall(rf"(?m)^kafka_{name}{{.*}} (\S+)$", metrics)


def leaders(cluster: Running, node_id: int = 2) -> list[tuple[int, int]]:
    """Returns the leader and the size of the ISR of every partition, according to one node."""
    metrics = cold("/metrics", bootstrap=cluster.bootstrap.split(",")[node_id - 1])
    columns = (map(int, samples(metrics, f"topic_partition_{name}")) for name in ("leader", "in_sync_replica"))
    return list(zip(*columns, strict=True))


def wait_until_healthy(cluster: Running) -> None:
    wait_until(lambda: all(in_sync == 3 for _, in_sync in leaders(cluster)), what="full ISRs")


@contextlib.contextmanager
def injected(cluster: Running, *commands: str) -> Iterator[None]:
    """Runs the first half of the commands now, and the second half at the end of the block."""
    wait_until_healthy(cluster)
    for command in commands[: len(commands) // 2]:
        cluster.command(*command.split())
    try:
        yield
    finally:
        for command in commands[len(commands) // 2 :]:
            cluster.command(*command.split())


def test_no_route_is_left_out() -> None:
    routes = {route.path for route in application(Console(Target(name=NAME))).routes}
    assert routes == {path.partition("?")[0] for path, _ in REQUESTS} | READS | USED_BY_PAGES | WITHOUT_BROKERS | NEED_AN_AUTHORIZER


def check_pages(cluster: Running, page: Any) -> None:
    """A console forgets its state when no page is open, so each page is the first one."""
    with cluster.console() as address:
        for path, text in PAGES.items():
            page.goto(f"{address}/#/{path}")
            expect(page.locator("#view")).to_contain_text(text)
            expect(page.locator("#view .loading")).to_have_count(0)
            assert page.locator("#view .failure").all_inner_texts() == [], path
            page.goto("about:blank")
        page.goto(f"{address}/#/replication")
        expect(page.frame_locator("iframe").locator("body")).to_contain_text("orders")
        page.goto("about:blank")


@pytest.mark.parametrize("fault", with_sweep(FAULTS, sample=["isolate"]))
def test_every_route_and_page_works_under_a_fault_of_one_node(cluster: Running, page: Any, fault: str) -> None:
    page.goto("about:blank")
    with injected(cluster, *FAULTS[fault]):
        if fault != "delay":
            wait_until(lambda: all(leader > 1 and in_sync == 2 for leader, in_sync in leaders(cluster)), what="new leaders")
        # The only bootstrap server of an external cluster may be the isolated node. A paused one cannot be recognised by its process.
        bootstrap = cluster.bootstrap.split(",")[0] if FAULTS[fault][1] == "heal" else cluster.bootstrap
        for get in (cold, functools.partial(cold, bootstrap=bootstrap)):
            assert samples(get("/metrics"), "consumergroup_lag_sum") == ["3"] * len(GROUPS)
        assert len(json.loads(cold("/api/messages?topic=orders"))["records"]) == 6
        assert [each["end"] for each in json.loads(cold("/api/topic?name=orders"))["partitions"].values()] == [2, 2, 2]
        for group in GROUPS:
            assert [each["lag"] for each in json.loads(cold(f"/api/group?name={group}"))["partitions"]] == [1, 1, 1]
        assert json.loads(cold("/api/transactions"))["incomplete"] is False
        check_pages(cluster, page)
        for path, body in REQUESTS:
            cold(path, body)
        for path in NEED_AN_AUTHORIZER:
            console = application(Console(Target(name=NAME)))
            assert "No Authorizer" in trio.run(call, console, path, {**ACL, "operation": "READ", "operations": ["READ"]})[1]


def test_numbers_of_an_isolated_quorum_leader_are_unknown_on_every_page(cluster: Running, page: Any) -> None:
    wait_until_healthy(cluster)
    page.goto("/#/brokers")
    leader = page.locator("tr:has(.tag.accent) .chip").inner_text()
    with injected(cluster, f"partition --from {leader}", "heal"):
        expect(page.locator('td[data-label="Size"]').nth(int(leader) - 1)).to_have_text("–")
        page.goto("/#/topics")
        expect(row_of(page, "orders").locator('[data-label="Size"]')).to_contain_text("≥")
        page.goto("/#/balance")
        expect(page.locator(".legend > span").nth(int(leader) - 1)).to_have_text(f"{leader} –")
        expect(row_of(page, "fenced").locator('[data-label="Load"]')).to_have_text("-")


def test_isolated_node_does_not_seem_to_rejoin_the_isr_when_the_quorum_is_lost(cluster: Running) -> None:
    snapshots: list[Snapshot] = []

    def is_in_sync(snapshot: Snapshot) -> bool:
        return any(1 in each.metadata.isr for each in snapshot.partitions)

    def lose_the_quorum() -> None:
        wait_until(lambda: snapshots and snapshots[-1].has_metadata and not is_in_sync(snapshots[-1]), what="ISRs without node 1")
        snapshots.clear()
        cluster.command("kill", "--node", "2")
        wait_until(lambda: sum(each.quorum.leader_id < 0 for each in snapshots) > 25, what="several polls without a quorum")

    async def watch() -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(Watcher(Target(name=NAME), snapshots.append).run)
            await trio.to_thread.run_sync(lose_the_quorum)
            nursery.cancel_scope.cancel()

    try:
        with injected(cluster, *FAULTS["isolate"]):
            trio.run(watch)
    finally:
        cluster.command("start", "--node", "2")
    assert not any(map(is_in_sync, snapshots))


def test_leader_that_clients_cannot_reach_makes_only_its_own_numbers_unknown(cluster: Running, page: Any) -> None:
    wait_until_healthy(cluster)
    for partition in range(3):
        for topic in ("orders", "__consumer_offsets"):
            cold("/api/lead", {"topic": topic, "partition": partition, "node": partition + 1})
    command = program("cluster", "inject", "--name", NAME, "--time", "600", "isolate-clients n1")
    with subprocess.Popen(command, env=cluster.environment, stdout=subprocess.DEVNULL) as injector:
        try:
            page.goto("/#/groups")
            expect(page.locator("#view .failure")).to_have_text(re.compile("^Some group coordinators are unavailable"))
            expect(page.locator("td.number")).to_have_text(["≥ 2", "≥ 2"])
            metrics = cold("/metrics")
            assert (samples(metrics, "consumergroup_lag"), samples(metrics, "consumergroup_lag_sum")) == (["1"] * 4, [])
            assert re.findall(r'partition_leader{topic="orders".* (\S+)', metrics) == ["-1", "2", "3"]
            page.locator("td a").first.click()
            expect(page.locator('td[data-label="Lag (records)"]')).to_have_text(["–", "1", "1"])
            assert json.loads(cold("/api/transactions"))["incomplete"] is True
        finally:
            injector.terminate()


def test_pages_say_what_is_unknown_when_two_nodes_and_then_all_are_down(cluster: Running, page: Any) -> None:
    page.goto("about:blank")
    with injected(cluster, "kill --node 1", "kill --node 2", "start --node 1", "start --node 2"):
        page.goto("/#/groups")
        expect(page.locator("#view .failure")).to_have_text(re.compile("^Some group coordinators are unavailable"))
        expect(page.locator("#view")).not_to_contain_text("There are no consumer groups")
        page.goto("/#/topics")
        expect(row_of(page, "orders").locator('[data-label="Size"]')).to_contain_text("≥")
        expect(row_of(page, "orders").locator('[data-label="Records"]')).to_have_text(re.compile("^(–|≥ [246])$"))
        expect(row_of(page, "orders").locator('[data-label="Records/s"]')).to_have_text("–")
        page.goto("/#/brokers")
        expect(page.locator('td[data-label="Leaders"]')).to_have_text(["0", "0", "0"])
        page.goto("/#/overview")
        expect(page.locator(".counts .offline")).to_have_text("4")
        expect(page.locator(".map .chip.lead, .map .chip.insync")).to_have_count(0)
        expect(page.locator(".map .chip.unknown").first).to_have_text("3")
        metrics = cold("/metrics")
        under_replicated = re.findall(r'under_replicated_partition{topic="[^_].* 1\n', metrics)
        expect(page.locator(".counts .short")).to_have_text(str(len(under_replicated)))
        ends = [each["end"] for each in json.loads(cold("/api/topic?name=orders"))["partitions"].values() if each["end"] is not None]
        assert list(map(str, ends)) == re.findall(r'partition_current_offset{topic="orders".* (\d+)', metrics)
        page.goto("/#/balance")
        expect(page.locator("#view .failure")).to_contain_text("controller")

        cluster.command("kill", "--node", "3")
        with cluster.console() as address:
            page.goto(f"{address}/#/topics")
            expect(page.locator("#view .empty")).to_contain_text("The topics are unknown")
            page.goto("about:blank")
        cluster.command("start", "--node", "3")
