"""Operating-system differences stay in `raftkafka.operating_system`, and its macOS paths work."""

from __future__ import annotations

import ast
import contextlib
import errno
import fcntl
import os
import re
import resource
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from raftkafka import operating_system
from raftkafka.base.disk import FileWrite, Persist
from raftkafka.base.errors import DiskError
from raftkafka.cluster.layout import ClusterError, cluster_directory
from raftkafka.server.disk import PosixDisk
from raftkafka.server.listeners import _listen
from raftkafka.server.settings import ListenerAddress

ROOT = Path(__file__).parents[2]
F_FULLFSYNC = 51
SYSTEM_NAMES = re.compile(
    r"\b(sys\.platform|os\.(fsync|fdatasync|pwritev|preadv|posix_fadvise|posix_fallocate|sched_\w+|pidfd_open|pipe2|eventfd|memfd_create)"
    r"|resource\.(setrlimit|prlimit)|select\.(epoll|kqueue)|socket\.(TCP_(?!NODELAY)\w+|MSG_NOSIGNAL|SO_PEERCRED)|fcntl\.F_FULLFSYNC)\b"
)
SYSTEM_TEXTS = re.compile(r"^/(proc|sys)(/|$)|\b127\.1\.|\bapt(-get)? install|\bss -[a-z]|^ps$")
MODULE = "raftkafka/operating_system.py"


def system_dependencies(source: str) -> Iterator[str]:
    """Yields the names and strings in the code that work on one system only. Comments and docstrings do not count."""
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {id(node.value) for node in nodes if isinstance(node, ast.Expr)}
    for node in nodes:
        names = []
        if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name):
            names = [f"{node.value.id}.{node.attr}"]
        elif isinstance(node, ast.ImportFrom):
            names = [f"{node.module}.{alias.name}" for alias in node.names]
        elif isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in docstrings:
            yield from filter(SYSTEM_TEXTS.search, [node.value])
        yield from filter(SYSTEM_NAMES.fullmatch, names)


@pytest.mark.slow
def test_no_other_module_depends_on_one_system() -> None:
    paths = [path for package in ("raftkafka", "cluster", "jepsen_like") for path in (ROOT / package).rglob("*.py")]
    found = {
        name: dependencies
        for path in paths
        if (name := path.relative_to(ROOT).as_posix()) != MODULE and (dependencies := list(system_dependencies(path.read_text())))
    }
    assert not found, f"move these into {MODULE}"


@pytest.mark.parametrize("source", ["os.fdatasync(1)", "from sys import platform", "open(f'/proc/{pid}/stat')", "x = 'apt install npm'"])
def test_a_dependency_on_one_system_is_found(source: str) -> None:
    assert list(system_dependencies(source))


