"""Tests the console of a secured cluster: every change works with the administrator's password, and a wrong password is rejected."""

from __future__ import annotations

import json
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator
from typing import Any

import attrs
import pytest
from starlette.routing import Route

from raftkafka.base.program import program
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.console.app import application
from raftkafka.console.console import Console
from raftkafka.console.target import Target
from raftkafka.security.basic import authorization
from tests.cluster.secured_system import ADMIN, PASSWORDS, client_keys, secured_system
from tests.ports import unused_ports

pytestmark = [pytest.mark.cluster, pytest.mark.slow]


@attrs.frozen
class Page:
    """Sends the same HTTP requests as the console's page."""

    address: str
    authorization: str = authorization(ADMIN, PASSWORDS[ADMIN])

    def open(self, path: str, body: dict[str, Any] | None = None, **headers: str) -> Any:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.address + path, data, {"authorization": self.authorization, **headers})
        return urllib.request.urlopen(request, timeout=TIMEOUT_S)

    def get(self, path: str) -> Any:
        with self.open(path) as answer:
            return json.load(answer)

    def post(self, path: str, **body: Any) -> Any:
        with self.open(path, body, **{"x-console-token": self.get("/api/session")["token"]}) as answer:
            return json.load(answer)


@pytest.fixture(scope="module")
def page(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Page]:
    directory = tmp_path_factory.mktemp("closed")
    login = directory / "admin.properties"
    login.write_text("".join(f"{key}={value}\n" for key, value in client_keys(ADMIN).items()))
    with secured_system("ours", directory / "cluster") as system:
        (port,) = unused_ports(1)
        command = program("console", "--bootstrap-server", system.bootstrap, "--command-config", str(login), "--port", str(port))
        console = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        try:
            assert console.stdout is not None
            assert f":{port}" in console.stdout.readline()
            yield Page(f"http://127.0.0.1:{port}")
        finally:
            console.terminate()
            console.wait()


def test_wrong_password_is_rejected_on_every_route(page: Page) -> None:
    paths = {route.path for route in application(Console(Target())).routes if isinstance(route, Route)}
    assert {"/api/live", "/metrics", "/api/messages/download", "/api/users/set"} <= paths
    for path in paths - {"/{path:path}"} | {"/"}:
        with pytest.raises(urllib.error.HTTPError, match="401"):
            Page(page.address, authorization=authorization(ADMIN, "wrong")).open(path)


def test_administrator_changes_topics_messages_and_configs(page: Page) -> None:
    page.post("/api/topics/create", name="notes", partitions=1, replicationFactor=1)
    page.post("/api/topics/enlarge", name="notes", partitions=2)
    assert page.post("/api/messages", topic="notes", value="hello", partition=1) == {"partition": 1, "offset": 0}
    assert [record["value"]["text"] for record in page.get("/api/messages?topic=notes")["records"]] == ["hello"]
    page.post("/api/settings", kind="topic", name="notes", setting="retention.ms", value="60000")
    assert {"retention.ms": "60000"}.items() <= {
        setting["name"]: setting["value"] for setting in page.get("/api/settings?kind=topic&name=notes")
    }.items()
    page.post("/api/topics/delete", name="notes", repeated="notes")


@pytest.mark.parametrize(
    ("path", "body", "message"),
    [
        ("/api/acls/delete", {"type": "ANY"}, "`type` must be one of"),
        ("/api/acls/add", {"operations": []}, "at least one operation"),
        ("/api/users/set", {"name": "carol", "mechanism": "SCRAM-SHA-256", "password": ""}, "not empty"),
        ("/api/quotas", {"entity": {"user": "carol"}, "values": {"producer_byte_rate": "nan"}}, "must be a number"),
        ("/api/topics/create", {"name": "huge", "partitions": 2**31}, "out of range"),
        ("/api/topics/reassign", {"name": "notes", "partition": 0, "replicas": "1,2"}, "list of integers"),
        ("/api/settings", {"kind": "broker", "name": "one", "setting": "log.retention.ms"}, "must be an integer"),
    ],
)
def test_invalid_change_is_rejected_with_its_reason(page: Page, path: str, body: dict[str, Any], message: str) -> None:
    with pytest.raises(urllib.error.HTTPError, match="400") as rejection:
        page.post(path, **body)
    assert message in json.load(rejection.value)["error"]


def test_demo_clients_authenticate_and_their_offsets_can_be_reset(page: Page) -> None:
    def wait_for(enough: Any) -> None:
        """Waits until the live state satisfies the predicate."""
        with page.open("/api/live") as live:
            states = (json.loads(line[5:]) for line in live if line.startswith(b"data:"))
            wait_until(lambda: enough(next(states)), what="the live state", interval_s=0)

    page.post("/api/load", rate=100)
    wait_for(lambda live_state: (live_state.get("load") or {}).get("read", 0) > 0)
    wait_for(lambda live_state: "console-demo" in (live_state.get("groups") or {}))
    page.post("/api/load", rate=None)
    wait_for(lambda live_state: (live_state.get("groups") or {}).get("console-demo", {}).get("state") == "Empty")
    plan = page.post("/api/groups/reset", group="console-demo", to="to-earliest", execute=True)["plan"]
    assert {each["to"] for each in plan} == {0}
    page.post("/api/groups/delete", group="console-demo")
