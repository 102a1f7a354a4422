"""Starts node processes (through `raftkafka.launcher`), finds them again by their pid files, and signals them.

Invariant: pids are reused, so a pid counts as a node's only while the process's command line names the node's properties file, or its
output goes to the node's log. No other process is signalled.
"""

from __future__ import annotations

import contextlib
import enum
import ipaddress
import os
import re
import shutil
import signal
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Protocol

from raftkafka import launcher
from raftkafka.base import log_files
from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.program import program
from raftkafka.cluster.folder.node_files import HTTP_LISTENER_KEY, http_address, settings_of
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import LAB_SOLUTIONS_FILE, ClusterError, NodeLayout
from raftkafka.cluster.network.advertising import listener_settings
from raftkafka.cluster.network.port_numbers import HIGHEST_PORT
from raftkafka.cluster.network.ports import Address, Reservation
from raftkafka.cluster.process_control.environment import development_environment, isolated_environment
from raftkafka.cluster.process_control.process_table import command_line_of, is_paused, output_of, own_commands, writes_output_to
from raftkafka.cluster.waiting import poll_until
from raftkafka.operating_system import address_to_bind

KILL_TIMEOUT_S = 30.0
SHUTDOWN_STALL_S = 30.0
"""A stopping node that logs nothing for this long counts as stuck. A node that logs progress has no time limit."""
PROGRESS_BYTES = 16_384
"""The number of bytes at the end of a log that are searched for a progress line."""
_POLL_S = 0.01
_LOG_LINES_SHOWN = 15
_FULL_BYTES = 1 << 20
"""With less free space than this, a node's disk counts as full."""


ForeignCommand = Callable[[Path], list[str]]
"""A function from a properties file to the command line of another program that runs a node from it. That line must name the file."""


class ProcessState(enum.Enum):
    """The state of a node's process according to the operating system."""

    RUNNING = "running"
    PAUSED = "paused"
    STOPPED = "stopped"


def config_overrides(node: NodeLayout) -> dict[str, str]:
    """Returns the configs that a node gets on its command line.

    The HTTP listener is an override because properties files from earlier releases have none. The advertised listener is an override
    because it may change. Values in the user's file take precedence over both.
    """
    settings = settings_of(node)
    overrides = listener_settings(node, settings)
    if node.http_port and HTTP_LISTENER_KEY not in settings:
        overrides[HTTP_LISTENER_KEY] = http_address(node)
    return overrides


def effective_settings(node: NodeLayout) -> dict[str, str]:
    """Returns the configs of a node's file and of its command line."""
    return {**settings_of(node), **config_overrides(node)}


def listener_addresses(node: NodeLayout, overrides: Mapping[str, str] | None = None) -> list[Address]:
    """Returns the IP addresses and ports of a node's listeners."""
    found = []
    for host, port in _hosts_and_ports({**effective_settings(node), **(overrides or {})}.get("listeners", "")):
        with contextlib.suppress(OSError, UnicodeError):  # The node reports an unknown host name.
            found.append((address_to_bind(host, port)[1][0], port))
    return found


def _http_addresses(node: NodeLayout) -> list[Address]:
    """An HTTP listener with a host name listens on all addresses of that name, so the node binds it itself."""
    with contextlib.suppress(ValueError):
        return [(str(ipaddress.ip_address(host)), port) for host, port in _hosts_and_ports(http_address(node))]
    return []


def _hosts_and_ports(text: str) -> Iterator[Address]:
    for item in text.split(","):
        host, _, port = item.rpartition("/")[2].strip().rpartition(":")
        if port.isdecimal() and 0 < int(port) <= HIGHEST_PORT:
            yield host.strip("[]"), int(port)


def _override_options(overrides: Mapping[str, str]) -> list[str]:
    return [word for key, value in overrides.items() for word in ("--override", f"{key}={value}")]


def broker_command(node: NodeLayout, overrides: Mapping[str, str] | None = None) -> list[str]:
    """Returns the command line of a node."""
    options = _override_options({**config_overrides(node), **(overrides or {})})
    solutions = node.directory.parent / LAB_SOLUTIONS_FILE
    if solutions.exists():
        options.append(f"--lab-solutions={solutions}")
    return program("broker", str(node.properties_path), *options)


