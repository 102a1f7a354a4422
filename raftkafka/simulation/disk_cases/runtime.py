"""What a case needs from the simulator or from real processes. Every call blocks, in virtual or in real time."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from raftkafka.simulation.disk_cases.cases import LOG_DIR, Shutdown

METADATA_LOG = f"{LOG_DIR}/__cluster_metadata-0"
META_PROPERTIES = f"{LOG_DIR}/meta.properties"
QUORUM_CHECKPOINT = f"{LOG_DIR}/quorum-checkpoint"
FIRST_POLL_MS = 20
LONGEST_POLL_MS = 500


class Files(Protocol):
    """The files of one node, as another program sees them. A path is relative to the directory that contains `LOG_DIR`."""

    def below(self, path: str) -> list[str]:
        """Returns the sorted paths of all files in a directory and its subdirectories, `[path]` for a file, and otherwise nothing."""

    def read(self, path: str) -> bytes: ...

    def write(self, path: str, data: bytes) -> None:
        """Writes a file as `cp` does: an existing file is overwritten in place. Creates the missing directories."""

    def remove(self, path: str) -> None:
        """Removes a file or a directory, if it exists."""

    def move(self, path: str, new_path: str) -> None:
        """Renames a file or a directory. It replaces a file, but no directory. Creates the missing directories."""


class Runtime(Protocol):
    """The nodes of one cluster."""

    @property
    def now_ms(self) -> int:
        """The time since the Unix epoch."""

    @property
    def patience_ms(self) -> int:
        """How long a cluster may take to recover by itself."""

    def files(self, node_id: int) -> Files: ...

    def start(self, node_ids: Sequence[int]) -> None:
        """Starts the nodes that are down, without waiting for them. An empty log directory is formatted first."""

    def stop(self, node_ids: Sequence[int], shutdown: Shutdown) -> None:
        """Stops nodes, and waits until they have exited."""

    def isolate(self, node_id: int) -> None:
        """Drops the traffic between a node and all other nodes, until the next `stop` has ended. Clients still reach the node."""

    def is_running(self, node_id: int) -> bool: ...

    def exit_reason(self, node_id: int) -> str:
        """Returns the last error of a node that has exited by itself."""

    def sleep(self, duration_ms: int) -> None: ...

    def limit_space(self, node_id: int, free_bytes: int | None) -> None:
        """Lets the segments of the topic grow by only this much on a node, stray logs included. None removes the limit."""

    def exchange(self, node_id: int, frame: bytes, *, timeout_ms: int) -> bytes | None:
        """Sends a request to a broker. Returns the response without its length, or None if there is none in time."""

    def note(self, text: str) -> None:
        """Adds a line to the runtime's event log, if it has one."""


def wait_until(runtime: Runtime, condition: Callable[[], object], *, timeout_ms: int | None = None) -> bool:
    """Polls a condition at growing intervals. Returns false if it does not hold in time, by default within the runtime's patience."""
    deadline_ms = runtime.now_ms + (runtime.patience_ms if timeout_ms is None else timeout_ms)
    interval_ms = FIRST_POLL_MS
    while not condition():
        if runtime.now_ms >= deadline_ms:
            return False
        runtime.sleep(interval_ms)
        interval_ms = min(2 * interval_ms, LONGEST_POLL_MS)
    return True
