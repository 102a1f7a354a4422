"""Tests the development cluster commands (files, ports, signals and output), with fake brokers in place of real ones."""

from __future__ import annotations

import json
import os
import re
import shutil
import socket
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace

import attrs
import pytest
import trio

from raftkafka.base.ids import NodeId, id_from_text
from raftkafka.base.tables import table
from raftkafka.broker.bootstrap.startup_checks import required_identity
from raftkafka.broker.config.loader import load_config
from raftkafka.cli.main import main
from raftkafka.cluster import commands
from raftkafka.cluster.display.screen import nodes_table
from raftkafka.cluster.elastic import commands as elastic
from raftkafka.cluster.folder.lock import cluster_lock
from raftkafka.cluster.folder.node_files import http_address, server_properties, write_node_files
from raftkafka.cluster.folder.registry import remember
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import (
    ClusterError,
    ClusterLayout,
    NodeLayout,
    NodeState,
    added_node,
    controller_port_of,
    existing_layout,
    load_layout,
    new_layout,
    save_layout,
)
from raftkafka.cluster.network.advertising import advertised_address, checked_host, listening_host, wide_listener_notice
from raftkafka.cluster.network.extra_ports import with_extra_ports
from raftkafka.cluster.network.ports import Reservation, free_range, listen, may_choose
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.process_control import processes
from raftkafka.cluster.process_control.process_table import command_line_of, end_process
from raftkafka.cluster.process_control.processes import ProcessState, process_state, running_pid, start_process
from raftkafka.cluster.view import ClusterView, QuorumView, best_view
from raftkafka.cluster.waiting import wait_until
from raftkafka.operating_system import ephemeral_ports
from raftkafka.raft.store import RaftStore
from raftkafka.raft.voters import VoterSet
from raftkafka.server.disk import PosixDisk
from raftkafka.storage.directories.meta_properties import METADATA_DIRECTORY
from tests.cluster.scenes import HEALTHY, Scene
from tests.ports import free_first_port


@pytest.fixture
def layout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ClusterLayout:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    made = new_layout(name="dev", node_count=3, first_port=free_first_port(3))
    save_layout(made)
    return made


@pytest.fixture
def running(layout: ClusterLayout, monkeypatch: pytest.MonkeyPatch) -> Iterator[ClusterLayout]:
    """A cluster of three running fake brokers."""
    command = [sys.executable, str(Path(__file__).with_name("fake_broker.py")), "raftkafka.cli.main", "broker"]
    monkeypatch.setattr(processes, "broker_command", lambda node, _overrides: [*command, str(node.properties_path)])
    try:
        for node in layout.nodes:
            write_node_files(layout, node)
            start_process(node)
        for node in layout.nodes:
            wait_until(lambda node=node: "fake broker started" in node.log_path.read_text())  # type: ignore[misc]
        yield layout
    finally:
        if layout.directory.exists():
            monkeypatch.setenv("RAFTKAFKA_HOME", str(layout.directory.parent))  # the test may have changed it
            commands.clean(name="dev")


def test_generated_properties_are_a_valid_configuration(layout: ClusterLayout) -> None:
    for node in layout.nodes:
        write_node_files(layout, node)
        config = load_config(node.properties_path)
        assert (config.node_id, len(config.quorum_contacts), config.notices) == (node.node_id, 3, ())
        assert config.controller_quorum_auto_join_enable
        assert (config.default_replication_factor, config.min_insync_replicas) == (3, 1)
        assert required_identity(config)[0].cluster_id == layout.cluster_id


def test_initial_controllers_are_voters_and_wiped_ones_are_not(layout: ClusterLayout) -> None:
    for node in layout.nodes:
        write_node_files(layout, node)
    first = {NodeId(number): id_from_text(text) for number, text in layout.first_voters.items()}
    for node in layout.nodes:
        voters = initial_voters_of(node)
        assert {node_id: voter.directory_id for node_id, voter in voters.items()} == first
        assert directory_id_of(node) == first[NodeId(node.node_id)]
    for known in (layout, attrs.evolve(layout, formed=True)):
        shutil.rmtree(layout.nodes[1].data_dir)
        write_node_files(known, layout.nodes[1])
        assert initial_voters_of(layout.nodes[1]) == {}
        assert directory_id_of(layout.nodes[1]) not in first.values()
    shutil.rmtree(layout.nodes[2].directory)
    write_node_files(attrs.evolve(layout, formed=True), layout.nodes[2])
    assert initial_voters_of(layout.nodes[2]) == {}


