"""`raftkafka cluster disposable` and its HTTP API, used as a test in another language would use them."""

from __future__ import annotations

import contextlib
import http.client
import inspect
import json
import re
import subprocess
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import psutil
import pytest

from raftkafka.base.program import program
from raftkafka.cluster.process_control.process_table import command_line_of
from raftkafka.cluster.waiting import wait_until
from raftkafka.testing import Cluster
from raftkafka.testing.http_api.app import MAX_BODY_BYTES, routes
from raftkafka.testing.http_api.openapi import ERROR, document_text
from raftkafka.testing.http_api.operations import OPERATIONS
from raftkafka.testing.http_api.schemas import validate
from raftkafka.testing.http_api.session import Session
from tests import balancing
from tests.testing.test_cluster import send

OPENAPI_FILE = Path(__file__).parents[2] / "docs" / "testing" / "openapi.json"
OTHER_FORMS = {
    "describe": {"bootstrap", "bootstrap_servers", "node_ids", "log_path"},
    "client_settings": {"confluent_config", "kafka_python_config", "aiokafka_config", "properties_file"},
}
"""The operations that stand for several members of `Cluster`."""
NOT_OVER_HTTP = {"open", "produce", "read", "wait_until_well", "lead", "answer_late", "write_film", "cut", "refuse", "lose_answer"}
"""The command itself opens the cluster, other languages produce and read with their own clients, and the others are aliases."""


