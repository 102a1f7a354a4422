"""`raftkafka cluster heal` undoes every fault, also if its injector was killed. All tests share one cluster.

By default, the injector and `heal` are killed at a few of their steps. `INTERRUPT_EVERY_STEP=1` kills them at all steps.
"""

from __future__ import annotations

import contextlib
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import trio

from raftkafka.base import log_files
from raftkafka.base.ids import TopicPartition
from raftkafka.client.security import ClientSecurity
from raftkafka.cluster import leadership
from raftkafka.cluster.faults.injector import Injector
from raftkafka.cluster.faults.journal import Journal, recorded_faults
from raftkafka.cluster.layout import ClusterError, NodeLayout
from raftkafka.cluster.nodes import Nodes, supported_needs
from raftkafka.cluster.process_control.process_table import is_paused
from raftkafka.cluster.process_control.processes import ProcessState, process_state
from raftkafka.cluster.state.advice import recovery_steps
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.faults.kinds import Runtime, kinds_of
from raftkafka.faults.parser import parse_fault
from raftkafka.protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from raftkafka.testing import topics
from raftkafka.testing.topic_records import Reader, Writer, complete
from tests.cluster.local_folder import LocalFolder, local_folder

pytestmark = [pytest.mark.cluster, pytest.mark.long]

EVERY_STEP = bool(os.environ.get("INTERRUPT_EVERY_STEP"))
KINDS = [name for name, kind in kinds_of(Runtime.REAL).items() if kind.needs in (None, *supported_needs())]
"""The faults of a cluster from `cluster up`. `tests/testing/test_restore.py` has those that only a temporary cluster supports."""
UNCLEAN_ELECTION = "unclean-election leader:orders:0 600000 ms"
_TOPIC, _BROKER = 2, 4
_KILLED_IN_EFFECT = """
import os, signal, sys
from raftkafka.cli.main import main
from raftkafka.cluster.faults.injector import Injector

def begin_and_die(*arguments, begin=Injector.begin, **options):
    if error := begin(*arguments, **options).error:
        raise error
    os.kill(os.getpid(), signal.SIGKILL)

Injector.begin = begin_and_die
main(sys.argv[1:])
"""


@pytest.fixture(scope="module")
def shared_folder(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalFolder]:
    with local_folder(tmp_path_factory.mktemp("heal")) as folder:
        assert folder.run(*folder.up_arguments(3)) == 0
        create_topic(folder, "orders")
        transfer(folder, Writer("orders", [(None, b"first")], partition=0))
        yield folder


@pytest.fixture
def folder(shared_folder: LocalFolder) -> Iterator[LocalFolder]:
    """The shared cluster. The test must leave it in the state in which it found it."""
    before = settled_state(shared_folder)
    yield shared_folder
    assert settled_state(shared_folder) == before


def create_topic(folder: LocalFolder, name: str, *, replicas: int = 3, **config: str) -> None:
    config = {"min.insync.replicas": "2", **config}
    trio.run(lambda: topics.create(folder.layout(), name, partitions=1, replicas=replicas, config=config))


def transfer(folder: LocalFolder, work: Reader | Writer) -> None:
    trio.run(lambda: complete(work, bootstrap=folder.layout().bootstrap, security=ClientSecurity(), timeout_s=TIMEOUT_S))


def injector_of(folder: LocalFolder) -> Injector:
    return Injector(Nodes(folder.layout()), journal=Journal(folder.directory))


def replicas_of(folder: LocalFolder, topic: str) -> tuple[int, ...]:
    return next(each.replicas for each in injector_of(folder).view().partitions if each.topic == topic)


def faults_in_node(node: NodeLayout) -> list[str]:
    """Returns the faults that the running process of a node last reported to be in force."""
    log = log_files.read_log(node.log_path).decode().rpartition(" listening ")[2]
    latest = dict(re.findall(r" (network-faults-changed|disk-faults-changed|clock-offset-injected) (.*)", log))
    return [values for values in latest.values() if re.search(r"[1-9]|clients|free_bytes=0", values)]


