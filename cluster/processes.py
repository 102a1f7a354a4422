"""Broker processes: started in sessions of their own, found again by their pid file, signalled only when they are really ours.

Invariants
- A process is born with SIGUSR1 ignored: a cut of the network that comes while it starts must not end it. It reads the cuts by itself once
  it listens to the signal.
- A pid counts as a node's only while that process's command line names the node's configuration file, or its output goes to the node's log;
  pids are reused.
"""

from __future__ import annotations

import enum
import os
import shutil
import signal
import time
from collections.abc import Sequence
from typing import Protocol

from raftkafka import launcher
from raftkafka.base.program import program
from raftkafka.base.whole_files import write_whole
from raftkafka.cluster.advertising import listener_settings
from raftkafka.cluster.environment import development_environment
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout
from raftkafka.cluster.node_files import HTTP_LISTENER_KEY, http_address, settings_of, write_node_files
from raftkafka.cluster.process_table import command_line_of, is_paused, writes_output_to

STOP_SILENCE_S = 30.0
"""A node that stops and says nothing for so long is taken for stuck; one that says how far it is has all the time that it needs."""
PROGRESS_BYTES = 16_384
"""So much at the end of a log is searched for progress."""
_POLL_S = 0.01
_LOG_LINES_SHOWN = 15
_FULL_BYTES = 1 << 20
"""With less than this a node does not get far."""


class ProcessState(enum.Enum):
    """What the operating system says of a node's process."""

    RUNNING = "running"
    PAUSED = "paused"
    STOPPED = "stopped"


def broker_command(node: NodeLayout) -> list[str]:
    """The command that runs a node. The port of its HTTP door is told here, since properties that earlier releases wrote do not name one,
    and the listener for other machines, which may change; what a person wrote there counts."""
    settings = settings_of(node)
    told = listener_settings(node.advertised, settings)
    if node.http_port and HTTP_LISTENER_KEY not in settings:
        told[HTTP_LISTENER_KEY] = http_address(node)
    return program("broker", str(node.properties_path), *(word for key in told for word in ("--override", f"{key}={told[key]}")))


def ended_while_starting(node: NodeLayout) -> ClusterError:
    """What there is to say of a process that is gone again: the end of its log, and what the log cannot say when its disk is full."""
    lines = node.log_path.read_text(errors="replace").splitlines() if node.log_path.exists() else []
    shown = "\n".join(f"  {line}" for line in lines[-_LOG_LINES_SHOWN:]) or "  (it is empty)"
    left_bytes = shutil.disk_usage(node.directory).free
    full = f"\nIts disk is full: {left_bytes // 1024} KB are left. Make room, and start it again." if left_bytes < _FULL_BYTES else ""
    return ClusterError(f"node {node.node_id} ended while starting. The end of {node.log_path}:\n{shown}{full}")


class Launch(Protocol):
    """Starts a process of its own with this command. Its output goes to the descriptor `log`; one on a `leash` gets that one too, and
    is told it by `--leash`. Returns the pid."""

    def __call__(self, command: Sequence[str], /, *, log: int, leash: int | None) -> int: ...


def launched(command: Sequence[str], /, *, log: int, leash: int | None) -> int:
    """Starts it as a new program."""
    command = [*command, *([] if leash is None else [f"--leash={leash}"])]
    return launcher.detach(launcher.launch(command, output=log, env=development_environment(), pass_fds=() if leash is None else (leash,)))


def start_node(layout: ClusterLayout, node: NodeLayout, *, leash: int | None = None, launch: Launch = launched) -> int:
    """Creates the node's missing files, starts its process and returns the pid. The options are those of `start_process`."""
    write_node_files(layout, node)
    return start_process(node, leash=leash, launch=launch)


def start_process(node: NodeLayout, *, leash: int | None = None, launch: Launch = launched) -> int:
    """Starts a node's process, detached from this one, with its output appended to its log file; returns the pid. On a `leash`, a
    descriptor that it gets, it ends with whoever holds the other end (`raftkafka.server.leash`)."""
    with node.log_path.open("ab") as log:
        pid = launch(broker_command(node), log=log.fileno(), leash=leash)
    try:
        write_whole(node.pid_path, f"{pid}\n")
    except OSError as error:
        os.kill(pid, signal.SIGKILL)  # nobody would find it again
        raise ClusterError(f"node {node.node_id} cannot be started: {node.pid_path} cannot be written: {error.strerror}.") from None
    return pid


def pid_of(node: NodeLayout) -> int | None:
    """The pid of a node's living process; None when there is none."""
    try:
        pid = int(node.pid_path.read_text())
    except (FileNotFoundError, ValueError):
        return None
    return pid if _runs_node(pid, node) else None


def _runs_node(pid: int, node: NodeLayout) -> bool:
    """Whether a process is this node's. When the cluster's folder was moved meanwhile the command line names the old place, but the log is
    still the same file; in a copy of the folder it is another one."""
    command = command_line_of(pid)
    if str(node.properties_path) in command:
        return True
    return node.properties_path.name in command and writes_output_to(pid, node.log_path)


def process_state(node: NodeLayout) -> ProcessState:
    """Whether a node's process runs, is frozen, or is not there."""
    pid = pid_of(node)
    if pid is None:
        return ProcessState.STOPPED
    return ProcessState.PAUSED if is_paused(pid) else ProcessState.RUNNING


def send_signal(node: NodeLayout, number: signal.Signals) -> int:
    """Signals a node's process and returns its pid; `ClusterError` when the node is not running."""
    pid = pid_of(node)
    if pid is None:
        raise ClusterError(f"node {node.node_id} is not running. Start it with `{advise(node.cluster, 'start', NODE=node.node_id)}`.")
    try:
        os.kill(pid, number)
    except ProcessLookupError:
        raise ClusterError(f"node {node.node_id} has just ended by itself; its log is {node.log_path}.") from None
    except PermissionError:
        raise ClusterError(f"node {node.node_id} (pid {pid}) belongs to another user.") from None
    return pid


def wait_until_gone(node: NodeLayout, *, timeout_s: float) -> bool:
    """Whether a node's process ends within the time given."""
    deadline = time.monotonic() + timeout_s
    while pid_of(node) is not None:
        if time.monotonic() >= deadline:
            return False
        time.sleep(_POLL_S)
    node.pid_path.unlink(missing_ok=True)
    return True


def wait_until_stopped(node: NodeLayout) -> bool:
    """Whether a node that was asked to stop ends; false when its log shows no progress for `STOP_SILENCE_S`."""
    said = -1
    while (says := _log_bytes(node)) != said:
        said = says
        if wait_until_gone(node, timeout_s=STOP_SILENCE_S):
            return True
    return False


def opening_progress(node: NodeLayout) -> bytes:
    """The last line in which a node said how far it is with opening its logs; it says so every second or so."""
    if not node.log_path.exists():
        return b""
    with node.log_path.open("rb") as log:
        log.seek(max(node.log_path.stat().st_size - PROGRESS_BYTES, 0))
        lines = [line for line in log.read().splitlines() if b" opening-logs " in line]
    return lines[-1] if lines else b""


def _log_bytes(node: NodeLayout) -> int:
    return node.log_path.stat().st_size if node.log_path.exists() else 0
