"""Tests that a broker process that cannot start prints the reason in one sentence, and exits with code 1."""

from __future__ import annotations

import fcntl
import os
import socket
from pathlib import Path

import pytest

from raftkafka.base.ids import ZERO_ID, id_to_text
from raftkafka.broker.bootstrap.formatting import format_directories
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.broker.config.loader import config_from_properties
from raftkafka.raft.frames import encode_frame
from raftkafka.server.descriptors import divide
from raftkafka.server.main import LOCK_FILE, DirectoryInUse, locked, run_broker, server_settings
from raftkafka.storage.directories.meta_properties import METADATA_DIRECTORY

CLUSTER_ID = id_to_text(ZERO_ID)
BUDGET = divide(2048, in_use=6)


def one_node(directory: Path, *, port: int = 9092, **properties: str) -> BrokerConfig:
    return config_from_properties(
        {
            "node.id": "1",
            "process.roles": "broker,controller",
            "listeners": f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:0",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": "1@127.0.0.1:19092",
            "log.dirs": str(directory / "data"),
            **properties,
        }
    )


def test_unformatted_directory_error_names_the_command(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert run_broker(one_node(tmp_path)) == 1
    assert "raftkafka storage format" in capsys.readouterr().err


def test_metadata_of_newer_format_is_rejected_and_left_unchanged(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    config = one_node(tmp_path, port=0)
    format_directories(config, CLUSTER_ID)
    vote = tmp_path / "data" / METADATA_DIRECTORY / "vote"
    vote.parent.mkdir()
    vote.write_bytes(b"".join(encode_frame([2, 7, 1, "later"])))
    before = {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}
    assert run_broker(config) == 1
    output = capsys.readouterr().err
    assert f"raftkafka: {vote} was written by a newer version of raftkafka (format 2; this one reads up to 1)" in output
    assert "Traceback" not in output
    (tmp_path / "data" / LOCK_FILE).unlink()
    assert {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()} == before


def test_directory_in_use_is_rejected(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    config = one_node(tmp_path)
    format_directories(config, CLUSTER_ID)
    descriptor = os.open(tmp_path / "data" / LOCK_FILE, os.O_RDWR | os.O_CREAT)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        assert run_broker(config) == 1
    finally:
        os.close(descriptor)
    assert "another process uses" in capsys.readouterr().err


def test_a_port_in_use_is_named(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        config = one_node(tmp_path, port=port)
        format_directories(config, CLUSTER_ID)
        assert run_broker(config) == 1
    assert f"127.0.0.1:{port}: the port is in use" in capsys.readouterr().err


def test_buffer_sizes_are_the_kernels_unless_set(tmp_path: Path) -> None:
    assert server_settings(one_node(tmp_path), BUDGET).receive_buffer_bytes == -1
    chosen = one_node(tmp_path, **{"socket.receive.buffer.bytes": "65536"})
    assert server_settings(chosen, BUDGET).receive_buffer_bytes == 65536


def test_connections_leave_descriptors_for_files(tmp_path: Path) -> None:
    assert server_settings(one_node(tmp_path), BUDGET).max_connections == 1024


def test_unlockable_directory_is_reported_and_others_are_locked(tmp_path: Path) -> None:
    for name in ("good", "bad"):
        (tmp_path / name).mkdir()
    (tmp_path / "bad" / LOCK_FILE).mkdir()  # a directory cannot be opened for writing, like a file on a read-only file system
    paths = [str(tmp_path / name) for name in ("good", "bad")]
    with locked(paths) as refused:
        assert list(refused) == [paths[1]]
        with pytest.raises(DirectoryInUse), locked(paths):
            pass
    with locked(paths[:1]) as refused:
        assert not refused


def test_fatal_error_is_logged_with_its_former_name(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert run_broker(one_node(tmp_path)) == 1  # The directory is not formatted.
    assert "fatal-error formerly=cannot-go-on" in "".join(capsys.readouterr())