def local_state(folder: LocalFolder) -> dict[str, Any]:
    """Returns the part of the state that needs no response from the nodes."""
    nodes = folder.layout().nodes
    return {
        "processes": [process_state(node) for node in nodes],
        "fault files": [node.faults_path.exists() for node in nodes],
        "faults in nodes": [faults_in_node(node) for node in nodes],
    }


def settled_state(folder: LocalFolder) -> dict[str, Any]:
    """Returns everything that a fault may change, once the replicas have caught up. Leaders may differ, as after any failover."""
    nodes = Nodes(folder.layout())
    assert len(nodes.running()) == 3
    wait_until(lambda: nodes.is_healthy() and not injector_of(folder).admin(leadership.reassignment_targets), what="recovery")
    wait_until(lambda: not any(map(faults_in_node, nodes.layout.nodes)), what="the nodes to report the end of their faults")
    view = injector_of(folder).view()
    resources = [(_TOPIC, "orders"), *((_BROKER, str(node_id)) for node_id in nodes.node_ids)]
    reader = Reader("orders", at_least=0)
    transfer(folder, reader)
    return {
        **local_state(folder),
        "journal": sorted(path.name for path in folder.directory.glob("injected-faults/*")),
        "replicas": [(each.replicas, each.offline) for each in view.partitions if each.topic == "orders"],
        "logs": [bool(list(node.data_dir.glob("orders-0/*.log"))) for node in nodes.layout.nodes],
        "records": reader.records,
        "configs": [configs_of(folder, *resource) for resource in resources],
    }


def configs_of(folder: LocalFolder, resource_type: int, name: str) -> dict[str, str | None]:
    """Returns all configs of a topic or a broker, which include the replication throttles."""
    request = DescribeConfigsRequest(resources=[DescribeConfigsResource(resource_type=resource_type, resource_name=name)])
    node_id = int(name) if resource_type == _BROKER else 1
    (result,) = injector_of(folder).admin(lambda client: client.send(request, node_id)).results
    assert result.configs
    return {each.name: each.value for each in result.configs}


def abandon(folder: LocalFolder, fault: str) -> None:
    """Runs `cluster inject`, and kills it with SIGKILL as soon as its fault is in effect."""
    process = folder.begin("inject", fault, "--time", "600", command=[sys.executable, "-c", _KILLED_IN_EFFECT])
    output = process.communicate()[0]
    assert process.returncode == -signal.SIGKILL, output


def killed_at_step(folder: LocalFolder, step: int, *arguments: str) -> list[str]:
    """Runs a command, and kills it before a step, or never if that is 0. Returns its steps."""
    command = [sys.executable, str(Path(__file__).with_name("interrupted_command.py")), str(step), "SIGKILL"]
    process = folder.begin(*arguments, command=command)
    output = process.communicate()[0]
    assert process.returncode in (0, -signal.SIGKILL), output
    return re.findall("step: (.*)", output)


def chosen_steps(steps: list[str], *patterns: str) -> list[int]:
    """Returns the number of the first step that matches each pattern."""
    numbers = range(1, len(steps) + 1)
    return list(numbers) if EVERY_STEP else [next(number for number in numbers if pattern in steps[number - 1]) for pattern in patterns]


@contextlib.contextmanager
def live_injector(folder: LocalFolder, fault: str) -> Iterator[subprocess.Popen[str]]:
    """Yields a `cluster inject` whose fault has taken a node down."""
    with folder.begin("inject", fault, "--time", "600") as process:
        try:
            wait_until(lambda: ProcessState.STOPPED in local_state(folder)["processes"], what="the fault")
            yield process
        finally:
            process.kill()


