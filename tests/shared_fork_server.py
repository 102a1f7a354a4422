"""One fork server for all the nodes that a pytest process starts through `Nodes`.

`Nodes.start` otherwise imports the broker in a new process each time, which costs more CPU time than a node uses in most tests. Commands
that run as subprocesses, such as `make cluster`, still start their nodes as they do for a user.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Iterator

from raftkafka.cluster.layout import HOME_VARIABLE
from raftkafka.cluster.process_control.fork_server import ForkServer
from raftkafka.cluster.process_control.processes import Launch

_UNUSED_BY_NODES = ("PYTEST_CURRENT_TEST", HOME_VARIABLE)


class SharedForkServer:
    """Replaces its server whenever a new process would inherit another environment or working directory than that server has."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._server: ForkServer | None = None
        self._inherited: tuple[str, dict[str, str]] | None = None

    @contextlib.contextmanager
    def fastest_launch(self, node_count: int) -> Iterator[Launch]:
        """Stands in for the function of this name in `fork_server.py`."""
        environment = {name: value for name, value in os.environ.items() if name not in _UNUSED_BY_NODES}
        inherited = (os.getcwd(), environment)
        with self._lock:
            if self._server is None or inherited != self._inherited:
                self.close()
                self._server = ForkServer()
                self._inherited = inherited
            yield self._server.launch

    def close(self) -> None:
        """Stops the server. Its nodes keep running."""
        if self._server is not None:
            self._server.close()
            self._server = None
