"""Tests the logic of scaling a cluster without starting processes: safety checks, batching, output and saved progress."""

from __future__ import annotations

import os
import socket
import time
from pathlib import Path

import attrs
import pytest

from raftkafka.client.cluster import ClusterClient
from raftkafka.cluster.elastic.progress import bytes_text, progress
from raftkafka.cluster.elastic.quorum import require_quorum_without
from raftkafka.cluster.elastic.reassignment import BATCH_BYTES, BATCH_PARTITIONS, Target, batches
from raftkafka.cluster.elastic.rolling import FORGET_AFTER_S, Restarted
from raftkafka.cluster.elastic.scaling import next_node
from raftkafka.cluster.elastic.shares import shares_table
from raftkafka.cluster.elastic.throttle import Throttle
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout, new_layout
from raftkafka.cluster.network.ports import Reservation
from raftkafka.cluster.view import ClusterView, PartitionView, QuorumView
from tests.ports import free_first_port

NOBODY = ClusterClient([], client_id="test", timeout_s=0, request_timeout_s=0)
ONE = NodeLayout(node_id=1, port=0, controller_port=0, directory=Path("other", "node1"))


def partition(number: int, replicas: tuple[int, ...], *, size: int = 1_000_000, leader: int = 0) -> PartitionView:
    return PartitionView(
        topic="orders",
        partition=number,
        leader_id=leader or replicas[0],
        replicas=replicas,
        isr=replicas,
        size=size,
    )


def view(*partitions: PartitionView, brokers: tuple[int, ...] = (1, 2, 3), voters: tuple[int, ...] = (1, 2, 3)) -> ClusterView:
    return ClusterView(
        fenced=dict.fromkeys(brokers, False),
        partitions=partitions,
        quorum=QuorumView(
            leader_id=voters[0],
            leader_epoch=1,
            high_watermark=1,
            end_offsets=dict.fromkeys(voters, 1),
            voters=dict.fromkeys(voters, bytes(16)),
        ),
    )


@pytest.fixture
def layout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ClusterLayout:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    made = new_layout(name="dev", node_count=3, first_port=free_first_port(4))
    made.directory.mkdir(parents=True)
    return made


