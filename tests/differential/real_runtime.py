"""The runtime that runs a case of `simulation.disk_cases` on real processes, of raftkafka or of Apache Kafka."""

from __future__ import annotations

import contextlib
import shutil
import socket
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from raftkafka.cluster import systems
from raftkafka.cluster.layout import HOST
from raftkafka.cluster.nodes import KilledInShutdown, Nodes
from raftkafka.simulation.disk_cases.cases import Case, Shutdown

PATIENCE_MS = 45_000
"""Three JVMs need half of this to start on two busy cores."""
CONFIGS = {
    # These are the simulator's timeouts, so the pauses of a case have the same effect.
    "broker.heartbeat.interval.ms": 500,
    "broker.session.timeout.ms": 3_000,
    "log.index.size.max.bytes": 4_096,  # Apache Kafka allocates its indexes in full, and a backup reads them.
}
_KAFKA_CONFIGS = {
    "controlled.shutdown.enable": "false",  # Without a quorum, it waits for five minutes. Apache Kafka still closes its logs cleanly.
    "log.initial.task.delay.ms": "0",  # Retention would otherwise begin after 30 s.
}
_JVM_FLAGS = ("-Xms256m", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto")
_LENGTH_BYTES = 4


@contextlib.contextmanager
def real_runtime(case: Case, directory: Path, *, is_apache_kafka: bool) -> Iterator[RealRuntime]:
    """Formats a cluster for a case, and kills its nodes afterwards."""
    configs = {**case.broker_configs, **CONFIGS}
    directory.mkdir()
    if is_apache_kafka:
        nodes = systems.apache_kafka(directory, case.node_count, lambda _: configs | _KAFKA_CONFIGS, jvm_flags=_JVM_FLAGS)
    else:
        nodes = systems.raftkafka(directory, case.node_count, lambda _: configs)
    with contextlib.closing(nodes):
        yield RealRuntime(nodes)


class RealFiles:
    """The `Files` in a node's directory. A running node may delete a file at any time, which then reads as empty."""

    def __init__(self, root: Path) -> None:
        self._root = root

    def below(self, path: str) -> list[str]:
        top = self._root / path
        return sorted(each.relative_to(self._root).as_posix() for each in (top, *top.rglob("*")) if each.is_file())

    def read(self, path: str) -> bytes:
        try:
            return (self._root / path).read_bytes()
        except FileNotFoundError:
            return b""

    def write(self, path: str, data: bytes) -> None:
        target = self._root / path
        target.parent.mkdir(parents=True, exist_ok=True)
        with target.open("r+b" if target.exists() else "wb") as file:  # A running node must never see a corrupt file as empty.
            file.write(data)
            file.truncate()

    def remove(self, path: str) -> None:
        target = self._root / path
        if target.is_dir():
            shutil.rmtree(target, ignore_errors=True)  # A running node may create a file meanwhile.
        else:
            target.unlink(missing_ok=True)

    def move(self, path: str, new_path: str) -> None:
        (self._root / new_path).parent.mkdir(parents=True, exist_ok=True)
        (self._root / path).rename(self._root / new_path)


class RealRuntime:
    """The `Runtime` of a temporary cluster. It cannot cut the power, or fill a disk."""

    patience_ms = PATIENCE_MS

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes

    @property
    def now_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def files(self, node_id: int) -> RealFiles:
        return RealFiles(self._nodes.node(node_id).directory)

    def start(self, node_ids: Sequence[int]) -> None:
        self._nodes.start(node_ids)

    def stop(self, node_ids: Sequence[int], shutdown: Shutdown) -> None:
        assert shutdown is not Shutdown.POWER_FAILURE
        if shutdown is Shutdown.KILL:
            self._nodes.kill(node_ids)
            return
        try:
            self._nodes.stop(node_ids)
        except KilledInShutdown:
            if not self._nodes.is_apache_kafka:  # Apache Kafka need not pass any check, and the case continues after the kill.
                raise

    def is_running(self, node_id: int) -> bool:
        return self._nodes.is_running(node_id)

    def exit_reason(self, node_id: int) -> str:
        return " ".join(self._nodes.node(node_id).log_path.read_text(errors="replace").splitlines()[-2:])

    def sleep(self, duration_ms: int) -> None:
        time.sleep(duration_ms / 1_000)

    def isolate(self, node_id: int) -> None:
        raise NotImplementedError("real processes run no case with an isolated node")

    def limit_space(self, node_id: int, free_bytes: int | None) -> None:
        assert free_bytes is None

    def exchange(self, node_id: int, frame: bytes, *, timeout_ms: int) -> bytes | None:
        if not self.is_running(node_id):  # Another program may have its port by now.
            return None
        try:
            with socket.create_connection((HOST, self._nodes.node(node_id).port), timeout=timeout_ms / 1_000) as connection:
                connection.sendall(frame)
                with connection.makefile("rb") as stream:
                    size_bytes = int.from_bytes(stream.read(_LENGTH_BYTES), "big")
                    response = stream.read(size_bytes)
        except OSError:
            return None
        return response if response and len(response) == size_bytes else None

    def note(self, text: str) -> None:
        print(f"{time.strftime('%H:%M:%S')} {self._nodes.name}: {text}")