def require_started(nodes: Iterable[NodeLayout]) -> None:
    """Raises `ClusterError` if one of these nodes has exited during startup. The error shows the end of the log, and reports a full disk,
    which the log cannot.
    """
    node = next((node for node in nodes if pid_of(node) is None), None)
    if node is None:
        return
    lines = log_files.read_log(node.log_path).decode(errors="replace").splitlines()
    shown = "\n".join(f"  {line}" for line in lines[-_LOG_LINES_SHOWN:]) or "  (it is empty)"
    left_bytes = shutil.disk_usage(node.directory).free
    full = f"\nIts disk is full: {left_bytes // 1024} KB are left. Free some space and start it again." if left_bytes < _FULL_BYTES else ""
    raise ClusterError(f"node {node.node_id} exited during startup. The end of {node.log_path}:\n{shown}{full}")


class Launch(Protocol):
    """Starts a command as a background process whose output goes to the file descriptor `log`, and returns its pid.

    The process inherits each of `sockets`, and gets its descriptor in the command line option that is paired with it.
    """

    def __call__(self, command: Sequence[str], /, *, log: int, sockets: Sequence[tuple[str, int]]) -> int: ...


def launch_program(command: Sequence[str], /, *, log: int, sockets: Sequence[tuple[str, int]], is_isolated: bool = False) -> int:
    """Implements `Launch` by starting a new program. If it `is_isolated`, it takes no config from this process's environment."""
    command = [*command, *(f"{option}={descriptor}" for option, descriptor in sockets)]
    descriptors = [descriptor for _, descriptor in sockets]
    environment = isolated_environment() if is_isolated else development_environment()
    return launcher.detach(launcher.launch(command, output=log, env=environment, pass_fds=descriptors))


def start_process(
    node: NodeLayout,
    *,
    ports: Reservation | None = None,
    control_socket: int | None = None,
    launch: Launch = launch_program,
    foreign: ForeignCommand | None = None,
    overrides: Mapping[str, str] | None = None,
) -> int:
    """Starts a node's process in the background, appends its output to its log file, and returns the pid.

    The node inherits its listening sockets, which are reserved now unless `ports` has them. A node that is given a control socket exits
    when the other end of that socket closes. `overrides` replace configs for this start only.
    """
    if foreign is None:
        command = [*broker_command(node, overrides), f"--log-file={node.log_path}"]
    else:
        command = [*foreign(node.properties_path), *_override_options(overrides or {})]
    with contextlib.ExitStack() as stack:
        ports = ports or stack.enter_context(Reservation())
        addresses, http_addresses = listener_addresses(node, overrides), _http_addresses(node)
        ports.require(node, addresses)
        for host, port in http_addresses:
            ports.take(port, host=host)  # If it is in use, the node runs without HTTP and keeps trying.
        listeners = [stack.enter_context(each) for each in ports.hand_over([*addresses, *http_addresses])]
        sockets = [("--listen-fd", each.fileno()) for each in listeners]
        if foreign is not None:
            # Another program cannot inherit sockets. If a third process takes a port before it binds, the cluster id reveals that.
            stack.close()
            sockets = []
        if control_socket is not None:
            sockets.append(("--leash", control_socket))
        node.shutdown_path.unlink(missing_ok=True)
        pid = launch(command, log=stack.enter_context(node.log_path.open("ab")).fileno(), sockets=sockets)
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
    if node.properties_path.name not in command:
        return False
    return writes_output_to(pid, node.log_path) or node_processes(node.directory.parent).get(pid) == node.node_id


def all_node_processes() -> Iterator[tuple[int, Path, int]]:
    """Yields the pid, the cluster's directory and the node id of each node of this user, whether or not it has a pid file."""
    for pid, arguments in own_commands("broker"):
        directory = Path(arguments[0]).parent
        if directory.is_absolute() and arguments[0].endswith("/server.properties") and re.fullmatch(r"node[1-9][0-9]*", directory.name):
            log = output_of(pid)
            is_moved = log is not None and log.parts[-2:] == (directory.name, "broker.log")
            yield pid, (log.parent if log and is_moved else directory).parent, int(directory.name.removeprefix("node"))


