"""One fork server for the nodes that a pytest process starts through `Nodes`.

`Nodes.start` otherwise imports the broker in a new process each time, which costs more CPU time than a node uses in most tests. Commands
that run as subprocesses, such as `make cluster`, still start their nodes as they do for a user.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Iterator

from raftkafka.cluster.layout import HOME_VARIABLE
from raftkafka.cluster.process_control.fork_server import ForkServer, fastest_launch
from raftkafka.cluster.process_control.processes import Launch

_UNUSED_BY_NODES = ("PYTEST_CURRENT_TEST", HOME_VARIABLE)


class SharedForkServer:
    """Starts the server when a test first needs it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._server: ForkServer | None = None
        self._usual_surroundings = _surroundings()

    @contextlib.contextmanager
    def fastest_launch(self, node_count: int) -> Iterator[Launch]:
        """Stands in for `fork_server.fastest_launch`, unless the test has changed something that a new process would inherit."""
        if _surroundings() != self._usual_surroundings:
            with fastest_launch(node_count) as launch:
                yield launch
            return
        with self._lock:
            self._server = self._server or ForkServer()
            yield self._server.launch

    def close(self) -> None:
        """Stops the server. Its nodes keep running."""
        if self._server is not None:
            self._server.close()


def _surroundings() -> tuple[str, dict[str, str]]:
    """Returns the working directory and the environment variables that can affect a node."""
    return os.getcwd(), {name: value for name, value in os.environ.items() if name not in _UNUSED_BY_NODES}
