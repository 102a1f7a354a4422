"""Tests how the tools inspect processes and ports, including the cases in which macOS behaves differently from Linux."""

from __future__ import annotations

import errno
import fcntl
import os
import socket
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import NoReturn

import psutil
import pytest

from raftkafka.cluster.network import ports
from raftkafka.cluster.process_control import console_process
from raftkafka.cluster.process_control.process_table import command_line_of, is_paused, owner_of
from raftkafka.cluster.waiting import wait_until


def denied(*_: object) -> NoReturn:
    raise psutil.AccessDenied


@pytest.mark.parametrize("pid", [-1, 2**31 - 1, 2**70])
def test_pid_from_a_corrupt_pid_file_matches_no_process(pid: int) -> None:
    assert (command_line_of(pid), is_paused(pid)) == ("", False)


def test_process_that_is_executing_a_new_program_is_not_taken_for_dead(monkeypatch: pytest.MonkeyPatch) -> None:
    answers = iter([denied, list, lambda: ["python", "broker"]])
    monkeypatch.setattr(psutil.Process, "cmdline", lambda _: next(answers)())
    assert command_line_of(os.getpid()) == "python broker"


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="Only Linux shows a process as a zombie while its other threads run.")
def test_process_has_not_exited_while_a_thread_holds_its_files(tmp_path: Path) -> None:
    program = f"""
import ctypes, fcntl, os, threading
file = open({str(tmp_path / "lock")!r}, "w")
fcntl.flock(file, fcntl.LOCK_EX)
threading.Timer(0.1, os._exit, [0]).start()
ctypes.CDLL(None).pthread_exit(0)
"""
    with subprocess.Popen([sys.executable, "-c", program]) as process:
        wait_until(lambda: not command_line_of(process.pid), what="the exit", interval_s=0.01)
        with (tmp_path / "lock").open() as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)  # Raises an error if the lock is held.


@pytest.mark.slow
def test_owner_of_a_port_is_found_without_permission_to_list_all_sockets(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(psutil, "net_connections", denied)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        assert owner_of(listener.getsockname()[1]).endswith(f"(pid {os.getpid()})")


@pytest.mark.parametrize("wildcard", ["0.0.0.0", "::"])
def test_port_of_a_server_on_all_addresses_is_taken_even_if_the_bind_would_succeed(
    wildcard: str, monkeypatch: pytest.MonkeyPatch, free_ports: Callable[[int], list[int]]
) -> None:
    taken, free = free_ports(2)
    monkeypatch.setattr(ports, "rejects_overlapping_binds", lambda: False)

    def bound_as_on_macos(host: str, port: int) -> socket.socket:
        if (host, port) == (wildcard, taken):
            raise OSError(errno.EADDRINUSE, "in use")
        return bound("127.0.0.1", port)

    bound = ports._bound
    monkeypatch.setattr(ports, "_bound", bound_as_on_macos)
    with ports.Reservation() as reservation:
        assert (reservation.take(taken), reservation.take(free)) == (False, True)
    with console_process.listen_on_first("127.0.0.1", [taken, free]) as listener:
        assert listener.getsockname()[1] == free


def test_parallel_test_workers_choose_different_ports(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTEST_XDIST_WORKER_COUNT", "3")
    chosen = []
    for worker in ("gw0", "gw1", "gw2"):
        monkeypatch.setenv("PYTEST_XDIST_WORKER", worker)
        chosen.append({port for port in range(9404, 10_000) if ports.may_choose(port)})
    assert all(chosen)
    assert sum(map(len, chosen)) == len(set.union(*chosen))


@pytest.mark.parametrize(
    ("host", "other_host", "is_free"),
    [
        ("0.0.0.0", "127.0.0.1", False),
        ("", "127.0.0.1", False),
        ("0.0.0.0", "192.0.2.7", False),
        ("::", "127.0.0.1", False),
        ("::", "::1", False),
        ("0.0.0.0", "::1", True),
        ("192.0.2.7", "127.0.0.1", True),
    ],
)
def test_port_of_a_server_on_one_address_is_taken_for_a_listener_on_all_addresses(
    host: str, other_host: str, is_free: bool, monkeypatch: pytest.MonkeyPatch, free_ports: Callable[[int], list[int]]
) -> None:
    taken, free = free_ports(2)
    bound = ports._bound

    def bound_as_on_macos(host: str, port: int) -> socket.socket:
        """Rejects only the very address of the other server. The socket that it returns is always on the loopback address."""
        if (host, port) == (other_host, taken):
            raise OSError(errno.EADDRINUSE, "in use")
        return bound("127.0.0.1", port)

    interfaces = {"en0": [SimpleNamespace(family=socket.AF_INET, address="192.0.2.7")]}
    monkeypatch.setattr(psutil, "net_if_addrs", lambda: interfaces)
    monkeypatch.setattr(ports, "rejects_overlapping_binds", lambda: False)
    monkeypatch.setattr(ports, "_bound", bound_as_on_macos)
    with ports.Reservation() as reservation:
        assert reservation.take(taken, host=host) == is_free
        assert reservation.take(free, host=host)
