"""Tests that a file is replaced atomically or keeps its old content."""

from __future__ import annotations

import os
import resource
import stat
from pathlib import Path

import pytest

from raftkafka.base.atomic_files import write_atomically
from tests.sync_calls import before_each_sync, path_of


def test_file_keeps_old_content_when_disk_is_full(tmp_path: Path) -> None:
    path = tmp_path / "cluster.json"
    write_atomically(path, "old")
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (4096, hard))
    try:
        with pytest.raises(OSError):
            write_atomically(path, "new" * 100_000)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
    assert path.read_text() == "old"
    assert os.listdir(tmp_path) == ["cluster.json"]


def test_replacement_keeps_file_mode_and_follows_symlink(tmp_path: Path) -> None:
    path, link = tmp_path / "server.properties", tmp_path / "link"
    path.write_text("old")
    path.chmod(0o600)
    link.symlink_to(path)
    write_atomically(link, b"new")
    assert link.is_symlink() and path.read_bytes() == b"new"
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


def test_pipe_is_written_directly(tmp_path: Path) -> None:
    read_end, write_end = os.pipe()
    write_atomically(Path(f"/dev/fd/{write_end}"), "text")
    os.close(write_end)
    with open(read_end, "rb") as reader:
        assert reader.read() == b"text"


def test_content_is_fsynced_before_rename(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    done: list[str] = []
    replace = Path.replace
    before_each_sync(monkeypatch, lambda descriptor: done.append(path_of(descriptor, tmp_path)))
    monkeypatch.setattr(Path, "replace", lambda path, target: (done.append("replace"), replace(path, target))[1])
    write_atomically(tmp_path / "file", "new")
    assert done == [f".file.{os.getpid()}.new", "replace", "."]