@pytest.mark.parametrize("kind", KINDS)
def test_fault_of_a_killed_injector_is_undone(folder: LocalFolder, kind: str) -> None:
    state_before = local_state(folder)
    partitions_before = injector_of(folder).view().partitions
    abandon(folder, kind)
    assert [(fault.kind, fault.is_injector_alive) for fault in recorded_faults(folder.directory)] == [(kind, False)]
    wait_until(lambda: local_state(folder) != state_before or injector_of(folder).view().partitions != partitions_before, what="an effect")
    assert folder.run("heal") == 0


def test_injector_may_be_killed_at_any_step(folder: LocalFolder) -> None:
    before = settled_state(folder)
    arguments = ("inject", "unclean-election leader:orders:0 1 ms", "--time", "1")
    steps = killed_at_step(folder, 0, *arguments)
    for step in chosen_steps(steps, "AlterPartitionReassignments", "Popen"):
        assert settled_state(folder) == before
        print(killed_at_step(folder, step, *arguments))
        assert folder.run("heal") == 0


def test_heal_may_be_killed_at_any_step_and_repeated(folder: LocalFolder) -> None:
    before = settled_state(folder)
    abandon(folder, UNCLEAN_ELECTION)
    steps = killed_at_step(folder, 0, "heal")
    for step in chosen_steps(steps, "AlterPartitionReassignments"):
        assert settled_state(folder) == before
        abandon(folder, UNCLEAN_ELECTION)
        print(killed_at_step(folder, step, "heal"))
        assert folder.run("heal") == 0


def test_record_outlasts_a_shutdown_and_the_commands_name_it(folder: LocalFolder, capsys: pytest.CaptureFixture[str]) -> None:
    abandon(folder, UNCLEAN_ELECTION)
    assert folder.run("down") == 0
    assert folder.run("heal") == 1
    assert "min.insync.replicas=1 of topic orders and the replicas of orders-0 without a majority" in capsys.readouterr().err
    assert not folder.pids()
    assert folder.run("up", "--no-console") == 0
    assert "has not been undone: unclean election for orders-0" in capsys.readouterr().err
    assert len(replicas_of(folder, "orders")) == 2
    assert folder.run("heal") == 0
    assert "undone: unclean election for orders-0" in capsys.readouterr().out


def test_live_injector_ends_its_own_fault_and_succeeds(folder: LocalFolder) -> None:
    with live_injector(folder, UNCLEAN_ELECTION) as process:
        assert [fault.is_injector_alive for fault in recorded_faults(folder.directory)] == [True]
        with pytest.raises(ClusterError, match="another leadership fault is active on orders-0"):
            injector_of(folder).begin(parse_fault("elect-leader leader:orders:0"))
        assert folder.run("heal") == 0
        output = process.communicate()[0]
        assert (process.returncode, "over; recovered" in output) == (0, True), output


def test_fault_of_a_suspended_injector_is_left_to_it(folder: LocalFolder, capsys: pytest.CaptureFixture[str]) -> None:
    with live_injector(folder, "kill n2") as process:
        process.send_signal(signal.SIGSTOP)
        wait_until(lambda: is_paused(process.pid))
        assert folder.run("heal") == 1
        assert f"Its injector (pid {process.pid}) is suspended" in capsys.readouterr().err
        assert process_state(folder.layout().node(2)) is ProcessState.STOPPED
    assert folder.run("heal") == 0


def test_node_that_the_user_has_paused_stays_paused(folder: LocalFolder, capsys: pytest.CaptureFixture[str]) -> None:
    abandon(folder, "pause n1")
    assert folder.run("pause", "--node", "2") == 0
    assert folder.run("heal") == 0
    assert "node 2 is still paused" in capsys.readouterr().out
    assert local_state(folder)["processes"] == [ProcessState.RUNNING, ProcessState.PAUSED, ProcessState.RUNNING]
    assert folder.run("resume", "--node", "2") == 0


