"""The process that runs one test cluster for a test process, its owner. `supervisor_client` starts it and describes the protocol.

Invariant: when the owner closes the cluster or exits, even by SIGKILL, the supervisor kills the brokers, deletes their files and exits. The
owner's forked children do not delay this.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import socket
import sys
import threading
import traceback
from typing import NoReturn

import psutil

from raftkafka.cluster.layout import ClusterError
from raftkafka.faults.kinds import InvalidFault
from raftkafka.testing.managed_cluster import ManagedCluster

_OWNER_CHECK_S = 0.2


def supervise(control: socket.socket, *, owner_pid: int) -> NoReturn:
    """Serves calls until the cluster is closed, the owner exits or SIGTERM arrives. Then deletes the cluster and exits."""
    stopping = threading.Event()
    _set_up_signals(stopping)
    parent_pid = os.getppid()
    cluster = ManagedCluster()
    control.settimeout(_OWNER_CHECK_S)
    try:
        # The owner's exit does not close the control socket while one of its forked children is alive, so the process is watched too.
        while not stopping.is_set() and os.getppid() == parent_pid and psutil.pid_exists(owner_pid):
            try:
                received, descriptors, _, _ = socket.recv_fds(control, 1, 1)
            except TimeoutError:
                continue
            if not received:
                break
            for descriptor in descriptors:
                threading.Thread(target=_serve_call, args=(cluster, socket.socket(fileno=descriptor)), daemon=True).start()
    except Exception:
        traceback.print_exc()
    try:
        cluster.close()
    finally:
        os._exit(0)  # Calls in progress are abandoned. Their callers see the control socket close.


def _set_up_signals(stopping: threading.Event) -> None:
    """Resets the signal state that was inherited from the owner, because the brokers inherit it in turn."""
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    signal.signal(signal.SIGUSR1, signal.SIG_IGN)  # A network fault must not kill a broker that has not installed its handler yet.
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stopping.set())
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def _serve_call(cluster: ManagedCluster, connection: socket.socket) -> None:
    connection.setblocking(True)
    with connection, connection.makefile("rb") as lines, contextlib.suppress(OSError):  # The caller may have been interrupted.
        connection.sendall(_response_to(lines.readline(), cluster).encode() + b"\n")


def _response_to(line: bytes, cluster: ManagedCluster) -> str:
    try:
        request = json.loads(line)
        return json.dumps({"result": getattr(cluster, request["method"])(**request["arguments"])})
    except (ClusterError, InvalidFault) as error:
        return json.dumps({"error": str(error)})
    except Exception as error:
        return json.dumps({"error": f"{type(error).__name__}: {error}"})


if __name__ == "__main__":
    supervise(socket.socket(fileno=int(sys.argv[1])), owner_pid=int(sys.argv[2]))
