"""Puts a real cluster into a bad state, runs the commands that `cluster status` advises, and expects a healthy cluster.

`tests/cluster/test_state.py` covers all combinations without processes.
"""

from __future__ import annotations

import json
import os
import shlex
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
import trio

from raftkafka.cluster.display.status import status_of
from raftkafka.cluster.faults.journal import recorded_faults
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.waiting import wait_until
from raftkafka.testing import topics
from tests.cluster.local_folder import LocalFolder, local_folder

pytestmark = [pytest.mark.cluster, pytest.mark.long]

STATES = {
    "isolated and killed": ["partition --from 1", "kill --node 2"],
    "isolated and then killed itself": ["partition --from 1", "kill --node 1"],
    "all isolated": ["partition --from 1", "partition --from 2"],
    "paused and killed": ["pause --node 1", "kill --node 3"],
    "isolated, paused and killed": ["partition --from 2 --to 3 --one-way", "pause --node 1", "kill --node 2"],
    "stopped majority": ["stop --node 2", "kill --node 3"],
    "all paused": ["pause --node 1", "pause --node 2", "pause --node 3"],
    "wiped, and the others killed": ["wipe --node 1 --kill", "kill --node 2", "kill --node 3"],
    "wiped and isolated": ["partition --from 3", "wipe --node 3 --kill"],
}


@pytest.fixture(scope="module")
def shared_folder(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalFolder]:
    with local_folder(tmp_path_factory.mktemp("advice")) as folder:
        assert folder.run(*folder.up_arguments(3)) == 0
        trio.run(lambda: topics.create(folder.layout(), "orders", partitions=3, replicas=3, config={}))
        yield folder


@pytest.fixture
def folder(shared_folder: LocalFolder, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> LocalFolder:
    monkeypatch.chdir(tmp_path)  # In a checkout, the advice would be Make targets.
    wait_until_well(shared_folder)
    return shared_folder


def wait_until_well(folder: LocalFolder) -> None:
    """Waits until the status is healthy, and a wiped node has become a voter again."""

    def is_well() -> bool:
        status = json.loads(status_of(folder.layout()).line)
        return bool(status["well"]) and min(status["view"]["quorum"]["end_offsets"].values()) > 0

    wait_until(is_well, what="a healthy status")


def follow_advice(folder: LocalFolder) -> str:
    """Runs the commands of the status, and returns its text."""
    status = status_of(folder.layout())
    assert not json.loads(status.line)["well"], status.text
    commands = status.text.partition("\nRun:\n")[2].partition("\n\n")[0].splitlines()
    assert commands, status.text
    for command in commands:
        _program, group, *arguments = shlex.split(command)
        assert (group, folder.run(*arguments)) == ("cluster", 0), f"{command} of:\n{status.text}"
    wait_until_well(folder)
    return status.text


@pytest.mark.parametrize("state", STATES)
def test_advice_makes_the_cluster_healthy(folder: LocalFolder, state: str) -> None:
    for command in STATES[state]:
        assert folder.run(*command.split()) == 0
    assert not Nodes(folder.layout()).is_healthy()
    assert "every replica is in sync" not in follow_advice(folder)


def test_advice_restores_a_deleted_log_while_another_node_is_down(folder: LocalFolder) -> None:
    assert folder.run("stop", "--node", "1") == folder.run("start", "--node", "1") == 0  # The checkpoint now lists the logs.
    wait_until_well(folder)
    shutil.rmtree(folder.layout().node(1).data_dir / "orders-0")
    assert not Nodes(folder.layout()).is_healthy()
    assert folder.run("kill", "--node", "2") == 0
    assert "the log of orders-0 was deleted" in follow_advice(folder)


def test_advice_undoes_the_fault_of_a_killed_injector_after_the_quorum_is_back(folder: LocalFolder) -> None:
    with folder.begin("inject", "unclean-election leader:orders:0 600000 ms") as injector:
        try:
            wait_until(lambda: any(fault.undo.changes_topics for fault in recorded_faults(folder.directory)), what="a change to the topic")
        finally:
            os.kill(injector.pid, signal.SIGKILL)
    Nodes(folder.layout()).kill([1, 2])
    assert "have not been undone" in follow_advice(folder)
    assert recorded_faults(folder.directory) == []
