"""The routes of the HTTP API. Each has the name and the arguments of the `Cluster` method that it calls."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import attrs

from raftkafka.cluster.faults.plans import scenario_plan
from raftkafka.cluster.faults.scenarios import catalogue
from raftkafka.faults.kinds import HOUR_MS
from raftkafka.faults.parser import parse_fault
from raftkafka.testing.cluster import HEALTHY_TIMEOUT_S
from raftkafka.testing.http_api.schemas import Schema, array, boolean, fields, integer, nullable, number, settings, string
from raftkafka.testing.http_api.session import Session
from raftkafka.testing.notices import plan_notices

JSON = "application/json"
NOTHING = fields()


@attrs.frozen
class Operation:
    """One route. `call` gets the session and the arguments, with their defaults, as keywords.

    An argument comes from the path if the path names it. The others come from the JSON body of a POST or a PUT, and else from the query.
    """

    name: str
    method: str
    path: str
    summary: str
    call: Callable[..., Any]
    arguments: Schema = NOTHING
    result: Schema = NOTHING
    media_type: str = JSON

    @property
    def has_body(self) -> bool:
        return self.method in ("POST", "PUT")

    def is_in_path(self, argument: str) -> bool:
        return f"{{{argument}}}" in self.path


_NODE_ID = integer("A node id.")
_NODE_IDS = array("The ids of the nodes.", _NODE_ID, minItems=1)
_TOPIC = string("The name of the topic.")
_PARTITION = fields(topic=_TOPIC, partition=integer("The partition number."))
_PARTITION_PATH = "/v1/topics/{topic}/partitions/{partition}"
_ONE_WAY = boolean("Whether only the outbound traffic of the nodes is affected.", default=False)
_PEERS = array("The nodes at the other end. By default, all other nodes.", _NODE_ID, default=[])
_MS = integer("The delay in milliseconds.", minimum=1, maximum=HOUR_MS)
_SEED = integer("The seed of the random choices, such as which leader to crash.", default=1)
_PROPERTIES_FILE = string("The path of a properties file for Java clients.")
_TIMES = integer("How many requests are affected, counted over all brokers. With null, the fault lasts until it is removed.")
_REQUESTS = {
    "api": string("The name of a Kafka API, such as Produce."),
    "client": nullable(string("The client.id to match. By default, all clients match."), default=None),
    "topic": nullable(string("The topic that a Produce or Fetch request must include. Only this topic gets an error."), default=None),
    "times": nullable(_TIMES, default=None),
    "skip": integer("How many requests pass before the first one is affected.", default=0),
}
_FAULT_ID = integer("The id of the fault.")
_FAULT_TEXT = string("What the fault did.")
_FAULT_NODES = array("The nodes that its target named.", _NODE_ID)
_FAULT_KIND = string("The kind of fault.")
_FAULT = fields(
    id=_FAULT_ID,
    kind=_FAULT_KIND,
    text=_FAULT_TEXT,
    nodes=_FAULT_NODES,
    count=integer("How many responses it has altered."),
    needs_restore=boolean("Whether its effect outlasts its removal, so that only POST /v1/restore ends it."),
)
_RECORD = fields(
    number=integer("The position of the fault among all faults of the cluster."),
    kind=_FAULT_KIND,
    text=_FAULT_TEXT,
    nodes=_FAULT_NODES,
    partitions=array("The partitions that its target named.", array("A topic and a partition.", {"type": ["string", "integer"]})),
    began_s=number("When it began, in Unix time."),
    ended_s=nullable(number("When it was removed.")),
    recovered_s=nullable(number("When its nodes served again. It is null if they did not, for example because of another fault.")),
)
_RECORDS = fields(faults=array("The faults that were injected.", _RECORD))
_NOTICES = array("The parts of the text that have no effect, or that could be read in another way.", string("One notice."))
_NAMED = {"name": string("The name."), "summary": string("What it does.")}

CLUSTER = fields(
    bootstrap_servers=string("The value for a client's bootstrap.servers."),
    nodes=array("The nodes.", fields(id=_NODE_ID, address=string("host:port"), log_path=string("The file that the node logs to."))),
    properties_file=_PROPERTIES_FILE,
)


def _on_cluster(name: str) -> Callable[..., Any]:
    """Calls the `Cluster` method of this name, which takes node ids as positional arguments."""
    return lambda session, node_ids=(), **arguments: getattr(session.cluster, name)(*node_ids, **arguments)


def _plain(name: str, method: str, path: str, summary: str, /, **arguments: Schema) -> Operation:
    """Returns an operation that calls the `Cluster` method of the same name, and has no result."""
    return Operation(name, method, path, summary, _on_cluster(name), fields(**arguments))


def _query(name: str, path: str, summary: str, arguments: Schema, *, key: str, result: Schema) -> Operation:
    """Returns an operation whose response holds the result of the `Cluster` method in one field."""
    call = _on_cluster(name)
    return Operation(name, "GET", path, summary, lambda session, **given: {key: call(session, **given)}, arguments, fields(**{key: result}))


def _altering(name: str, summary: str, **arguments: Schema) -> Operation:
    """Returns an operation that starts a fault which alters responses."""
    call, path = _on_cluster(name), f"/v1/{name.replace('_', '-')}"
    return Operation(
        name, "POST", path, summary, lambda session, **given: session.keep(call(session, **given)), fields(**_REQUESTS | arguments), _FAULT
    )


def _inject(session: Session, fault: str, seed: int | None) -> dict[str, Any]:
    # The supervisor's errors do not tell invalid input from a failure, so the text is checked here first.
    notices = parse_fault(fault, node_ids=session.cluster.node_ids).notices
    return {**session.keep(session.cluster.inject(fault, seed=seed)), "notices": list(notices)}


def _run_scenario(session: Session, name: str, seed: int) -> dict[str, Any]:
    scenario_plan(name)
    return {"faults": session.cluster.run_scenario(name, seed=seed)}


def _run_plan(session: Session, plan: str, seed: int) -> dict[str, Any]:
    notices = plan_notices(plan, {node_id: session.cluster.log_path(node_id) for node_id in session.cluster.node_ids})
    return {"faults": session.cluster.run_plan(plan, seed=seed), "notices": notices}


OPERATIONS: tuple[Operation, ...] = (
    # The cluster
    Operation("describe", "GET", "/v1/cluster", "Get the addresses and files of the nodes.", Session.describe, result=CLUSTER),
    Operation("close", "DELETE", "/v1/cluster", "Delete the cluster, and exit.", lambda session: session.closing.set()),
    Operation(
        "client_settings",
        "GET",
        "/v1/client-settings",
        "Get the settings of a client, including its credentials in a secured cluster.",
        Session.client_settings,
        fields(user=nullable(string("With ACLs, admin is a super user."), default=None)),
        fields(librdkafka=settings("The client config, with librdkafka's keys."), properties_file=_PROPERTIES_FILE),
    ),
    _query("controller", "/v1/controller", "Wait for an active controller.", NOTHING, key="node_id", result=_NODE_ID),
    _plain(
        "wait_until_healthy",
        "POST",
        "/v1/wait-until-healthy",
        "Wait until every node serves and every replica is in sync.",
        timeout_s=number("The timeout in seconds.", minimum=0, maximum=3_600, default=HEALTHY_TIMEOUT_S),
    ),
    Operation(
        "log_of",
        "GET",
        "/v1/nodes/{node_id}/log",
        "Get everything that a node has logged.",
        _on_cluster("log_of"),
        fields(node_id=_NODE_ID),
        string("The log."),
        "text/plain",
    ),
    Operation(
        "write_trace",
        "GET",
        "/v1/trace",
        "Get the recorded messages, replica states and faults as a web page. The cluster needs --record.",
        Session.trace_page,
        fields(title=string("The title.", default="test"), since_s=number("The start, in Unix time.", minimum=0, maximum=1e11, default=0)),
        string("The page."),
        "text/html",
    ),
    # Topics
    Operation(
        "unique_name",
        "POST",
        "/v1/names",
        "Get a topic or group name that no other test of this cluster gets.",
        lambda session, prefix: {"name": session.unique_name(prefix)},
        fields(prefix=string("The start of the name.", default="test")),
        fields(name=string("The prefix and a number, such as orders-1.")),
    ),
    Operation(
        "create_topic",
        "POST",
        "/v1/topics",
        "Create a topic, and wait until its partitions have leaders.",
        lambda session, **given: {"name": session.cluster.create_topic(**given)},
        fields(
            name=_TOPIC,
            partitions=integer("The number of partitions.", minimum=1, default=1),
            replication_factor=nullable(
                integer("By default 3, or the number of nodes if that is less.", minimum=1, maximum=32_767), default=None
            ),
            config={**settings("The topic configs."), "default": {}},
        ),
        fields(name=_TOPIC),
    ),
    _plain("delete_topic", "DELETE", "/v1/topics/{name}", "Delete a topic.", name=_TOPIC),
    _query("leader_of", f"{_PARTITION_PATH}/leader", "Wait for the partition's leader.", _PARTITION, key="node_id", result=_NODE_ID),
    _plain("elect_leader", "PUT", f"{_PARTITION_PATH}/leader", "Elect an in-sync replica.", **_PARTITION["properties"], node_id=_NODE_ID),
    _query("isr_of", f"{_PARTITION_PATH}/isr", "Get the in-sync replicas.", _PARTITION, key="node_ids", result=array("The ISR.", _NODE_ID)),
    # Nodes and the network
    _plain("kill", "POST", "/v1/kill", "Crash nodes with SIGKILL.", node_ids=_NODE_IDS),
    _plain("stop", "POST", "/v1/stop", "Shut nodes down gracefully.", node_ids=_NODE_IDS),
    _plain("start", "POST", "/v1/start", "Start nodes, and wait until they serve.", node_ids=_NODE_IDS),
    _plain(
        "restart",
        "POST",
        "/v1/restart",
        "Stop and start nodes one after the other.",
        node_ids=array("The ids of the nodes. By default, all nodes.", _NODE_ID, default=[]),
    ),
    _plain("pause", "POST", "/v1/pause", "Pause nodes with SIGSTOP.", node_ids=_NODE_IDS),
    _plain("resume", "POST", "/v1/resume", "Resume paused nodes.", node_ids=_NODE_IDS),
    _plain("isolate", "POST", "/v1/isolate", "Isolate nodes from other nodes.", node_ids=_NODE_IDS, peers=_PEERS, one_way=_ONE_WAY),
    _plain("delay", "POST", "/v1/delay", "Delay the traffic between nodes.", node_ids=_NODE_IDS, ms=_MS, to=_PEERS, one_way=_ONE_WAY),
    _plain("heal", "POST", "/v1/heal", "Remove all network partitions and delays."),
    _plain("restore", "POST", "/v1/restore", "Remove all faults, and wait until the cluster is healthy."),
    # Faults with an id
    Operation(
        "inject",
        "POST",
        "/v1/faults",
        "Start any fault, and wait until it is in effect.",
        _inject,
        fields(fault=string("A fault, such as: kill leader:orders:0"), seed=nullable(_SEED, default=None)),
        fields(**_FAULT["properties"], notices=_NOTICES),
    ),
    _altering(
        "inject_error",
        "Reject requests with an error code.",
        error=string("The name of a Kafka error code, such as NOT_LEADER_OR_FOLLOWER."),
        execute=boolean("Whether the broker executes the request first.", default=False),
    ),
    _altering("delay_responses", "Delay responses.", ms=_MS),
    _altering(
        "drop_response",
        "Close the connection instead of responding.",
        times=nullable(_TIMES, default=1),
        execute=boolean("Whether the broker executes the request first.", default=True),
    ),
    Operation(
        "active_faults",
        "GET",
        "/v1/faults",
        "List the faults that are in force, whichever route or plan started them.",
        Session.active_faults,
        result=fields(faults=array("The faults, oldest first.", _FAULT)),
    ),
    Operation("get_fault", "GET", "/v1/faults/{fault_id}", "Describe a fault.", Session.fault, fields(fault_id=_FAULT_ID), _FAULT),
    Operation(
        "remove_fault",
        "DELETE",
        "/v1/faults/{fault_id}",
        "Remove a fault, and wait until its nodes serve again.",
        Session.remove_fault,
        fields(fault_id=_FAULT_ID),
        _FAULT,
    ),
    # Scenarios and plans
    Operation(
        "run_scenario",
        "POST",
        "/v1/scenarios/{name}",
        "Run a named scenario until the cluster has recovered.",
        _run_scenario,
        fields(name=string("The name of the scenario, such as leader-crash."), seed=_SEED),
        _RECORDS,
    ),
    Operation(
        "run_plan",
        "POST",
        "/v1/plans",
        "Run a fault plan until the cluster has recovered.",
        _run_plan,
        fields(plan=string("One fault per line, such as: 500 ms +2000 kill leader"), seed=_SEED),
        fields(**_RECORDS["properties"], notices=_NOTICES),
    ),
    Operation(
        "fault_kinds",
        "GET",
        "/v1/fault-kinds",
        "List the kinds of fault and the scenarios.",
        lambda _session: catalogue(),
        result=fields(
            kinds=array("The kinds of fault.", fields(**_NAMED, example=string("The fault with its default target and amount."))),
            scenarios=array("The scenarios.", fields(**_NAMED)),
        ),
    ),
)