def node_processes(directory: Path) -> dict[int, int]:
    """Returns the node id of each process of the cluster in this directory, by pid. The directory need not exist any more."""
    real = os.path.realpath(directory)
    return {pid: node_id for pid, found, node_id in all_node_processes() if os.path.realpath(found) == real}


def process_state(node: NodeLayout) -> ProcessState:
    """Returns whether a node's process is running, paused or stopped."""
    pid = pid_of(node)
    if pid is None:
        return ProcessState.STOPPED
    return ProcessState.PAUSED if is_paused(pid) else ProcessState.RUNNING


def running_pid(node: NodeLayout) -> int:
    """Returns the pid of a node's process. Raises `ClusterError` if the node is not running."""
    pid = pid_of(node)
    if pid is None:
        raise ClusterError(f"node {node.node_id} is not running. Start it with `{advise(node.cluster, 'start', NODE=node.node_id)}`.")
    return pid


def send_signal(node: NodeLayout, number: signal.Signals) -> int:
    """Signals a node's process and returns its pid. Raises `ClusterError` if the node is not running."""
    pid = running_pid(node)
    try:
        os.kill(pid, number)
    except ProcessLookupError:
        raise ClusterError(f"node {node.node_id} has just exited; its log is {node.log_path}.") from None
    except PermissionError:
        raise ClusterError(f"node {node.node_id} (pid {pid}) belongs to another user.") from None
    return pid


def request_shutdown(node: NodeLayout) -> None:
    """Begins a graceful shutdown, unless an interrupted command has done that: a second SIGTERM would abort the shutdown."""
    pid, offset = pid_of(node), _shutdown_offset(node)
    if pid is None:
        return
    if offset is None:
        with contextlib.suppress(OSError):  # A node must be able to stop on a full disk.
            node.shutdown_path.write_text(f"{pid} {log_files.end_position(node.log_path)}\n")
    try:
        if offset is None or b"stopping" not in log_files.read_log(node.log_path, offset):
            send_signal(node, signal.SIGTERM)
        send_signal(node, signal.SIGCONT)  # A paused process must be resumed to handle SIGTERM. A running one ignores this.
    except ClusterError:
        if pid_of(node) is not None:
            raise


def shut_down(node: NodeLayout) -> None:
    """Shuts a node down gracefully and waits for its exit. Raises `ClusterError` if the shutdown makes no progress."""
    request_shutdown(node)
    if not wait_until_stopped(node):
        kill = advise(node.cluster, "kill", NODE=node.node_id)
        raise ClusterError(f"node {node.node_id} did not shut down. Its log is {node.log_path}; `{kill}` kills it.")


def finish_shutdowns(nodes: Sequence[NodeLayout]) -> None:
    """Completes the shutdowns that an interrupted command has begun, because such a node only seems to be running."""
    stopping = [node for node in nodes if _shutdown_offset(node) is not None]
    for node in stopping:
        shut_down(node)


def _shutdown_offset(node: NodeLayout) -> int | None:
    """Returns the end position that the log had when the running process was told to shut down, or None if it was not."""
    try:
        pid, offset = map(int, node.shutdown_path.read_text().split())
    except (OSError, ValueError):
        return None
    return offset if pid == pid_of(node) else None


def wait_until_exited(node: NodeLayout, *, timeout_s: float) -> bool:
    """Waits until a node's process exits. Returns false on timeout."""
    if not poll_until(lambda: pid_of(node) is None, timeout_s=timeout_s, interval_s=_POLL_S):
        return False
    node.pid_path.unlink(missing_ok=True)
    node.shutdown_path.unlink(missing_ok=True)
    return True


def wait_until_stopped(node: NodeLayout) -> bool:
    """Waits for a graceful shutdown to finish. Returns false if the node's log does not grow for `SHUTDOWN_STALL_S`."""
    output = -1
    while (says := log_files.end_position(node.log_path)) != output:
        output = says
        if wait_until_exited(node, timeout_s=SHUTDOWN_STALL_S):
            return True
    return False


def opening_progress(node: NodeLayout) -> bytes:
    """Returns the node's latest log line about its progress in loading its logs. It writes one about every second."""
    lines = [line for line in log_files.read_tail(node.log_path, PROGRESS_BYTES).splitlines() if b" opening-logs " in line]
    return lines[-1] if lines else b""