def test_move_batches_are_limited_by_count_and_by_bytes() -> None:
    many = [Target(partition=partition(number, (1,)), replicas=(2,)) for number in range(BATCH_PARTITIONS + 1)]
    assert [len(batch) for batch in batches(many)] == [BATCH_PARTITIONS, 1]
    big = [Target(partition=partition(number, (1,), size=BATCH_BYTES // 2), replicas=(2,)) for number in range(3)]
    assert [len(batch) for batch in batches(big)] == [2, 1]
    reordered = [Target(partition=partition(number, (1, 2), size=BATCH_BYTES), replicas=(2, 1)) for number in range(3)]
    assert [len(batch) for batch in batches(reordered)] == [3], "reordering replicas copies no data"


def test_replica_that_is_being_added_still_counts_as_arriving() -> None:
    moving = attrs.evolve(partition(0, (4, 2, 1)), isr=(1, 2), adding=(4,), removing=(1,))
    assert moving.target == (4, 2)
    assert Target(partition=moving, replicas=(4, 2)).arriving == (4,)
    assert not moving.healthy


def test_voter_that_the_majority_needs_cannot_be_removed() -> None:
    require_quorum_without(view(), ONE, alive=(1, 2, 3))
    require_quorum_without(view(voters=(2, 3)), ONE, alive=())
    with pytest.raises(
        ClusterError, match="without node 1 only 1 of 2 controllers would be up, too few for a majority: start node 3 first"
    ):
        require_quorum_without(view(), ONE, alive=(1, 2))
    with pytest.raises(ClusterError, match=r"node 1 is the only controller.* ROLES=broker,controller NAME=other"):
        require_quorum_without(view(voters=(1,)), ONE, alive=(1, 2, 3))


@pytest.mark.parametrize(("voters", "alive", "remedy"), [((1, 2), (2,), "add another controller"), ((1, 2, 3, 4), (2, 3), "start node 4")])
def test_wiped_voter_still_counts_towards_the_size_of_the_quorum(voters: tuple[int, ...], alive: tuple[int, ...], remedy: str) -> None:
    require_quorum_without(view(voters=voters), ONE, alive)
    with pytest.raises(ClusterError, match=f"{len(alive)} of {len(voters)} controllers would be up, too few for a majority: {remedy}"):
        require_quorum_without(view(voters=voters), ONE, alive, stays_voter=True)


def test_table_of_shares_shows_what_has_changed() -> None:
    before = view(partition(0, (1, 2)), partition(1, (2, 1)))
    after = view(partition(0, (4, 2)), partition(1, (2, 4)), brokers=(2, 4), voters=(2, 3, 4))
    lines = shares_table(attrs.evolve(before, fenced={1: False, 2: False}), after).splitlines()
    assert [line.split("  ") for line in (" ".join(each.split()) for each in lines)] == [
        ["NODE REPLICAS LEADERS SIZE VOTER"],
        ["1 2 -> - 1 -> - 2.0 MB -> - yes -> -"],
        ["2 2 1 2.0 MB yes"],
        ["4 - -> 2 - -> 1 - -> 2.0 MB - -> yes"],
    ]


def test_progress_is_printed_as_lines_without_a_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    with progress("draining node 4") as report:
        report(0.0, "0 of 2 replicas")
        report(0.5, "1 of 2 replicas")
        report(1.0, "2 of 2 replicas")
        report(1.0, "2 of 2 replicas")
    assert capsys.readouterr().out.splitlines() == ["draining node 4: 0 %, 0 of 2 replicas", "draining node 4: 100 %, 2 of 2 replicas"]
    assert [bytes_text(count) for count in (12, 1_500, 2_000_000, 3e9)] == ["12 B", "1.5 kB", "2.0 MB", "3.0 GB"]


def test_new_node_gets_the_next_id_and_free_ports(layout: ClusterLayout, request: pytest.FixtureRequest) -> None:
    ports = Reservation()
    request.addfinalizer(ports.close)
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # an earlier test may have left it in TIME_WAIT
        holder.bind(("127.0.0.1", layout.first_port + 3))
        holder.listen()
        node = next_node(layout, ["controller", "broker"], ports)
    assert (node.node_id, node.roles) == (4, ("broker", "controller"))
    assert node.port > layout.first_port + 3
    assert next_node(layout, ["broker"], ports).port == layout.first_port + 3
    for roles in (["controller"], ["broker", "zookeeper"], [""]):
        with pytest.raises(ClusterError, match="is not possible: write ROLES=broker or ROLES=broker,controller"):
            next_node(layout, roles, ports)


def test_node_whose_config_was_edited_after_an_interruption_is_restarted_again(
    layout: ClusterLayout, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("raftkafka.cluster.elastic.rolling.pid_of", lambda node: node.node_id)
    for node in layout.nodes:
        Restarted(layout).add(node)
    edited, later = layout.node(2), time.time() + 1
    edited.directory.mkdir(exist_ok=True)
    edited.properties_path.touch()
    os.utime(edited.properties_path, (later, later))
    assert Restarted(layout).node_ids == [1, 3]


def test_restarted_nodes_are_remembered_by_pid_until_the_record_expires(layout: ClusterLayout, monkeypatch: pytest.MonkeyPatch) -> None:
    pids = {1: 11, 2: 22, 3: 33}
    monkeypatch.setattr("raftkafka.cluster.elastic.rolling.pid_of", lambda node: pids[node.node_id])
    Restarted(layout).add(layout.node(2))
    assert Restarted(layout).node_ids == [2]
    pids[2] = 44  # The node has been restarted again in the meantime.
    assert Restarted(layout).node_ids == []
    pids[2] = 22
    long_ago = time.time() - FORGET_AFTER_S - 1
    os.utime(layout.directory / "roll.json", (long_ago, long_ago))
    assert Restarted(layout).node_ids == []
    Restarted(layout).clear()
    assert not (layout.directory / "roll.json").exists()


def test_state_files_of_a_newer_version_are_rejected(layout: ClusterLayout) -> None:
    for name, read in (("roll.json", Restarted), ("throttles.json", lambda layout: Throttle(layout, NOBODY))):
        (layout.directory / name).write_text('{"version": 2, "brokers": {}}')
        with pytest.raises(ClusterError, match=rf"{name} was written by a newer version of raftkafka \(format 2; this one reads up to 1\)"):
            read(layout)


def test_corrupt_throttles_file_error_says_how_to_find_the_throttles(layout: ClusterLayout) -> None:
    (layout.directory / "throttles.json").write_text('{"brokers": [')
    with pytest.raises(ClusterError, match=r"throttles\.json is corrupt: .* `raftkafka configs --describe`"):
        Throttle(layout, NOBODY)


def test_corrupt_roll_file_restarts_the_rolling_restart(layout: ClusterLayout) -> None:
    (layout.directory / "roll.json").write_text("[")
    assert Restarted(layout).node_ids == []