class Api:
    """A client that checks every response against the OpenAPI file."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        assert process.stdout is not None
        self.process = process
        self.printed = json.loads(process.stdout.readline())
        self.paths = json.loads(OPENAPI_FILE.read_text())["paths"]

    def request(self, method: str, path: str, body: object = None, headers: Mapping[str, str] | None = None) -> tuple[int, Any]:
        headers = {"Authorization": f"Bearer {self.printed['api_token']}"} if headers is None else headers
        with contextlib.closing(http.client.HTTPConnection(urlsplit(self.printed["api_url"]).netloc, timeout=120)) as connection:
            connection.request(method, path, body if body is None or isinstance(body, bytes) else json.dumps(body), dict(headers))
            response = connection.getresponse()
            media_type, text = response.headers.get_content_type(), response.read().decode()
        result = json.loads(text) if media_type == "application/json" else text
        if response.status != 200:
            validate(result, ERROR, name="the error")
        elif path != "/openapi.json":
            (described,) = [each for key, each in self.paths.items() if re.fullmatch(re.sub("{.*?}", "[^/]+", key), path.partition("?")[0])]
            validate(result, described[method.lower()]["responses"]["200"]["content"][media_type]["schema"], name="the response")
        return response.status, result

    def __call__(self, method: str, path: str, **body: object) -> Any:
        status, result = self.request(method, path, body or None)
        assert status == 200, result
        return result


@contextlib.contextmanager
def disposable(*options: str) -> Iterator[Api]:
    with subprocess.Popen(program("cluster", "disposable", *options), stdout=subprocess.PIPE, text=True) as process:
        try:
            yield Api(process)
        finally:
            process.terminate()


@pytest.fixture(scope="module")
def api() -> Iterator[Api]:
    with disposable("--api", "--record", "--set", "retention.ms=86400000", "--set", f"{balancing.KEY}=false") as started:
        yield started


def pids_of(printed: Mapping[str, Any]) -> list[int]:
    return [printed["pid"], *(int(Path(node["log_path"]).with_name("pid").read_text()) for node in printed["nodes"])]


@pytest.mark.slow
def test_openapi_file_describes_exactly_the_routes() -> None:
    text = OPENAPI_FILE.read_text()
    assert text == document_text(), "Run: make references"
    described = {(method.upper(), path) for path, methods in json.loads(text)["paths"].items() for method in methods}
    served = {(method, route.path) for route in routes(Session(Cluster())) for method in route.methods or () if method != "HEAD"}
    assert served == described | {("GET", "/openapi.json")}


def test_manual_lists_every_route() -> None:
    manual = OPENAPI_FILE.with_name("http-api.md").read_text()
    assert [each.path for each in OPERATIONS if f"{each.path}`" not in manual] == []


def test_every_method_of_cluster_has_an_operation_with_its_arguments_and_defaults() -> None:
    operations = {operation.name: operation for operation in OPERATIONS}
    public = {name for name in vars(Cluster) if not name.startswith("_")}
    assert public - NOT_OVER_HTTP - set().union(*(OTHER_FORMS[name] for name in OTHER_FORMS if name in operations)) <= set(operations)
    for name in public & set(operations):
        parameters = dict(inspect.signature(getattr(Cluster, name)).parameters)
        arguments = operations[name].arguments["properties"]
        assert set(arguments) == set(parameters) - {"self", "replicas", "path"}, name
        for key, schema in arguments.items():
            if parameters[key].default is not inspect.Parameter.empty and not operations[name].is_in_path(key):
                assert (schema["default"] or None) == (parameters[key].default or None), (name, key)


@pytest.mark.cluster
def test_requests_without_the_token_are_rejected(api: Api) -> None:
    token = api.printed["api_token"]
    for headers in ({}, {"Authorization": f"Bearer {token[:-1]}"}, {"Authorization": token}, {"Authorization": "Bearer \xe9"}):
        for method, path in (("POST", "/v1/restart"), ("DELETE", "/v1/cluster"), ("GET", "/openapi.json"), ("GET", "/nothing")):
            assert api.request(method, path, None, headers)[0] == 401
    assert all(map(command_line_of, pids_of(api.printed)))
    assert not any(token in command_line_of(pid) for pid in pids_of(api.printed))
    listening = [each.laddr for each in psutil.Process(api.printed["pid"]).net_connections() if each.status == psutil.CONN_LISTEN]
    assert [f"http://{address[0]}:{address[1]}" for address in listening if address] == [api.printed["api_url"]]
    assert api.printed["api_url"].startswith("http://127.0.0.1:")


@pytest.mark.cluster
def test_invalid_requests_get_a_reason(api: Api) -> None:
    cases: list[tuple[str, str, object, int, str]] = [
        ("POST", "/v1/kill", None, 400, "node_ids is required"),
        ("POST", "/v1/kill", {"node_ids": []}, 400, "must not be empty"),
        ("POST", "/v1/kill", {"node_ids": [True]}, 400, "must be of type integer"),
        ("POST", "/v1/kill", {"node_ids": [1], "force": 1}, 400, "unknown field 'force'"),
        ("POST", "/v1/kill", {"node_ids": [1, 7]}, 409, "has no node 7"),
        ("POST", "/v1/restart?node_ids=1", None, 400, "belong in its JSON body"),
        ("POST", "/v1/kill", b"[" * 100_000, 400, "not valid JSON"),
        ("POST", "/v1/kill", b"\xff", 400, "not valid JSON"),
        ("POST", "/v1/kill", [1], 400, "must be a JSON object"),
        ("POST", "/v1/plans", b" " * (MAX_BODY_BYTES + 1), 413, "larger than the limit"),
        ("POST", "/v1/wait-until-healthy", b'{"timeout_s": NaN}', 400, "must be between"),
        ("POST", "/v1/faults", {"fault": "kil n1"}, 400, "Did you mean kill"),
        ("POST", "/v1/faults", {"fault": "kill leader:nothing"}, 409, "there is no topic nothing"),
        ("POST", "/v1/scenarios/leader-crush", None, 400, "Did you mean leader-crash"),
        ("POST", "/v1/plans", {"plan": "kill n1"}, 400, "line 1"),
        ("POST", "/v1/plans", {"plan": "break truncate-by-epoch\n0 ms +1 pause n1"}, 400, "node 1 was started without that"),
        ("POST", "/v1/faults", {"fault": "slow-disk 2"}, 400, "could be a node or an amount"),
        ("POST", "/v1/inject-error", {"api": "Produce", "error": "NOPE"}, 409, "there is no error 'NOPE'"),
        ("POST", "/v1/topics", {"name": "a b"}, 409, "was not created"),
        ("GET", "/v1/nodes/one/log", None, 400, "node_id must be of type integer"),
        ("GET", "/v1/client-settings?user=admin", None, 409, "no user 'admin'"),
        ("DELETE", "/v1/faults/999", None, 404, "no fault with the id 999"),
        ("GET", "/v1/kill", None, 405, "there is no route GET /v1/kill"),
    ]
    for method, path, body, status, reason in cases:
        found, result = api.request(method, path, body)
        assert (found, reason in result.get("error", "")) == (status, True), (path, result)
    assert all(map(command_line_of, pids_of(api.printed)))


@pytest.mark.cluster
@pytest.mark.long
def test_every_operation_has_its_effect(api: Api) -> None:
    bootstrap = api("GET", "/v1/cluster")["bootstrap_servers"]
    assert bootstrap == api.printed["bootstrap_servers"] == api("GET", "/v1/client-settings")["librdkafka"]["bootstrap.servers"]
    assert api("GET", "/openapi.json") == json.loads(OPENAPI_FILE.read_text())
    assert "leader-crash" in [each["name"] for each in api("GET", "/v1/fault-kinds")["scenarios"]]
    topic = api("POST", "/v1/names", prefix="orders")["name"]
    assert topic != api("POST", "/v1/names", prefix="orders")["name"]
    api("POST", "/v1/topics", name=topic, config={"min.insync.replicas": 2})
    partition = f"/v1/topics/{topic}/partitions/0"

    def leaves_and_rejoins_the_isr(fault: str, repair: str) -> None:
        api("POST", f"/v1/{fault}", node_ids=[3])
        wait_until(lambda: 3 not in api("GET", f"{partition}/isr")["node_ids"])
        api("POST", f"/v1/{repair}", **({} if repair in ("heal", "restore") else {"node_ids": [3]}))
        api("POST", "/v1/wait-until-healthy", timeout_s=60)

    for fault, repair in (("kill", "start"), ("stop", "restore"), ("pause", "resume"), ("isolate", "heal")):
        leaves_and_rejoins_the_isr(fault, repair)
    pid = pids_of(api.printed)[3]
    api("POST", "/v1/restart", node_ids=[3])
    assert pids_of(api.printed)[3] != pid
    api("POST", "/v1/delay", node_ids=[1], ms=7, to=[2])
    assert re.search(r"network-faults-changed.*7", api("GET", "/v1/nodes/1/log"))
    api("POST", "/v1/restore")
    api("PUT", f"{partition}/leader", node_id=2)
    wait_until(lambda: api("GET", f"{partition}/leader") == {"node_id": 2})
    assert api("GET", "/v1/controller")["node_id"] in (1, 2, 3)

    for route, arguments in (("inject-error", {"error": "NOT_ENOUGH_REPLICAS"}), ("delay-responses", {"ms": 1}), ("drop-response", {})):
        fault_id = api("POST", f"/v1/{route}", api="Produce", client="a b", times=1, **arguments)["id"]
        assert api("GET", f"/v1/faults/{fault_id}")["count"] == 0
        send(bootstrap, topic, route, client="a b")
        assert api("DELETE", f"/v1/faults/{fault_id}")["count"] == 1

    crash = api("POST", "/v1/faults", fault=f"kill follower:{topic}")
    api("DELETE", f"/v1/faults/{crash['id']}")
    assert crash["nodes"][0] in api("GET", f"{partition}/isr")["node_ids"]
    result = api("POST", "/v1/plans", plan=f"set duration_ms 2000\n0 ms +10 elect-leader leader:{topic}")
    assert result["notices"] == ["line 1: 'set duration_ms 2000' concerns only the simulator, and has no effect on real brokers."]
    (record,) = result["faults"]
    assert record["partitions"] == [[topic, 0]]
    (record,) = api("POST", "/v1/scenarios/leader-crash")["faults"]
    assert record["recovered_s"] > record["began_s"]
    assert "without replication" in api("GET", "/v1/trace?title=orders")
    api("DELETE", f"/v1/topics/{topic}")
    wait_until(lambda: api.request("GET", f"{partition}/isr")[0] == 409)


@pytest.mark.cluster
def test_listed_fault_can_be_removed_by_its_id(api: Api) -> None:
    api("POST", "/v1/restore")
    assert api("GET", "/v1/faults") == {"faults": []}
    api("POST", "/v1/delay", node_ids=[1], ms=1, to=[2], one_way=True)
    rejecting = api("POST", "/v1/inject-error", api="Fetch", error="NOT_LEADER_OR_FOLLOWER", topic="orders")
    delay, listed = api("GET", "/v1/faults")["faults"]
    assert (delay["kind"], delay["nodes"], listed) == ("slow-network", [1], rejecting)
    assert "for topic orders" in listed["text"]
    api("DELETE", f"/v1/faults/{delay['id']}")
    assert api("GET", "/v1/faults") == {"faults": [rejecting]}
    api("DELETE", f"/v1/faults/{rejecting['id']}")


@pytest.mark.cluster
def test_closing_over_http_deletes_a_secured_cluster() -> None:
    with disposable("--api", "--nodes", "1", "--secure") as api:
        assert api("GET", "/v1/client-settings?user=admin")["librdkafka"]["sasl.username"] == "admin"
        pids = pids_of(api.printed)
        api("DELETE", "/v1/cluster")
        assert api.process.wait(60) == 0
        assert not any(map(command_line_of, pids))
        assert not Path(api.printed["properties_file"]).exists()


@pytest.mark.cluster
def test_cluster_has_no_api_by_default_and_exits_when_its_parent_is_killed() -> None:
    parent = "import subprocess, sys; subprocess.run(sys.argv[1:])"
    command = [sys.executable, "-c", parent, *program("cluster", "disposable", "--nodes", "1")]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            printed = Api(process).printed
            pids = pids_of(printed)
            assert set(printed) == {"bootstrap_servers", "nodes", "properties_file", "pid"}
            assert psutil.Process(printed["pid"]).net_connections() == []
        finally:
            process.kill()
    wait_until(lambda: not any(map(command_line_of, pids)) and not Path(printed["properties_file"]).exists())
