"""Tests that a command never reports or uses a cluster that is not its own. `START_PAIRS=20` repeats the races."""

from __future__ import annotations

import os
import re
from pathlib import Path

import pytest
import trio

from raftkafka.cli.main import main
from raftkafka.client.connection import RequestFailed
from raftkafka.cluster.view import view_of, wait_until_ready
from raftkafka.console.target import Target
from tests.cluster.local_folder import local_folder

pytestmark = [pytest.mark.cluster, pytest.mark.long]

PAIRS = range(int(os.environ.get("START_PAIRS", "1")))


@pytest.mark.parametrize("pair", PAIRS)
def test_two_starts_in_one_folder_give_one_cluster(pair: int, tmp_path: Path) -> None:
    with local_folder(tmp_path / ".raftkafka") as folder:
        node_count = 1 if pair % 2 else 3
        starts = [folder.begin(*folder.up_arguments(node_count, "--console")) for _ in range(2)]
        outputs = [start.communicate()[0] for start in starts]
        assert [start.returncode for start in starts] == [0, 0], outputs
        assert [re.findall(r" id (\S+)", output) for output in outputs] == [[folder.layout().cluster_id]] * 2
        assert len(folder.pids()) == node_count + 1
        assert folder.run("clean") == 0
        assert (folder.pids(), folder.home.exists()) == (set(), False)


@pytest.mark.parametrize("pair", PAIRS)
def test_of_two_starts_on_the_same_ports_one_fails_and_leaves_nothing(pair: int, tmp_path: Path) -> None:
    with local_folder(tmp_path / "first") as first, local_folder(tmp_path / "second", first.port) as second:
        node_count = 1 if pair % 2 else 3
        starts = {folder: folder.begin(*folder.up_arguments(node_count)) for folder in (first, second)}
        outputs = {folder: start.communicate()[0] for folder, start in starts.items()}
        winner, loser = sorted(starts, key=lambda folder: starts[folder].returncode)
        assert (starts[winner].returncode, starts[loser].returncode) == (0, 1), outputs
        assert f"port {first.port} is in use" in outputs[loser]
        assert (len(winner.pids()), loser.pids(), loser.directory.exists()) == (node_count, set(), False)
        assert trio.run(lambda: view_of(winner.layout().nodes[0], with_partitions=False, timeout_s=60)) is not None
        assert winner.run("clean") == 0
        assert not winner.pids()


def test_another_cluster_on_the_port_of_a_stopped_node_is_not_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    async def open_console_client() -> None:
        async with Target(name="dev").client():
            pass

    with local_folder(tmp_path / "own") as own, local_folder(tmp_path / "other", own.port) as other:
        assert [own.run(*own.up_arguments(1)), own.run("down"), other.run(*other.up_arguments(1))] == [0, 0, 0]
        layout = own.layout()
        assert not trio.run(lambda: wait_until_ready(layout.nodes, timeout_s=1))
        assert [own.run("up", "--no-console"), own.run("status")] == [1, 1]
        monkeypatch.setenv("RAFTKAFKA_HOME", str(own.home))
        with pytest.raises(RequestFailed, match=f"belongs to another cluster: its id is {other.layout().cluster_id}"):
            trio.run(open_console_client)
        assert not Target(name="dev").http_address(1)
        with pytest.raises(SystemExit, match="1"):
            main(["balance", "--execute"])
        assert "belongs to another cluster" in capsys.readouterr().err
