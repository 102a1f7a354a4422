"""A node's log is rotated, and its readers see one continuous log."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from raftkafka.base import log_files
from raftkafka.server import log_rotation
from raftkafka.server.log import ServerLog
from raftkafka.server.log_rotation import MAX_ROTATED_FILES, LogRotation

MAX_FILE_BYTES = 100


class Writer:
    """Writes numbered lines of ten bytes to a log, and checks its rotation after each."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
        self.rotation = LogRotation(path, ServerLog(node_id=1), descriptors=[self.descriptor])
        self.written = b""

    def write(self, lines: int) -> None:
        for _ in range(lines):
            line = b"%09d\n" % len(self.written)
            os.write(self.descriptor, line)
            self.written += line
            self.rotation.check()


@pytest.fixture
def writer(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Writer]:
    monkeypatch.setattr(log_rotation, "MAX_FILE_BYTES", MAX_FILE_BYTES)
    made = Writer(tmp_path / "broker.log")
    yield made
    os.close(made.descriptor)


def test_only_the_newest_files_are_kept(writer: Writer) -> None:
    writer.write(1_005)
    assert len(list(writer.path.parent.iterdir())) == MAX_ROTATED_FILES + 1
    assert log_files.read_log(writer.path) == writer.written[-(MAX_ROTATED_FILES * MAX_FILE_BYTES + 50) :]
    assert log_files.end_position(writer.path) == len(writer.written)


def test_a_position_stays_valid_across_rotations(writer: Writer) -> None:
    writer.write(35)
    for position in range(len(writer.written) + 1):
        assert log_files.read_log(writer.path, position) == writer.written[position:]
    assert log_files.read_tail(writer.path, 70) == writer.written[-70:]


def test_a_reader_misses_nothing_if_the_log_is_rotated_while_it_reads(writer: Writer, monkeypatch: pytest.MonkeyPatch) -> None:
    writer.write(15)
    list_ends = log_files.rotated_ends

    def list_and_then_rotate(path: Path) -> list[int]:
        monkeypatch.setattr(log_files, "rotated_ends", list_ends)
        ends = list_ends(path)
        writer.write(7)
        return ends

    monkeypatch.setattr(log_files, "rotated_ends", list_and_then_rotate)
    assert log_files.read_log(writer.path) == writer.written


def test_a_deleted_log_does_not_keep_growing(writer: Writer) -> None:
    writer.path.unlink()
    writer.write(12)
    assert writer.path.read_bytes() == writer.written[MAX_FILE_BYTES:]


def test_a_failed_rotation_keeps_the_file_and_is_logged_once(writer: Writer, capsys: pytest.CaptureFixture[str]) -> None:
    def fail(*_arguments: object) -> None:
        raise OSError(errno.EMFILE, "Too many open files")

    writer.rotation = LogRotation(writer.path, ServerLog(node_id=1), descriptors=[writer.descriptor])  # it must log to `capsys`
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Path, "open", fail)
        writer.write(15)
    assert writer.path.read_bytes() == writer.written
    assert capsys.readouterr().err.count("log-not-rotated") == 1
    writer.write(2)
    assert writer.path.read_bytes() == writer.written[-10:]
