"""Fault injection from the page. Each fault runs the matching `raftkafka cluster` command in a subprocess.

Faults are available only for a cluster that `make cluster` started. The console cannot control the processes or the network of other
clusters.
"""

from __future__ import annotations

import subprocess
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import trio
from starlette.requests import Request
from starlette.routing import Route

from raftkafka.base.ids import TopicPartition
from raftkafka.base.program import program
from raftkafka.client.cluster import ClusterClient
from raftkafka.cluster.faults.plans import scenario_plan
from raftkafka.cluster.faults.scenarios import SCENARIOS, catalogue
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.leadership import make_leader
from raftkafka.cluster.nodes import supported_needs
from raftkafka.console.console import Console
from raftkafka.console.handlers import BadRequest, integer_field, json_handler, read_json_body, string_field
from raftkafka.faults.kinds import KINDS, InvalidFault
from raftkafka.faults.parser import parse_fault

Body = Mapping[str, Any]

DEFAULT_SECONDS = 5
MAX_SECONDS = 600


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""

    async def inject_fault(request: Request) -> dict[str, Any]:
        body = await read_json_body(request)
        command = command_of(body)
        if console.target.name is None:
            raise BadRequest("Fault injection is available only for clusters that were started with `raftkafka cluster up`.")
        console.watcher.poll_faster()
        details = {key: body.get(key) for key in ("node", "from", "to", "delay")} | ({"fault": body["fault"]} if "fault" in body else {})
        with console.event_log.user_action(string_field(body, "what"), **details):
            return {"said": await _run(["cluster", command[0], "--name", console.target.name, *command[1:]])}

    async def fault_kinds(_request: Request) -> object:
        everything = catalogue()
        kinds = [each for each in everything["kinds"] if _is_available(each["name"])]
        scenarios = [
            each for each in everything["scenarios"] if all(_is_available(step.fault.kind) for step in scenario_plan(each["name"]))
        ]
        return {"kinds": kinds, "scenarios": scenarios}

    async def move_leader(cluster: ClusterClient, body: dict[str, Any]) -> dict[str, Any]:
        """Moves the leadership of a partition to one of its in-sync replicas."""
        partition = TopicPartition(string_field(body, "topic"), integer_field(body, "partition"))
        node_id = integer_field(body, "node")
        with console.event_log.user_action("lead", node=node_id, partition=str(partition)):
            try:
                await make_leader(cluster, partition, node_id)
            except ClusterError as error:
                raise BadRequest(str(error)) from None
        return {}

    return [
        Route("/api/faults", json_handler(inject_fault), methods=["POST"]),
        Route("/api/fault-kinds", json_handler(fault_kinds)),
        console.post("/api/lead", move_leader),
    ]


def command_of(body: dict[str, Any]) -> Sequence[str]:
    """Returns the command-line arguments for a fault request. `what` names the fault; `node`, or `from` and `to`, name its targets."""
    what = string_field(body, "what")
    if what not in _COMMANDS:
        raise BadRequest(f"Unknown fault {what!r}. Use one of: {', '.join(_COMMANDS)}.")
    return _COMMANDS[what](body)


def _on_node(verb: str, *options: str) -> Callable[[dict[str, Any]], Sequence[str]]:
    return lambda body: [verb, "--node", str(integer_field(body, "node")), *options]


def _between(*options: str) -> Callable[[dict[str, Any]], Sequence[str]]:
    def words(body: dict[str, Any]) -> Sequence[str]:
        to = ["--to", _ids(body, "to")] if body.get("to") else []
        delay = ["--delay", str(integer_field(body, "delay"))] if body.get("delay") else []
        return ["partition", "--from", _ids(body, "from"), *to, *delay, *options]

    return words


def _inject(body: dict[str, Any]) -> Sequence[str]:
    """`fault` is a fault in the words of `cluster inject`, which lasts `seconds`, or the name of a scenario."""
    text = string_field(body, "fault").strip()
    if text in SCENARIOS and text not in KINDS:
        return ["inject", text]
    seconds = integer_field(body, "seconds", DEFAULT_SECONDS)
    if not 0 <= seconds <= MAX_SECONDS:
        raise BadRequest(f"`seconds` must be between 0 and {MAX_SECONDS}.")
    try:
        fault = parse_fault(text, node_ids=())
    except InvalidFault as error:
        raise BadRequest(str(error)) from None
    if not text.isprintable():
        raise BadRequest("`fault` must not contain control characters.")
    # The command knows the nodes, so it decides whether a doubtful text is ambiguous, and prints its notices.
    return ["inject", "--time", str(seconds), "--", text if fault.notices else str(fault)]


def _is_available(kind: str) -> bool:
    return KINDS[kind].needs in (None, *supported_needs())


def _ids(body: Body, key: str) -> str:
    value = body.get(key)
    if not isinstance(value, list) or not value or not all(type(each) is int for each in value):
        raise BadRequest(f"`{key}` must be a non-empty list of node ids.")
    return ",".join(map(str, value))


_COMMANDS: Mapping[str, Callable[[dict[str, Any]], Sequence[str]]] = {
    "kill": _on_node("kill"),
    "pause": _on_node("pause"),
    "resume": _on_node("resume"),
    "stop": _on_node("stop"),
    "start": _on_node("start"),
    "wipe": _on_node("wipe", "--kill"),
    "cut": _between(),
    "cut-one-way": _between("--one-way"),
    "inject": _inject,
    "heal": lambda _: ["heal"],
}


async def _run(arguments: Sequence[str]) -> str:
    """Runs a `raftkafka` command and returns its output. Raises `BadRequest` with the output if the command fails."""
    done = await trio.run_process(program(*arguments), stdin=b"", capture_stdout=True, stderr=subprocess.STDOUT, check=False)
    output = done.stdout.decode(errors="replace").strip()
    if done.returncode:
        raise BadRequest(output or f"The command failed with exit code {done.returncode}.")
    return output