def test_only_the_bootstrap_servers_are_rewritten_when_controllers_change(layout: ClusterLayout) -> None:
    node = layout.nodes[0]
    write_node_files(layout, node)
    node.properties_path.write_text(node.properties_path.read_text() + "num.partitions=7\n")
    write_node_files(layout.without_node(3), node)
    config = load_config(node.properties_path)
    assert [contact.port for contact in config.quorum_contacts] == [each.controller_port for each in layout.nodes[:2]]
    assert config.num_partitions == 7


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_bootstrap_servers_are_rewritten_in_a_hand_edited_file(layout: ClusterLayout, encoding: str) -> None:
    node = layout.nodes[0]
    write_node_files(layout, node)
    head, old = re.split("(?m)^controller.quorum.bootstrap.servers=", node.properties_path.read_text())
    first, rest = old.split(",", 1)
    edited = f"  controller.quorum.bootstrap.servers : {first},\\\r\n   {rest}{head}"
    node.properties_path.write_bytes(edited.encode(encoding))
    assert len(load_config(node.properties_path).quorum_contacts) == 3
    write_node_files(layout.without_node(3), node)
    config = load_config(node.properties_path)
    assert [contact.port for contact in config.quorum_contacts] == [each.controller_port for each in layout.nodes[:2]]


def test_hand_written_static_voters_are_detected(layout: ClusterLayout) -> None:
    """A node with static voters is formatted without an initial voter set."""
    node = layout.nodes[0]
    write_node_files(layout, node)
    text = node.properties_path.read_text().replace("controller.quorum.auto.join.enable=true", "")
    fixed = f"controller.quorum.voters = 1@{node.controller_address}"
    node.properties_path.write_text(re.sub("(?m)^controller.quorum.bootstrap.servers=.*", fixed, text))
    shutil.rmtree(node.data_dir)
    write_node_files(layout, node)
    assert not (node.data_dir / METADATA_DIRECTORY / "initial-voters").exists()


@pytest.mark.parametrize("name", ["a,b", "back\\slash", "a b", "größe", "a\\,b"])
def test_folder_may_have_any_name(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path / name))
    made = new_layout(name="dev", node_count=1, first_port=20_092)
    write_node_files(made, made.nodes[0])
    assert load_config(made.nodes[0].properties_path).log_dirs == (str(made.nodes[0].data_dir),)


@pytest.mark.parametrize("copied", [False, True])
def test_data_directory_follows_a_cluster_that_was_moved_or_copied(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, copied: bool) -> None:
    old, new = tmp_path / "old" / ".raftkafka", tmp_path / "new, one" / ".raftkafka"
    monkeypatch.setenv("RAFTKAFKA_HOME", str(old))
    made = new_layout(name="dev", node_count=1, first_port=20_092)
    save_layout(made)
    write_node_files(made, made.nodes[0])
    with made.nodes[0].properties_path.open("ab") as file:
        file.write("# Größe\r\n".encode("latin-1"))
    new.parent.mkdir()
    shutil.copytree(old, new) if copied else old.rename(new)
    monkeypatch.setenv("RAFTKAFKA_HOME", str(new))
    moved = existing_layout("dev")
    write_node_files(moved, moved.nodes[0])
    assert load_config(moved.nodes[0].properties_path).log_dirs == (str(new / "dev" / "node1" / "data"),)
    assert moved.nodes[0].properties_path.read_bytes().endswith("# Größe\r\n".encode("latin-1"))


def test_custom_data_directory_is_kept(layout: ClusterLayout, tmp_path: Path) -> None:
    node = layout.nodes[0]
    write_node_files(layout, node)
    chosen = tmp_path / "big-disk" / "dev" / "node1" / "data"
    chosen.mkdir(parents=True)
    for value in (str(chosen), f"{node.data_dir},{chosen}"):
        text = re.sub("(?m)^log.dirs=.*$", f"log.dirs={value}", node.properties_path.read_text())
        node.properties_path.write_text(text)
        write_node_files(layout, node)
        assert node.properties_path.read_text() == text


def test_node_is_found_again_when_its_folder_was_moved(running: ClusterLayout, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    moved = tmp_path / "moved"
    moved.mkdir()
    shutil.copytree(running.directory, tmp_path / "copied" / "dev")
    running.directory.rename(moved / "dev")
    try:
        monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path / "copied"))
        assert {process_state(node) for node in existing_layout("dev").nodes} == {ProcessState.STOPPED}, (
            "the processes belong to the original cluster"
        )
        monkeypatch.setenv("RAFTKAFKA_HOME", str(moved))
        assert {process_state(node) for node in existing_layout("dev").nodes} == {ProcessState.RUNNING}
    finally:
        monkeypatch.setenv("RAFTKAFKA_HOME", str(moved))
        commands.clean(name="dev")


