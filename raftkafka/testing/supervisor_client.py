"""The test process's side of the connection to a cluster's supervisor process (`supervisor`).

The test process is under the control of other people's code, which may fork it, freeze its clocks or monkey-patch it for gevent. This
module therefore starts no thread, runs no event loop, takes no lock and reads no clock from Python.

Each call has a socket pair of its own, and passes one end over the control socket. So threads, greenlets and forked children can call at
the same time, and an interrupted call leaves no half-read response behind. A request and its response are one line of JSON each:

    {"method": "leader_of", "arguments": {"topic": "orders", "partition": 0}}
    {"result": 2}  or  {"error": "there is no partition orders-0."}
"""

from __future__ import annotations

import contextlib
import json
import os
import socket
import subprocess
import tempfile
from typing import IO, Any, NoReturn

from raftkafka.base.program import module
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.process_control.environment import isolated_environment

_LIVENESS_CHECK_S = 0.25
_SHOWN_OUTPUT_BYTES = 2000


class SupervisorClient:
    """Starts a supervisor process and calls the methods of its `ManagedCluster`."""

    def __init__(self) -> None:
        self._owner_pid = os.getpid()
        with contextlib.ExitStack() as on_failure:
            self._output = on_failure.enter_context(tempfile.TemporaryFile())
            self._control, remote = socket.socketpair()
            on_failure.callback(self._control.close)
            with remote:
                self._process = _start_supervisor(remote, output=self._output)
            on_failure.pop_all()
        self._control.setblocking(False)

    def call(self, method: str, /, **arguments: object) -> Any:
        """Calls a method and returns its result. Raises `ClusterError` if the method fails or the supervisor has exited."""
        request = json.dumps({"method": method, "arguments": arguments}).encode() + b"\n"
        local, remote = socket.socketpair()
        # `remote` stays open during the call, because macOS may discard a socket that is closed while it is being passed.
        with local, remote:
            local.settimeout(_LIVENESS_CHECK_S)
            try:
                socket.send_fds(self._control, [b"."], [remote.fileno()])
                response = json.loads(self._exchange(local, request))
            except OSError as error:
                raise self._connection_error(error) from None
        if "error" in response:
            raise ClusterError(response["error"])
        return response["result"]

    def close(self) -> None:
        """Makes the supervisor delete the cluster, and waits for it to exit. A forked child only closes its own descriptors."""
        with self._output, self._control:
            if os.getpid() != self._owner_pid:
                self._process.returncode = 0  # Otherwise `subprocess` warns that the parent's child is still running.
                return
            with contextlib.suppress(OSError):
                self._control.shutdown(socket.SHUT_WR)  # Unlike `close`, this takes effect while forked children hold the socket.
            self._process.wait()

    def __reduce__(self) -> NoReturn:
        raise ClusterError("a running Cluster cannot be pickled or copied. Pass cluster.bootstrap_servers to the other process instead.")

    def _exchange(self, connection: socket.socket, request: bytes) -> bytes:
        """Sends the request and waits for the response while the supervisor is alive. The supervisor enforces each method's deadline."""
        response = b""
        while not response.endswith(b"\n"):
            try:
                if request:
                    request = request[connection.send(request) :]
                elif received := connection.recv(1 << 16):
                    response += received
                else:
                    raise ConnectionResetError("the connection was closed")
            except TimeoutError:
                self._require_alive()
        return response

    def _require_alive(self) -> None:
        """The supervisor never writes to the control socket, so a read succeeds only after it has exited."""
        with contextlib.suppress(BlockingIOError):
            self._control.recv(1)
            raise ConnectionResetError("it has exited")

    def _connection_error(self, error: OSError) -> ClusterError:
        output = ""
        with contextlib.suppress(OSError, ValueError):  # Another thread may have closed the cluster.
            self._output.seek(0)
            output = self._output.read()[-_SHOWN_OUTPUT_BYTES:].decode(errors="replace").strip()
        message = f"the cluster was closed, or its supervisor process failed ({error}). Start a new Cluster."
        return ClusterError(f"{message} The supervisor's output:\n{output}" if output else message)


def _start_supervisor(control: socket.socket, *, output: IO[bytes]) -> subprocess.Popen[bytes]:
    try:
        return subprocess.Popen(
            module("raftkafka.testing.supervisor", str(control.fileno()), str(os.getpid())),
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            env={**isolated_environment(), "TMPDIR": tempfile.gettempdir()},
            start_new_session=True,  # Ctrl-C must reach only the test process, which then closes the cluster.
            pass_fds=(control.fileno(),),
        )
    except TypeError as error:
        if "child watchers" not in str(error):
            raise
        raise ClusterError("gevent can start processes only in the main thread. Open the Cluster there, with a plain `with`.") from error
