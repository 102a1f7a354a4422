"""The handle of the fork server, when that process does not respond in time."""

from __future__ import annotations

import select
from pathlib import Path

import psutil
import pytest

from raftkafka.base.program import program
from raftkafka.cluster.process_control import fork_server
from raftkafka.operating_system import can_fork_brokers

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not can_fork_brokers(), reason="brokers start as separate programs on this system")]

PID_OF_A_NEW_PROGRAM = -1


def test_late_response_is_not_taken_for_the_pid_of_the_next_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fork_server, "launch_program", lambda command, *, log, sockets: PID_OF_A_NEW_PROGRAM)
    with fork_server.ForkServer() as server, (tmp_path / "log").open("wb") as log:

        def launch() -> int:
            return server.launch(program("--version"), log=log.fileno(), sockets=[])

        assert launch() > 0
        process = psutil.Process(server._process.pid)
        server._ours.settimeout(0.1)
        process.suspend()
        try:
            assert launch() == PID_OF_A_NEW_PROGRAM
        finally:
            process.resume()
        select.select([server._ours], [], [], 60)  # The late response arrives, unless the handle rejects it.
        assert launch() == PID_OF_A_NEW_PROGRAM