def initial_voters_of(node: NodeLayout) -> VoterSet:
    found = RaftStore(PosixDisk(str(node.data_dir)), METADATA_DIRECTORY).load().initial_voters
    assert found is not None
    return found


def directory_id_of(node: NodeLayout) -> bytes:
    return required_identity(load_config(node.properties_path))[0].directory_id


def test_single_node_cluster_has_replication_factor_one() -> None:
    lone = new_layout(name="one", node_count=1, first_port=9092)
    assert "offsets.topic.replication.factor=1" in server_properties(lone, lone.nodes[0])


def test_edited_properties_are_not_overwritten(layout: ClusterLayout) -> None:
    node = layout.nodes[0]
    write_node_files(layout, node)
    node.properties_path.write_text("edited")
    write_node_files(layout, node)
    assert node.properties_path.read_text() == "edited"


def test_controller_ports_never_collide_with_client_ports() -> None:
    for first in (1024, 9092, 55_530, 65_533):
        nodes = new_layout(name="x", node_count=3, first_port=first).nodes
        ports = [port for node in nodes for port in (node.port, node.controller_port)]
        assert len(set(ports)) == 6
        assert all(0 < port <= 65_535 for port in ports)
    assert controller_port_of(9092) == 19092


def test_controller_ports_are_outside_the_ephemeral_range() -> None:
    ports = [controller_port_of(port) for port in range(1024, 65_536)]
    assert not [port for port in ports if port in ephemeral_ports() or not 1024 <= port <= 65_535]


def test_new_cluster_picks_other_ports_when_an_unknown_process_has_the_default(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    default = free_range(3)
    monkeypatch.setattr(commands, "DEFAULT_PORT", default)
    monkeypatch.setattr(commands, "owner_of", lambda port: "")
    monkeypatch.setattr(Nodes, "start", lambda nodes, node_ids: pytest.fail(f"{nodes.node(1).port}"))
    with listen("127.0.0.1", default + 1), pytest.raises(pytest.fail.Exception, match=rf"^(?!{default})1\d\d92$"):
        commands.up(name="dev", node_count=None, first_port=None)
    assert f"port {default + 1} is in use by an unknown process" in capsys.readouterr().out


@pytest.mark.parametrize(("nodes", "port"), [(0, 9092), (99, 9092), (3, 65_534), (3, 80)])
def test_invalid_size_or_port_is_rejected(nodes: int, port: int) -> None:
    with pytest.raises(ClusterError):
        new_layout(name="x", node_count=nodes, first_port=port)


def test_name_with_path_traversal_is_rejected() -> None:
    with pytest.raises(ClusterError, match="not a cluster name"):
        load_layout("../x")


def notes_in(*folders: Path) -> list[Path]:
    notes = [folder / "note" for folder in folders]
    for note in notes:
        note.parent.mkdir(parents=True, exist_ok=True)
        note.write_text("all that there is")
    return notes


@pytest.mark.parametrize("name", ["..", ".", "", "../thesis", "{thesis}", "dev/../../thesis", "dev/", "-x", "a b"])
@pytest.mark.parametrize("command", ["clean", "down", "up", "wipe", "scale_in", "heal"])
def test_invalid_cluster_name_touches_no_directory(command: str, name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path / "clusters"))
    notes = notes_in(tmp_path, tmp_path / "thesis", tmp_path / "clusters", tmp_path / "clusters" / "dev")
    name = name.format(thesis=tmp_path / "thesis")
    calls = {
        "clean": lambda: commands.clean(name=name),
        "down": lambda: commands.down(name=name),
        "up": lambda: commands.up(name=name, node_count=None, first_port=None),
        "wipe": lambda: elastic.wipe(name=name, node_id=1, force=True),
        "scale_in": lambda: elastic.scale_in(name=name, node_id=1),
        "heal": lambda: commands.heal(name=name),
    }
    with pytest.raises(ClusterError, match="is not a cluster name"):
        calls[command]()
    assert all(note.exists() for note in notes)