class MacDrive:
    """Emulates the sync calls of macOS, and records them together with renames."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.calls: list[str] = []
        self.flush_errno = 0
        replace = os.replace

        def recorded_replace(source: str, target: str) -> None:
            self.calls.append("rename")
            replace(source, target)

        monkeypatch.delattr(os, "fdatasync", raising=False)
        monkeypatch.delattr(os, "pwritev", raising=False)
        monkeypatch.setattr(os, "fsync", lambda descriptor: self.calls.append("fsync"))
        monkeypatch.setattr(os, "replace", recorded_replace)
        monkeypatch.setattr(fcntl, "F_FULLFSYNC", F_FULLFSYNC, raising=False)
        monkeypatch.setattr(fcntl, "fcntl", self._fcntl)

    def _fcntl(self, descriptor: int, command: int) -> None:
        assert command == F_FULLFSYNC
        os.fstat(descriptor)
        self.calls.append("flush")
        if self.flush_errno:
            raise OSError(self.flush_errno, os.strerror(self.flush_errno))


def test_logs_that_are_synced_together_share_one_flush_at_the_end(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    drive, disk = MacDrive(monkeypatch), PosixDisk(str(tmp_path))
    for name in "abc":
        file = disk.open(name, create=True)
        file.append([b"one", b"two"])
        file.close()
    disk.persist(Persist(1, syncs=tuple("abc")))
    assert drive.calls == [*["fsync"] * 4, "flush"]
    assert disk.read_file("c") == b"onetwo"


def test_a_replaced_file_is_flushed_before_and_after_its_rename(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    drive = MacDrive(monkeypatch)
    PosixDisk(str(tmp_path)).persist(Persist(1, writes=(FileWrite("checkpoint", b"1"), FileWrite("marker", b"2"))))
    assert drive.calls == [*["fsync", "flush", "rename", "fsync"] * 2, "flush"]


@pytest.mark.parametrize("persist", [Persist(1, writes=(FileWrite("vote", b"1"),)), Persist(1, syncs=("deleted",))])
def test_persist_flushes_the_drive_even_if_another_thread_has_just_synced_its_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, persist: Persist
) -> None:
    drive, disk = MacDrive(monkeypatch), PosixDisk(str(tmp_path))

    class ContendedLock(contextlib.nullcontext):
        """The thread that held the lock has synced the directory, but has not flushed the drive yet."""

        def __enter__(self) -> None:
            disk._unsynced_directories.clear()
            drive.calls.clear()

    monkeypatch.setattr(disk, "_directory_lock", ContendedLock())
    disk.persist(persist)
    assert drive.calls == ["fsync", "flush"]


def test_an_unsupported_flush_is_skipped_and_a_failed_one_is_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    drive, disk = MacDrive(monkeypatch), PosixDisk(str(tmp_path))
    drive.flush_errno = errno.ENOTSUP
    disk.replace_file("vote", b"1")
    drive.flush_errno = errno.EIO
    with pytest.raises(DiskError, match="vote: Input/output error"):
        disk.persist(Persist(1, syncs=("vote",)))


def test_only_a_directory_may_lack_fsync(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def unsupported(descriptor: int) -> None:
        raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))

    monkeypatch.setattr(os, "fdatasync", unsupported, raising=False)
    (tmp_path / "log").touch()
    with operating_system.sync_batch() as sync:
        sync(str(tmp_path))
        with pytest.raises(OSError, match="Invalid argument"):
            sync(str(tmp_path / "log"))


def test_the_open_file_limit_is_raised_although_the_hard_limit_is_rejected(monkeypatch: pytest.MonkeyPatch) -> None:
    limits = [(256, resource.RLIM_INFINITY)]

    def setrlimit(kind: int, wanted: tuple[int, int]) -> None:
        if not 0 < wanted[0] <= 10_240:
            raise ValueError("current limit exceeds maximum limit")
        limits.append(wanted)

    monkeypatch.setattr(resource, "getrlimit", lambda kind: limits[-1])
    monkeypatch.setattr(resource, "setrlimit", setrlimit)
    assert 5_120 <= operating_system.raise_open_file_limit() == limits[-1][0]


def test_memory_and_open_files_are_reported_outside_linux(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(operating_system, "is_linux", lambda: False)
    usage = operating_system.process_usage()
    assert usage is not None and usage[0] > 1 << 20 and usage[1] >= 3


def test_a_listener_prefers_ipv4_when_the_resolver_lists_ipv6_first(monkeypatch: pytest.MonkeyPatch) -> None:
    found = [(socket.AF_INET6, socket.SOCK_STREAM, 0, "", ("::1", 0, 0, 0)), (socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", 0))]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *arguments, **options: found)
    with _listen(ListenerAddress(name="PLAINTEXT", host="localhost", port=0), 1, {}) as sock:
        assert sock.getsockname()[0] == "127.0.0.1"


def test_a_cluster_name_that_differs_in_case_does_not_reach_another_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "dev").mkdir()
    monkeypatch.setattr(os.path, "lexists", lambda path: (tmp_path / Path(path).name.lower()).exists())
    assert cluster_directory("dev", home=tmp_path) == tmp_path / "dev"
    with pytest.raises(ClusterError, match="Dev collides with cluster dev"):
        cluster_directory("Dev", home=tmp_path)