def test_record_is_kept_while_the_reassignment_back_waits_for_a_node(folder: LocalFolder, capsys: pytest.CaptureFixture[str]) -> None:
    create_topic(folder, "solo", replicas=1)
    (original,) = replicas_of(folder, "solo")
    abandon(folder, "reassign leader:solo:0")
    wait_until(lambda: original not in replicas_of(folder, "solo"), what="the end of the reassignment")
    (holder,) = replicas_of(folder, "solo")
    assert folder.run("kill", "--node", str(holder)) == 0
    status = folder.run("heal")
    error = capsys.readouterr().err
    records = recorded_faults(folder.directory)
    assert folder.run("start", "--node", str(holder)) == 0
    assert (status, len(records)) == (1, 1)
    assert re.search(rf"reassignment of solo-0 .* is still pending.* Run `.*start (NODE=|--node ){holder}.*heal", error)
    assert folder.run("heal") == 0
    wait_until(lambda: replicas_of(folder, "solo") == (original,), what="the original replica")
    trio.run(topics.delete, folder.layout(), "solo")


def test_every_advised_command_succeeds_without_a_majority(folder: LocalFolder, capsys: pytest.CaptureFixture[str]) -> None:
    abandon(folder, "reassign leader:orders:0")
    assert folder.run("stop", "--node", "2") == 0
    assert folder.run("pause", "--node", "3") == 0
    assert folder.run("heal") == 1
    assert re.search(r"resume (NODE=|--node )3.*start (NODE=|--node )2.*heal", capsys.readouterr().err)
    assert folder.run("partition", "--from", "2") == 0
    for step in recovery_steps(Nodes(folder.layout()).snapshot()):
        node_option = [] if step.node_id is None else ["--node", str(step.node_id)]
        assert folder.run(step.target, *node_option, *(["--skip-topics"] if step.skips_topics else [])) == 0, step


def test_topic_that_was_created_again_is_left_alone(folder: LocalFolder) -> None:
    create_topic(folder, "again")
    abandon(folder, "reassign leader:again:0")
    trio.run(topics.delete, folder.layout(), "again")
    create_topic(folder, "again", replicas=1)
    assert folder.run("heal") == 0
    assert len(replicas_of(folder, "again")) == 1
    trio.run(topics.delete, folder.layout(), "again")


def test_fault_that_begins_during_a_reassignment_restores_its_target(folder: LocalFolder) -> None:
    create_topic(folder, "moving", replicas=2)
    first, second = replicas_of(folder, "moving")
    (spare,) = {1, 2, 3} - {first, second}
    injector = injector_of(folder)
    pause = injector.inject(parse_fault(f"pause n{spare}"))  # The reassignment cannot complete.
    injector.admin(lambda client: leadership.assign_and_elect(client, {TopicPartition("moving", 0): [first, spare]}))
    wait_until(lambda: len(injector.view().on(spare)) == 2, what="the start of the reassignment")
    injector.remove([injector.inject(parse_fault("elect-leader leader:moving:0"))])
    injector.end(pause)
    wait_until(lambda: not injector.admin(leadership.reassignment_targets), what="the end of the reassignment")
    assert replicas_of(folder, "moving") == (first, spare)
    trio.run(topics.delete, folder.layout(), "moving")


@pytest.mark.parametrize(("content", "problem"), [("{", "cannot be read"), ('{"version": 2}', "was written by a newer version")])
def test_unreadable_record_is_named_and_kept_and_other_faults_are_undone(
    folder: LocalFolder, capsys: pytest.CaptureFixture[str], content: str, problem: str
) -> None:
    abandon(folder, "pause n1")
    path = folder.directory / "injected-faults" / "1.json"
    path.write_text(content)
    assert folder.run("heal") == 1
    assert f"{path} {problem}" in capsys.readouterr().err
    assert path.read_text() == content
    path.unlink()
    assert folder.run("heal") == 0


def test_fault_that_cannot_be_recorded_is_not_injected(folder: LocalFolder) -> None:
    injector = Injector(Nodes(folder.layout()), journal=Journal(folder.directory / "missing"))
    with pytest.raises(ClusterError, match="cannot record how to undo a fault"):
        injector.inject(parse_fault("wipe n1"))
    assert not (folder.directory / "missing").exists()