def test_clean_ignores_a_directory_that_is_not_a_cluster(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    (note,) = notes_in(tmp_path / "thesis" / "node1")
    commands.clean(name="thesis")
    assert note.exists()
    assert "there is no cluster thesis: nothing to delete." in capsys.readouterr().out


def test_clean_in_another_folder_says_where_it_looked(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    commands.clean(name="dev")
    assert f"Only {tmp_path} was searched." in capsys.readouterr().out


def test_clean_deletes_only_cluster_files_and_lists_the_rest(layout: ClusterLayout, capsys: pytest.CaptureFixture[str]) -> None:
    for node in layout.nodes:
        write_node_files(layout, node)
    notes = notes_in(layout.directory, layout.nodes[1].directory)
    commands.clean(name="dev")
    assert all(note.exists() for note in notes)
    assert sorted(path for path in layout.directory.rglob("*") if path.is_file()) == sorted(notes)
    assert f"kept {layout.directory}: it contains other files: node2, note" in capsys.readouterr().out


def test_clean_finds_the_nodes_despite_a_corrupt_layout(layout: ClusterLayout) -> None:
    for node in layout.nodes:
        write_node_files(layout, node)
    (layout.directory / "cluster.json").write_text("{")
    with pytest.raises(ClusterError, match=r"cluster\.json is corrupt: .* line 1 column 2 .*`make cluster-clean`"):
        commands.down(name="dev")
    commands.clean(name="dev")
    assert not layout.directory.exists()


def test_symlinked_data_directory_is_not_deleted(layout: ClusterLayout, tmp_path: Path) -> None:
    node = layout.nodes[0]
    (note,) = notes_in(tmp_path / "photos")
    node.directory.mkdir(parents=True)
    node.data_dir.symlink_to(tmp_path / "photos")
    with pytest.raises(ClusterError, match=r"node 1 keeps data in .*photos, which is outside the cluster's directory"):
        elastic.wipe(name="dev", node_id=1, force=True)
    commands.clean(name="dev")
    assert note.exists()
    assert not layout.directory.exists()


def test_log_directory_added_by_the_user_is_not_deleted(layout: ClusterLayout, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    node = layout.nodes[0]
    write_node_files(layout, node)
    (note,) = notes_in(tmp_path / "big-disk")
    with node.properties_path.open("a") as file:
        file.write(f"log.dirs={node.data_dir},{note.parent}\n")
    with pytest.raises(ClusterError, match=r"node 1 keeps data in .*big-disk, which"):
        elastic.wipe(name="dev", node_id=1, force=True)
    assert node.data_dir.exists()
    commands.clean(name="dev")
    assert note.exists()
    assert f"kept {note.parent}" in capsys.readouterr().out


def test_suggested_commands_include_the_cluster_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert advise("dev", "start", NODE=2) == "make start NODE=2"
    assert advise("other", "start", NODE=2) == "make start NODE=2 NAME=other"
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    with pytest.raises(ClusterError, match="Start one with `make cluster NAME=other`"):
        commands.down(name="other")


@pytest.mark.parametrize("arguments", [["balance", "--name", "other"], ["cluster", "status", "--name", "other"]])
def test_command_for_a_missing_cluster_does_not_fall_back_to_another(
    arguments: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    with pytest.raises(SystemExit) as ended:
        main(arguments)
    assert ended.value.code == 1
    assert "there is no cluster other here. Start one with `make cluster NAME=other`." in capsys.readouterr().err


@pytest.mark.parametrize("arguments", [["balance", "--name", "dev"], ["cluster", "up", "--nodes", "1"], ["cluster", "clean"]])
def test_unusable_home_directory_gives_a_one_line_error(
    arguments: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "file").touch()
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path / "file"))
    with pytest.raises(SystemExit) as ended:
        main(arguments)
    assert ended.value.code == 1
    (line,) = capsys.readouterr().err.splitlines()
    assert "Not a directory. Clusters are kept in" in line


def test_layout_round_trips(layout: ClusterLayout) -> None:
    assert load_layout("dev") == layout
    assert (layout.formed, list(layout.first_voters)) == (False, [1, 2, 3])
    grown = layout.with_node(added_node(layout, port=layout.first_port + 3, roles=["broker"]))
    save_layout(grown)
    assert load_layout("dev") == grown
    assert [node.node_id for node in grown.in_state(NodeState.JOINING)] == [4]


def test_layout_of_an_older_version_is_read(layout: ClusterLayout) -> None:
    (layout.directory / "cluster.json").write_text(json.dumps({"name": "dev", "cluster_id": "x", "nodes": 3, "port": layout.first_port}))
    old = load_layout("dev")
    assert old is not None
    assert (old.nodes, old.next_id, old.formed, old.first_voters) == (layout.nodes, 4, True, {})


@pytest.mark.parametrize("command", [commands.down, commands.clean])
def test_layout_of_a_newer_version_is_rejected(layout: ClusterLayout, command: Callable[..., None]) -> None:
    path = layout.directory / "cluster.json"
    path.write_text(json.dumps({**json.loads(path.read_text()), "version": 2}))
    before = path.read_text()
    with pytest.raises(
        ClusterError, match=r"cluster\.json was written by a newer version of raftkafka \(format 2; this one reads up to 1\)"
    ):
        command(name="dev")
    assert path.read_text() == before


def extra_ports(layout: ClusterLayout) -> ClusterLayout:
    with Reservation() as ports:
        return with_extra_ports(layout, ports)


def test_http_ports_differ_from_those_of_other_clusters(layout: ClusterLayout) -> None:
    assert [node.http_port for node in layout.nodes] == [0, 0, 0]
    first = extra_ports(layout)
    save_layout(first)
    second = extra_ports(new_layout(name="second", node_count=3, first_port=free_first_port(3)))
    assert len({node.http_port for node in (*first.nodes, *second.nodes)} - {0}) == 6
    assert extra_ports(first) == first
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # an earlier test may have left it in TIME_WAIT
        holder.bind(("127.0.0.1", first.nodes[0].http_port))
        holder.listen()
        moved = extra_ports(first)
    assert moved.nodes[0].http_port not in {0, *(node.http_port for node in first.nodes)}
    assert moved.nodes[1:] == first.nodes[1:]


def test_http_listener_config_overrides_the_start_option(layout: ClusterLayout) -> None:
    node = attrs.evolve(layout.nodes[0], http_port=9404)
    write_node_files(layout, node)
    assert processes.broker_command(node)[-2:] == ["--override", "http.listener=127.0.0.1:9404"]
    assert http_address(node) == "127.0.0.1:9404"
    for chosen in ("", "127.0.0.1:9500"):
        node.properties_path.write_text(f"{server_properties(layout, node)}http.listener={chosen}\n")
        assert processes.broker_command(node)[-1] == str(node.properties_path)
        assert http_address(node) == chosen


def test_id_of_a_removed_node_is_not_reused(layout: ClusterLayout) -> None:
    grown = layout.with_node(added_node(layout, port=1, roles=["broker"])).without_node(4)
    assert added_node(grown, port=1, roles=["broker"]).node_id == 5
    with pytest.raises(ClusterError, match=r"has no node 4. Its nodes are 1, 2, 3\."):
        grown.node(4)


def test_added_node_discovers_the_quorum_through_bootstrap_servers(layout: ClusterLayout) -> None:
    grown = layout.with_node(added_node(layout, port=layout.first_port + 3, roles=["broker"]))
    text = server_properties(grown, grown.node(4))
    assert "process.roles=broker\n" in text
    assert "default.replication.factor" not in text
    assert f"controller.quorum.bootstrap.servers={layout.nodes[0].controller_address}," in text
    write_node_files(grown, grown.node(4))
    assert load_config(grown.node(4).properties_path).notices == ()


@pytest.mark.slow
def test_port_in_use_error_names_the_owner_and_an_alternative(layout: ClusterLayout) -> None:
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # an earlier test may have left it in TIME_WAIT
        holder.bind(("127.0.0.1", layout.nodes[1].port))
        holder.listen()
        with pytest.raises(ClusterError, match=rf"port {layout.nodes[1].port} is in use by .*\(pid {os.getpid()}\).*make cluster PORT=\d+"):
            commands.up(name="dev", node_count=None, first_port=None)


def test_existing_cluster_keeps_its_size(layout: ClusterLayout) -> None:
    with pytest.raises(ClusterError, match="exists with 3 nodes"):
        commands.up(name="dev", node_count=5, first_port=None)


@pytest.mark.slow
def test_startup_failure_shows_the_log_tail(layout: ClusterLayout, monkeypatch: pytest.MonkeyPatch) -> None:
    failing = [sys.executable, "-c", "raise SystemExit('the disk is on fire')"]
    monkeypatch.setattr(processes, "broker_command", lambda node, _overrides: [*failing, str(node.properties_path)])
    with pytest.raises(ClusterError, match=r"(?s)exited during startup.*the disk is on fire"):
        commands.up(name="dev", node_count=None, first_port=None)


def test_startup_failure_reports_a_full_disk(layout: ClusterLayout, monkeypatch: pytest.MonkeyPatch) -> None:
    node = layout.nodes[0]
    monkeypatch.setattr(processes.shutil, "disk_usage", lambda path: SimpleNamespace(free=4096))
    with pytest.raises(ClusterError, match="Its disk is full: 4 KB are left"):
        processes.require_started([node])


def test_kill_stops_the_node_and_prints_the_restart_command(running: ClusterLayout, capsys: pytest.CaptureFixture[str]) -> None:
    commands.kill(name="dev", node_id=2)
    assert [process_state(node) for node in running.nodes] == [ProcessState.RUNNING, ProcessState.STOPPED, ProcessState.RUNNING]
    assert "make start NODE=2" in capsys.readouterr().out
    with pytest.raises(ClusterError, match="node 2 is not running"):
        commands.kill(name="dev", node_id=2)


@pytest.mark.slow
@pytest.mark.parametrize("deleted", ["", "node2", "node2/pid"])
def test_nodes_are_ended_whatever_was_deleted(running: ClusterLayout, deleted: str) -> None:
    """A fake broker does not exit by itself when its files are gone, like a broker of an earlier release."""
    pids = [running_pid(node) for node in running.nodes]
    path = running.directory / deleted
    shutil.rmtree(path) if path.is_dir() else path.unlink()
    commands.clean(name="dev")
    assert not any(map(command_line_of, pids))


@pytest.mark.slow
def test_command_waits_for_the_lock_but_fault_injection_does_not(running: ClusterLayout, capsys: pytest.CaptureFixture[str]) -> None:
    down = threading.Thread(target=lambda: commands.down(name="dev"))
    with cluster_lock(running.directory):
        down.start()
        wait_until(lambda: "waiting for another command on cluster dev" in capsys.readouterr().err)
        commands.kill(name="dev", node_id=2)
        assert process_state(running.node(1)) is ProcessState.RUNNING
    down.join()
    assert process_state(running.node(1)) is ProcessState.STOPPED


@pytest.mark.slow
def test_port_stays_reserved_from_the_check_until_the_node_exits(layout: ClusterLayout, monkeypatch: pytest.MonkeyPatch) -> None:
    node = layout.nodes[0]
    never_binds = [sys.executable, "-c", "import signal; signal.pause()", str(node.properties_path)]
    monkeypatch.setattr(processes, "broker_command", lambda *_: never_binds)
    write_node_files(layout, node)
    pid = start_process(node)
    try:
        with Reservation() as other:
            assert (other.take(node.port), other.take(node.controller_port)) == (False, False)
    finally:
        end_process(pid)


@pytest.mark.slow
def test_start_without_a_majority_is_not_reported_as_ready(running: ClusterLayout) -> None:
    for node_id in (2, 3):
        commands.pause(name="dev", node_id=node_id)
        wait_until(lambda node_id=node_id: process_state(running.node(node_id)) is ProcessState.PAUSED)  # type: ignore[misc]
    with pytest.raises(ClusterError, match=r"Only 1 of 3 controllers are running.*make resume NODE=2"):
        commands.up(name="dev", node_count=None, first_port=None)


def test_files_of_a_removed_node_are_not_taken_for_a_cluster(layout: ClusterLayout) -> None:
    write_node_files(layout, layout.node(3))
    (layout.directory / "cluster.json").unlink()
    commands.clean(name="dev")
    with pytest.raises(ClusterError, match="node3 is left from a cluster whose other files were deleted"):
        commands.up(name="dev", node_count=3, first_port=layout.first_port)
    assert layout.node(3).properties_path.exists()


@pytest.mark.parametrize("is_recorded", [True, False])
def test_listener_does_not_move_to_all_interfaces_when_its_address_is_gone(layout: ClusterLayout, is_recorded: bool) -> None:
    """Earlier releases did not record the address, and only logged it."""
    gone, node = "192.0.2.7", layout.nodes[0]
    node = attrs.evolve(node, advertised=f"{gone}:29092", listening_host=gone if is_recorded else "")
    save_layout(attrs.evolve(layout.with_node(node), advertised_host=gone))
    write_node_files(layout, node)
    node.log_path.write_text("" if is_recorded else f"info listening addresses=ADVERTISED://{node.advertised}\n")
    with pytest.raises(ClusterError, match=rf"node 1 listens on {gone}, but this machine does not have that address now.*--advertise"):
        commands.up(name="dev", node_count=None, first_port=None, advertised_host=gone)


def test_listener_on_all_interfaces_is_reported() -> None:
    node = attrs.evolve(new_layout(name="x", node_count=1, first_port=9092).nodes[0], advertised="build-17:29092")
    assert "listen on all interfaces (0.0.0.0)" in wide_listener_notice([node])
    assert not wide_listener_notice([attrs.evolve(node, advertised="127.0.0.1:29092")])


def test_paused_node_can_be_resumed_or_stopped(running: ClusterLayout) -> None:
    node = running.nodes[0]
    commands.pause(name="dev", node_id=1)
    wait_until(lambda: process_state(node) is ProcessState.PAUSED)
    commands.resume(name="dev", node_id=1)
    wait_until(lambda: process_state(node) is ProcessState.RUNNING)
    commands.pause(name="dev", node_id=1)
    commands.stop(name="dev", node_id=1)
    assert process_state(node) is ProcessState.STOPPED


@pytest.mark.slow
def test_down_keeps_data_and_clean_deletes_it(running: ClusterLayout) -> None:
    commands.down(name="dev")
    assert all(process_state(node) is ProcessState.STOPPED for node in running.nodes)
    assert running.nodes[0].data_dir.exists()
    commands.clean(name="dev")
    assert not running.directory.exists()


@pytest.mark.slow
def test_startup_timeout_is_extended_while_logs_are_being_opened(running: ClusterLayout, monkeypatch: pytest.MonkeyPatch) -> None:
    """The fake broker never becomes ready, so the test checks when the command gives up."""
    monkeypatch.setattr(commands, "START_TIMEOUT_S", 0.6)
    node = running.nodes[0]
    asked = 0

    async def is_ready(*_args: object, **_options: object) -> bool:
        nonlocal asked
        asked += 1
        await trio.sleep(0.3)
        if asked <= 5:
            with node.log_path.open("a") as log:
                log.write(f"info [node 1] opening-logs opened={asked} of=9 now=orders-0\n")
        return False

    monkeypatch.setattr("raftkafka.cluster.view.wait_until_ready", is_ready)
    with pytest.raises(commands.ClusterError, match="not ready"):
        commands._wait_ready(running, running.nodes)
    assert asked > 5


def test_shutdown_is_awaited_only_while_it_makes_progress(running: ClusterLayout, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(processes, "SHUTDOWN_STALL_S", 0.2)
    node = running.nodes[0]
    lines = iter(["closing-logs left=2\n", "closing-logs left=1\n"])
    waited: list[float] = []

    def passes(_node: object, *, timeout_s: float) -> bool:
        waited.append(timeout_s)
        with node.log_path.open("a") as log:
            log.write(next(lines, ""))
        return False

    monkeypatch.setattr(processes, "wait_until_exited", passes)
    assert not processes.wait_until_stopped(node)
    assert waited == [0.2, 0.2, 0.2]


def test_network_partition_applies_to_both_sides_and_heal_removes_it(running: ClusterLayout) -> None:
    def seen(node_id: int) -> dict[str, list[int]] | None:
        path = running.node(node_id).directory / "seen.json"
        return json.loads(path.read_text()) if path.exists() else None

    commands.partition(name="dev", from_ids=[1], to_ids=[2, 3], one_way=False)
    wait_until(lambda: seen(1) == {"cut_to": [2, 3], "cut_from": [2, 3]})
    wait_until(lambda: seen(2) == {"cut_to": [1], "cut_from": [1]})
    commands.heal(name="dev")
    wait_until(lambda: seen(1) == seen(2) == {})


def test_one_way_partition_drops_traffic_in_one_direction(running: ClusterLayout) -> None:
    commands.partition(name="dev", from_ids=[1], to_ids=[2], one_way=True)
    cuts = [json.loads(running.node(node_id).faults_path.read_text()) for node_id in (1, 2)]
    assert cuts == [{"cut_to": [2]}, {"cut_from": [1]}]
    assert not running.node(3).faults_path.exists()


def test_network_delay_drops_nothing_and_keeps_existing_partitions(running: ClusterLayout) -> None:
    commands.partition(name="dev", from_ids=[1], to_ids=[2], one_way=True)
    commands.partition(name="dev", from_ids=[1], to_ids=[3], one_way=False, delay_ms=150)
    faults = [json.loads(running.node(node_id).faults_path.read_text()) for node_id in (1, 2, 3)]
    assert faults == [
        {"cut_to": [2], "delay_to_ms": {"3": 150}},
        {"cut_from": [1]},
        {"delay_to_ms": {"1": 150}},
    ]


def test_network_partition_keeps_the_other_faults_of_a_node(layout: ClusterLayout) -> None:
    path = layout.node(1).faults_path
    path.parent.mkdir(parents=True)
    path.write_text('{"failing_directories": ["/disk2"], "cut_to": ["3"]}', encoding="utf-16")
    commands.partition(name="dev", from_ids=[1], to_ids=[2], one_way=False)
    assert json.loads(path.read_text()) == {"failing_directories": ["/disk2"], "cut_to": [2, 3], "cut_from": [2]}


def test_faults_file_of_a_newer_version_is_not_overwritten(layout: ClusterLayout) -> None:
    path = layout.node(1).faults_path
    path.parent.mkdir(parents=True)
    path.write_text('{"version": 2, "cuts": "of another kind"}')
    with pytest.raises(ClusterError, match=r"faults\.json was written by a newer version of raftkafka"):
        commands.partition(name="dev", from_ids=[1], to_ids=[2], one_way=False)
    assert path.read_text() == '{"version": 2, "cuts": "of another kind"}'


def test_node_on_both_sides_is_rejected(running: ClusterLayout) -> None:
    with pytest.raises(ClusterError, match="node 2 is on both sides"):
        commands.partition(name="dev", from_ids=[1, 2], to_ids=[2], one_way=False)


def test_pid_of_an_unrelated_process_counts_as_stopped(layout: ClusterLayout) -> None:
    node = layout.nodes[0]
    node.directory.mkdir(parents=True)
    node.pid_path.write_text("1\n")
    assert process_state(node) is ProcessState.STOPPED


def test_missing_cluster_error_suggests_the_start_command(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    with pytest.raises(ClusterError, match="Start one with `make cluster`"):
        commands.down(name="dev")


def view(*, epoch: int, leader: int, fenced: dict[int, bool] | None = None) -> ClusterView:
    return ClusterView(fenced=fenced or {}, quorum=QuorumView(leader_id=leader, leader_epoch=epoch, high_watermark=1, end_offsets={}))


def test_best_view_prefers_the_highest_epoch_and_then_the_leader() -> None:
    views = {1: view(epoch=4, leader=1), 2: view(epoch=5, leader=3), 3: view(epoch=5, leader=3), 4: None}
    assert best_view(views) is views[3]


def test_columns_are_aligned() -> None:
    assert table([["A", "LONG"], ["long", "x"]]) == "A     LONG\nlong  x"


def test_nodes_table_shows_state_and_role(layout: ClusterLayout) -> None:
    def columns(scene: Scene) -> list[list[str]]:
        return [line.split()[2:4] for line in nodes_table(layout, scene.snapshot()).splitlines()[1:]]

    assert columns(HEALTHY.pause(2)) == [["up", "leader"], ["paused", "follower"], ["up", "follower"]]
    assert columns(HEALTHY.kill(3))[2] == ["down", "-"]


def test_every_cluster_of_a_user_is_listed(
    running: ClusterLayout, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The list includes the clusters in this home directory, running clusters, and clusters that were started elsewhere."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    elsewhere = tmp_path / "else where" / ".raftkafka"
    monkeypatch.setenv("RAFTKAFKA_HOME", str(elsewhere))
    save_layout(new_layout(name="resting", node_count=2, first_port=12_000))
    remember(elsewhere / "resting")
    remember(tmp_path / "gone")
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path / "empty"))
    monkeypatch.setattr("raftkafka.cluster.folder.registry._running", lambda: [running.directory])
    commands.list_all(as_json=True)
    listed = json.loads(capsys.readouterr().out)
    assert [(each["name"], each["running"], each["nodes"]) for each in listed] == [("dev", 3, 3), ("resting", 0, 2)]
    commands.list_all(as_json=False)
    assert "0 of 2 run" in (output := capsys.readouterr().out)
    assert str(tmp_path / "else where") in output
    commands.clean(name="nobody")
    assert len(list((Path(os.environ["XDG_STATE_HOME"]) / "raftkafka" / "clusters").iterdir())) == 1


@pytest.mark.linux("macOS has one loopback address")
def test_advertised_cluster_has_an_external_listener_beside_the_local_one(layout: ClusterLayout) -> None:
    node = extra_ports(attrs.evolve(layout, advertised_host="127.0.0.2")).nodes[0]
    usual = next(port for port in range(node.port + 20_000, 1 << 16) if port not in ephemeral_ports() and may_choose(port))
    assert node.advertised == f"127.0.0.2:{usual}"
    write_node_files(layout, node)
    command = processes.broker_command(node)
    overrides = [command[place + 1] for place, word in enumerate(command) if word == "--override"]
    config = load_config(node.properties_path, overrides=overrides)
    assert [(each.name, each.host, each.port) for each in config.advertised_listeners] == [
        ("PLAINTEXT", "127.0.0.1", node.port),
        ("ADVERTISED", "127.0.0.2", usual),
    ]
    assert config.inter_broker_listener_name == "PLAINTEXT"


def test_address_advertised_by_the_user_is_shown() -> None:
    written = {"advertised.listeners": "PLAINTEXT://127.0.0.1:9092, ADVERTISED://build-17:9999"}
    assert advertised_address("build-17:29092", written) == "build-17:9999"
    assert advertised_address("build-17:29092", {}) == "build-17:29092"


@pytest.mark.linux("macOS has one loopback address")
def test_advertised_host_name_binds_every_interface() -> None:
    """Other hosts may resolve the name to a different address than this host does."""
    assert [listening_host(host) for host in ("localhost", "127.0.0.3", "192.0.2.7", "build-17", "::1")] == [
        "127.0.0.1",
        "127.0.0.3",
        "0.0.0.0",
        "0.0.0.0",
        "::1",
    ]


@pytest.mark.parametrize("host", ["0.0.0.0", "::", "two words", "http://x", ""])
def test_invalid_host_is_not_advertised(host: str) -> None:
    with pytest.raises(ClusterError, match=r"such as 192\.168\.1\.5"):
        checked_host(host)
