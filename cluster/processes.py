"""Starts node processes (through `raftkafka.launcher`), finds them again by their pid files, and signals them.

Invariant: pids are reused, so a pid counts as a node's only while the process's command line names the node's properties file, or its
output goes to the node's log. No other process is signalled.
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
from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.program import program
from raftkafka.cluster.advertising import listener_settings
from raftkafka.cluster.environment import development_environment
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import LAB_SOLUTIONS_FILE, ClusterError, ClusterLayout, NodeLayout
from raftkafka.cluster.node_files import HTTP_LISTENER_KEY, http_address, settings_of, write_node_files
from raftkafka.cluster.process_table import command_line_of, is_paused, writes_output_to

KILL_TIMEOUT_S = 5.0
SHUTDOWN_STALL_S = 30.0
"""A stopping node that logs nothing for this long counts as stuck. A node that logs progress has no time limit."""
PROGRESS_BYTES = 16_384
"""The number of bytes at the end of a log that are searched for a progress line."""
_POLL_S = 0.01
_LOG_LINES_SHOWN = 15
_FULL_BYTES = 1 << 20
"""With less free space than this, a node's disk counts as full."""


class ProcessState(enum.Enum):
    """The state of a node's process according to the operating system."""

    RUNNING = "running"
    PAUSED = "paused"
    STOPPED = "stopped"


def broker_command(node: NodeLayout) -> list[str]:
    """Returns the command line of a node.

    The HTTP listener is an override because properties files from earlier releases have none. The advertised listener is an override
    because it may change. Values in the user's file take precedence over both.
    """
    settings = settings_of(node)
    overrides = listener_settings(node.advertised, settings)
    if node.http_port and HTTP_LISTENER_KEY not in settings:
        overrides[HTTP_LISTENER_KEY] = http_address(node)
    options = [word for key in overrides for word in ("--override", f"{key}={overrides[key]}")]
    solutions = node.directory.parent / LAB_SOLUTIONS_FILE
    if solutions.exists():
        options.append(f"--lab-solutions={solutions}")
    return program("broker", str(node.properties_path), *options)


def startup_failure(node: NodeLayout) -> ClusterError:
    """Returns the error for a node that exited during startup. It shows the end of the log, and reports a full disk, which
    the log cannot.
    """
    lines = node.log_path.read_text(errors="replace").splitlines() if node.log_path.exists() else []
    shown = "\n".join(f"  {line}" for line in lines[-_LOG_LINES_SHOWN:]) or "  (it is empty)"
    left_bytes = shutil.disk_usage(node.directory).free
    full = f"\nIts disk is full: {left_bytes // 1024} KB are left. Free some space and start it again." if left_bytes < _FULL_BYTES else ""
    return ClusterError(f"node {node.node_id} exited during startup. The end of {node.log_path}:\n{shown}{full}")


class Launch(Protocol):
    """Starts a command as a background process whose output goes to the file descriptor `log`, and returns its pid.

    The node of a test cluster also inherits its control socket, whose descriptor is passed as a command line option.
    """

    def __call__(self, command: Sequence[str], /, *, log: int, control_socket: int | None) -> int: ...


def launch_program(command: Sequence[str], /, *, log: int, control_socket: int | None) -> int:
    """Implements `Launch` by starting a new program."""
    command = [*command, *([] if control_socket is None else [f"--leash={control_socket}"])]
    return launcher.detach(
        launcher.launch(command, output=log, env=development_environment(), pass_fds=() if control_socket is None else (control_socket,))
    )


def start_node(layout: ClusterLayout, node: NodeLayout, *, control_socket: int | None = None, launch: Launch = launch_program) -> int:
    """Creates the node's missing files, starts its process and returns the pid. The options are those of `start_process`."""
    write_node_files(layout, node)
    return start_process(node, control_socket=control_socket, launch=launch)


def start_process(node: NodeLayout, *, control_socket: int | None = None, launch: Launch = launch_program) -> int:
    """Starts a node's process in the background, appends its output to its log file, and returns the pid.

    A node that is given a control socket exits when the other end of that socket closes.
    """
    with node.log_path.open("ab") as log:
        pid = launch(broker_command(node), log=log.fileno(), control_socket=control_socket)
    try:
        write_atomically(node.pid_path, f"{pid}\n")
    except OSError as error:
        os.kill(pid, signal.SIGKILL)  # without its pid file, no command could find it
        raise ClusterError(f"node {node.node_id} cannot be started: {node.pid_path} cannot be written: {error.strerror}.") from None
    return pid


def pid_of(node: NodeLayout) -> int | None:
    """Returns the pid of a node's live process, or None."""
    try:
        pid = int(node.pid_path.read_text())
    except (FileNotFoundError, ValueError):
        return None
    return pid if _runs_node(pid, node) else None


def _runs_node(pid: int, node: NodeLayout) -> bool:
    """Whether a process belongs to this node.

    After the cluster's directory is moved, the command line has the old path, but the log is still the same file. In a copy of the
    directory, the log is a different file.
    """
    command = command_line_of(pid)
    if str(node.properties_path) in command:
        return True
    return node.properties_path.name in command and writes_output_to(pid, node.log_path)


def process_state(node: NodeLayout) -> ProcessState:
    """Returns whether a node's process is running, paused or stopped."""
    pid = pid_of(node)
    if pid is None:
        return ProcessState.STOPPED
    return ProcessState.PAUSED if is_paused(pid) else ProcessState.RUNNING


def send_signal(node: NodeLayout, number: signal.Signals) -> int:
    """Signals a node's process and returns its pid. Raises `ClusterError` if the node is not running."""
    pid = pid_of(node)
    if pid is None:
        raise ClusterError(f"node {node.node_id} is not running. Start it with `{advise(node.cluster, 'start', NODE=node.node_id)}`.")
    try:
        os.kill(pid, number)
    except ProcessLookupError:
        raise ClusterError(f"node {node.node_id} has just exited; its log is {node.log_path}.") from None
    except PermissionError:
        raise ClusterError(f"node {node.node_id} (pid {pid}) belongs to another user.") from None
    return pid


def wait_until_exited(node: NodeLayout, *, timeout_s: float) -> bool:
    """Waits until a node's process exits. Returns false on timeout."""
    deadline = time.monotonic() + timeout_s
    while pid_of(node) is not None:
        if time.monotonic() >= deadline:
            return False
        time.sleep(_POLL_S)
    node.pid_path.unlink(missing_ok=True)
    return True


def wait_until_stopped(node: NodeLayout) -> bool:
    """Waits for a graceful shutdown to finish. Returns false if the node's log does not grow for `SHUTDOWN_STALL_S`."""
    output = -1
    while (says := _log_bytes(node)) != output:
        output = says
        if wait_until_exited(node, timeout_s=SHUTDOWN_STALL_S):
            return True
    return False


def opening_progress(node: NodeLayout) -> bytes:
    """Returns the node's latest log line about its progress in loading its logs. It writes one about every second."""
    if not node.log_path.exists():
        return b""
    with node.log_path.open("rb") as log:
        log.seek(max(node.log_path.stat().st_size - PROGRESS_BYTES, 0))
        lines = [line for line in log.read().splitlines() if b" opening-logs " in line]
    return lines[-1] if lines else b""


def _log_bytes(node: NodeLayout) -> int:
    return node.log_path.stat().st_size if node.log_path.exists() else 0
