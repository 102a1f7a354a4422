"""The steps that every chaos run takes: it makes a report directory, starts its nodes, handles signals, and keeps the logs."""

from __future__ import annotations

import contextlib
import signal
import threading
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

from jepsen_like.chaos.options import ChaosError, Options
from raftkafka.base import log_files
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.nodes import Nodes
from raftkafka.launcher import fault_signal_ignored

READY_TIMEOUT_S = 90.0
HEALTHY_TIMEOUT_S = 90.0


def report_directory(options: Options) -> Path:
    stem = f"{time.strftime('%Y%m%d-%H%M%S')}-{options.system}"
    for suffix in ("", *(f"-{number}" for number in range(2, 100))):
        directory = options.directory / (stem + suffix)
        with contextlib.suppress(FileExistsError):
            directory.mkdir(parents=True)
            return directory
    raise ChaosError(f"too many reports with the same timestamp in {options.directory}. Try again.")


def start_nodes(cluster: Nodes, directory: Path) -> None:
    """Starts a new cluster, and waits until it is ready. Raises `ChaosError`."""
    try:
        cluster.start(cluster.node_ids)
        is_ready = cluster.wait_until_ready(cluster.layout.nodes, timeout_s=READY_TIMEOUT_S)
    except ClusterError as error:
        raise ChaosError(str(error)) from None
    if not is_ready:
        raise ChaosError(f"the cluster was not ready within {READY_TIMEOUT_S:.0f} s; the logs are in {directory}.")


def keep_logs(cluster: Nodes, directory: Path, log_starts: Mapping[int, int]) -> None:
    """Copies what the nodes have logged since the start of the run into the report directory."""
    for node in cluster.layout.nodes:
        if node.log_path.exists():
            logged = log_files.read_log(node.log_path, log_starts.get(node.node_id, 0))
            (directory / f"node{node.node_id}.log").write_bytes(logged)


@contextlib.contextmanager
def interrupts() -> Iterator[None]:
    """Makes SIGTERM end a run like Ctrl-C. Also makes nodes that other threads launch start with SIGUSR1 ignored."""

    def interrupt(_number: int, _frame: object) -> None:
        raise KeyboardInterrupt

    if threading.current_thread() is not threading.main_thread():
        yield
        return
    before = signal.signal(signal.SIGTERM, interrupt)
    try:
        with fault_signal_ignored():
            yield
    finally:
        signal.signal(signal.SIGTERM, before)
