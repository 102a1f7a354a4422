"""Interrupts each cluster command at its steps, runs it again, and compares the result with that of an undisturbed run.

By default, each command is interrupted at a few steps. `INTERRUPT_EVERY_STEP=1` interrupts it at all of them.
"""

from __future__ import annotations

import os
import re
import shutil
import sys
from pathlib import Path

import attrs
import pytest
import trio

from raftkafka.client.cluster import open_cluster
from raftkafka.cluster.layout import ClusterLayout
from raftkafka.cluster.process_control.process_table import end_process, listening_ports
from raftkafka.cluster.process_control.processes import pid_of
from raftkafka.cluster.security.securing import is_secured, security_of
from raftkafka.cluster.view import all_views, best_view
from raftkafka.protocol.messages.describe_acls import DescribeAclsRequest
from raftkafka.testing import topics
from tests.cluster.local_folder import LocalFolder, local_folder
from tests.sweeps import with_sweep

pytestmark = [pytest.mark.cluster, pytest.mark.long]

EVERY_STEP = bool(os.environ.get("INTERRUPT_EVERY_STEP"))
_ANY = 1


@attrs.frozen(kw_only=True)
class Case:
    """A command, and the cluster that it finds."""

    node_count: int
    before: tuple[str, ...] | None = ()
    """A command that prepares the running cluster. With None, there is no cluster."""
    command: tuple[str, ...]
    usual_steps: tuple[str, ...]
    """Patterns that select the steps of the default form. The last step that matches is used."""
    restarts_all: bool = False


CASES = {
    "up": Case(node_count=1, before=None, command=("--secure", "--console"), usual_steps=("ca.pem", "/.pid", "CreateAcls", "console.json")),
    "down": Case(node_count=2, command=("down",), usual_steps=("os.kill",)),
    "clean": Case(node_count=1, command=("clean",), usual_steps=("os.kill", "server.properties")),
    "roll": Case(node_count=1, command=("roll",), usual_steps=("Popen",), restarts_all=True),
    "roll-three": Case(node_count=3, command=("roll",), usual_steps=("node2/.pid",), restarts_all=True),
    "secure": Case(node_count=2, command=("secure",), usual_steps=("node2/.server.properties",), restarts_all=True),
    "secure-only": Case(
        node_count=1, before=("secure",), command=("secure", "--only"), usual_steps=("CreateAcls", "os.kill"), restarts_all=True
    ),
    "scale-out": Case(node_count=1, command=("scale-out", "--roles", "broker,controller"), usual_steps=("/.pid", "cluster.json")),
    "scale-in": Case(node_count=2, command=("scale-in", "--node", "2"), usual_steps=("ElectLeaders", "os.kill", "broker.log")),
}


@pytest.mark.parametrize("name", with_sweep(CASES, sample=CASES.keys() - {"roll-three", "secure-only"}))
def test_repeated_command_ends_like_an_undisturbed_one(name: str, tmp_path: Path) -> None:
    case = CASES[name]
    with local_folder(tmp_path / "home") as folder:
        saved = _prepared(folder, case, tmp_path / "saved")
        arguments = folder.up_arguments(case.node_count, *case.command) if case.before is None else list(case.command)

        def interrupted(step: int, signal_name: str) -> tuple[int, str, set[int]]:
            _restore(folder, saved)
            pids = folder.pids()
            command = [sys.executable, str(Path(__file__).with_name("interrupted_command.py")), str(step), signal_name]
            process = folder.begin(*arguments, command=command)
            output = process.communicate()[0]
            return process.returncode, output, pids

        code, output, _ = interrupted(0, "SIGKILL")
        assert code == 0, output
        expected, steps = _state(folder), re.findall("step: (.*)", output)
        usual = [max(number for number, step in enumerate(steps, 1) if pattern in step) for pattern in case.usual_steps]
        for number in range(1, len(steps) + 1) if EVERY_STEP else usual:
            code, output, old_pids = interrupted(number, "SIGINT" if number % 2 else "SIGKILL")
            print(f"--- step {number} of {len(steps)}\n{output}")
            assert "Traceback" not in output
            if code == 0:  # The number of steps varies a little, for example if a new controller joins the voters by itself.
                assert output.count("step: ") < number
            else:
                assert folder.run(*arguments) == 0
            assert _state(folder) == expected
            assert not (case.restarts_all and old_pids & folder.pids())


def _prepared(folder: LocalFolder, case: Case, saved: Path) -> Path | None:
    """Creates the cluster that the command finds, and returns a copy of its files."""
    if case.before is None:
        return None
    assert folder.run(*folder.up_arguments(case.node_count)) == 0
    trio.run(lambda: topics.create(folder.layout(), "orders", partitions=2, replicas=1, config={}))
    assert not case.before or folder.run(*case.before) == 0
    assert folder.run("down") == 0
    return shutil.copytree(folder.home, saved)


def _restore(folder: LocalFolder, saved: Path | None) -> None:
    for pid in folder.pids():
        end_process(pid)
    shutil.rmtree(folder.home, ignore_errors=True)
    if saved is not None:
        shutil.copytree(saved, folder.home)
        assert folder.run("up", "--no-console") == 0


def _state(folder: LocalFolder) -> dict[str, object]:
    """Returns the files, the processes and the metadata of the cluster, without ids, passwords and chosen port numbers."""
    paths = [path for path in (*folder.home.glob("*"), *folder.home.glob("*/*"), *folder.home.glob("*/*/*")) if path.suffix != ".new"]
    state: dict[str, object] = {"files": sorted(str(path.relative_to(folder.home)) for path in paths), "processes": len(folder.pids())}
    if not folder.directory.exists():
        return state
    layout = folder.layout()
    state["nodes"] = [(node.node_id, node.roles, node.state, layout.formed) for node in layout.nodes]
    state["configs"] = [re.sub(r'"[^"]*"|password=.*|:[0-9]+', "", node.properties_path.read_text()) for node in layout.nodes]
    state["listeners"] = [len(listening_ports(pid)) for pid in map(pid_of, layout.nodes) if pid is not None]
    if view := best_view(trio.run(all_views, layout.nodes)):
        state["metadata"] = (view.fenced, sorted(view.quorum.voters), sorted((each.replicas, each.healthy) for each in view.partitions))
        state["acls"] = trio.run(_acls, layout) if is_secured(layout.directory) else None
    return state


async def _acls(layout: ClusterLayout) -> list[tuple[int, str, list[str]]]:
    request = DescribeAclsRequest(
        resource_type_filter=_ANY,
        resource_name_filter=None,
        pattern_type_filter=_ANY,
        principal_filter=None,
        host_filter=None,
        operation=_ANY,
        permission_type=_ANY,
    )
    async with open_cluster(layout.bootstrap, security=security_of(layout.directory)) as client:
        response = await client.send(request)
    return sorted((each.resource_type, each.resource_name, [acl.principal for acl in each.acls]) for each in response.resources)
