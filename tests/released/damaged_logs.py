"""Makes release 0.6.0 mark and patch damaged logs, and packs the cluster's files.

    .venv/bin/python -m tests.released.damaged_logs

The results are in `0.6.0/damaged/`: `killed.tar.xz`, `stopped.tar.xz`, and `expected.json` with the records that were committed and those
that must be readable. Release 0.6.0 filled a hole with batches of other replicas (a *patch*). If no replica had them, it sent *stand-ins*
to its followers, which stored them: empty batches and transaction markers with the base sequence -2.
"""

from __future__ import annotations

import io
import json
import tarfile
import tempfile
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

import attrs
from confluent_kafka import Producer

from raftkafka.cluster.layout import new_layout, save_layout
from raftkafka.cluster.systems import NAME
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.storage.record_batch import BatchHeader, batches
from tests.balancing import NO_BALANCING
from tests.cluster.real_cluster import RealCluster
from tests.released import damage
from tests.released.damage import Records, corrupt_batch, erase_header, remove_marker_segments, remove_replica, remove_segments
from tests.released.releases import checkout, running_from

FOLDER = Path(__file__).parent / "0.6.0" / "damaged"
SETTINGS = {
    **NO_BALANCING,
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "log.cleaner.backoff.ms": "500",
    "log.cleaner.delete.retention.ms": str(1 << 50),
    "http.listener": "",
}
_FIRST_PORT = 11492
"""The metadata log names the ports, so they are fixed. No other test uses them."""
_STAND_IN_SEQUENCE = -2

Damage = Mapping[int, Callable[[Path], None]]
"""What happens to the partition's directory on each node."""


def _everywhere(change: Callable[[Path], None]) -> Damage:
    return dict.fromkeys((1, 2, 3), change)


def _corrupt_records(directory: Path) -> None:
    corrupt_batch(directory, 3, 0)  # The first batch of an aborted transaction.
    corrupt_batch(directory, 6, 1)


def _corrupt_and_remove(directory: Path) -> None:
    _corrupt_records(directory)
    remove_segments(directory, 9)  # Otherwise a follower would not scan its log at startup.


def _corrupt_markers(directory: Path) -> None:
    corrupt_batch(directory, damage.ABORT_MARKER_SEGMENT, 1)
    corrupt_batch(directory, damage.COMMIT_MARKER_SEGMENT, 1)


def _remove_with_transaction_index(directory: Path) -> None:
    remove_segments(directory, damage.ABORT_MARKER_SEGMENT, suffixes=(".log", ".index", ".timeindex", ".txnindex"))


def _erase_segment(directory: Path) -> None:
    path = damage.segment_of(directory, 5)
    path.write_bytes(bytes(path.stat().st_size))


def _append_garbage(directory: Path) -> None:
    with max(directory.glob("*.log")).open("ab") as file:
        file.write(b"garbage " * 20)


def _remove_oldest(directory: Path) -> None:
    remove_segments(directory, 0, 1)


HEALTHY: Mapping[str, Damage] = {
    "patched": {1: remove_marker_segments, 2: _corrupt_and_remove, 3: _remove_oldest},
    "garbage-at-the-end": {1: _append_garbage},
    "oldest-missing": _everywhere(_remove_oldest),
    "stand-ins-for-oldest": {1: _remove_oldest, 2: _remove_oldest, 3: remove_replica},
    "compacted": _everywhere(remove_marker_segments),
}
"""The topics that need no operator. A log without its oldest segments only starts later. In `compacted`, the cleaner has ended the holes,
and has left only their stand-in markers.
"""

LOST: Mapping[str, Damage] = {
    "missing-segments": _everywhere(remove_marker_segments),
    "missing-transaction-index": _everywhere(_remove_with_transaction_index),
    "corrupt-records": _everywhere(_corrupt_records),
    "corrupt-markers": _everywhere(_corrupt_markers),
    "erased-header": _everywhere(partial(erase_header, segment=6, batch=0)),
    "stand-ins": {1: remove_marker_segments, 2: remove_marker_segments, 3: remove_replica},
    "patched-in-part": {**_everywhere(partial(corrupt_batch, segment=5, batch=1)), 1: _erase_segment},
}
"""The topics with offsets that no replica has."""

UNFINISHED: Mapping[str, Damage] = {
    "waiting": {1: remove_marker_segments, 2: remove_marker_segments},
    "waiting-with-stand-ins": {1: remove_marker_segments, 2: remove_replica},
    "unfinished-patch": {1: remove_marker_segments},
}
"""The topics that are damaged after node 3 has stopped with an intact replica. They then get records that node 3 lacks."""

_STALLING_BROKER = """
from raftkafka.broker.replicas.repairs import LogRepairs, _Fsync
from raftkafka.cli.main import main

def wait(self, repair, step, wait=LogRepairs._wait):
    if not (isinstance(step, _Fsync) and repair.log.topic == "unfinished-patch"):
        wait(self, repair, step)

LogRepairs._wait = wait
main()
"""
"""Release 0.6.0, except that the fsync of one topic's `.patched` file never returns. A real one is too short to stop a node during it."""


def make(cluster: RealCluster, source: Path) -> dict[str, Records]:
    """Damages a new cluster under the release in `source`, and returns the expected records. Nodes 1 and 2 are still running then."""
    with running_from(source, cluster, program=("-c", _STALLING_BROKER)):
        cluster.up()
        committed = damage.fill(cluster, dict.fromkeys([*HEALTHY, *LOST, *UNFINISHED], (1, 2, 3)))
        cluster.stop(1, 2, 3)
        _apply(cluster, {**HEALTHY, **LOST})
        cluster.start(1, 2, 3)
        readable = damage.read(cluster, committed)
        assert damage.wrong_records(readable, readable=readable, committed=committed) == []
        cluster.wait_healed()
        damage.set_config(cluster, ["compacted"], "cleanup.policy", "compact")
        wait_until(lambda: all(stand_ins_of(cluster, node_id, "compacted") for node_id in cluster.node_ids), what="compaction")
        _append(cluster, committed, readable, "before")

        cluster.stop(3)
        cluster.stop(1, 2)
        _apply(cluster, UNFINISHED)
        cluster.start(1, 2)
        wait_until(lambda: stand_ins_of(cluster, 2, "waiting-with-stand-ins"), what="stand-ins on node 2")
        _append(cluster, committed, readable, "after")
        _require_traces(cluster)
    return {"committed": committed, "readable": readable}


def _apply(cluster: RealCluster, topics: Mapping[str, Damage]) -> None:
    for topic, changes in topics.items():
        for node_id, change in changes.items():
            change(damage.directory_of(cluster, node_id, topic))


def _append(cluster: RealCluster, committed: Records, readable: Records, value: str) -> None:
    """Adds one record to each topic."""
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "log_level": 0})
    reports = []
    for topic in committed:
        producer.produce(topic, value, key=value, partition=0, on_delivery=lambda error, message: reports.append((error, message)))
    assert producer.flush(TIMEOUT_S) == 0
    for error, message in reports:
        assert error is None, error
        committed[message.topic()][message.offset()] = readable[message.topic()][message.offset()] = value


def stand_ins_of(cluster: RealCluster, node_id: int, topic: str) -> list[BatchHeader]:
    try:
        segments = [path.read_bytes() for path in damage.directory_of(cluster, node_id, topic).glob("*.log")]
    except FileNotFoundError:  # The cleaner is replacing a segment.
        return []
    return [header for data in segments for _, header in batches(data) if header.base_sequence == _STAND_IN_SEQUENCE]


def _require_traces(cluster: RealCluster) -> None:
    """Fails unless the release has left everything that this data is meant to have."""
    for node_id, topic in ((3, "stand-ins"), (2, "waiting-with-stand-ins"), (1, "compacted")):
        assert sum(header.is_control for header in stand_ins_of(cluster, node_id, topic)) == 2, f"the stand-in markers of {topic}"
    assert stand_ins_of(cluster, 3, "stand-ins-for-oldest")
    for topic, pattern in (("garbage-at-the-end", "*.corrupt"), ("patched-in-part", "*.corrupt"), ("unfinished-patch", "*.patched")):
        directory = damage.directory_of(cluster, 1, topic)
        wait_until(lambda directory=directory, pattern=pattern: list(directory.glob(pattern)), what=f"{pattern} in {directory.name}")
    for node_id in cluster.node_ids:
        assert "log-repaired topic=patched " in cluster.log_of(node_id)
    assert "log-patched topic=patched-in-part " in cluster.log_of(1)


def _pack(cluster: RealCluster, path: Path) -> None:
    """Packs what a start needs, without the paths, the owner and the log files of this machine."""
    root = cluster.layout.directory
    files = [root / "cluster.json", *root.glob("node*/server.properties"), *root.glob("node*/data/**/*")]
    with tarfile.open(path, "w:xz") as archive:
        for file in sorted(filter(Path.is_file, files)):
            data = file.read_bytes()
            if file.name == "server.properties":
                data = data.replace(bytes(root), b"@HOME@/released")
            assert bytes(root) not in data, file
            entry = tarfile.TarInfo(f"released/{file.relative_to(root)}")
            entry.size, entry.mtime = len(data), int(file.stat().st_mtime)
            archive.addfile(entry, io.BytesIO(data))


def _write_archives(scratch: Path) -> None:
    layout = new_layout(name=NAME, node_count=3, first_port=_FIRST_PORT, home=scratch / "home")
    save_layout(attrs.evolve(layout, settings=SETTINGS))
    cluster = RealCluster.of_folder(scratch / "home")
    source = checkout("0.6.0", scratch / "old")
    FOLDER.mkdir(exist_ok=True)
    try:
        expected = make(cluster, source)
        cluster.kill(1, 2)
        _pack(cluster, FOLDER / "killed.tar.xz")
        with running_from(source, cluster, program=("-c", _STALLING_BROKER)):
            cluster.start(1, 2)
            _require_traces(cluster)
            cluster.stop(1, 2)
        _pack(cluster, FOLDER / "stopped.tar.xz")
    finally:
        cluster.close()
    lines = {kind: ",\n".join(f'  "{topic}": {json.dumps(each)}' for topic, each in topics.items()) for kind, topics in expected.items()}
    (FOLDER / "expected.json").write_text("{\n" + ",\n".join(f' "{kind}": {{\n{text}\n }}' for kind, text in lines.items()) + "\n}\n")


def stored_records() -> dict[str, Records]:
    """Returns what `make` returned for the archives."""
    stored = json.loads((FOLDER / "expected.json").read_text())
    return {
        kind: {topic: {int(offset): value for offset, value in records.items()} for topic, records in topics.items()}
        for kind, topics in stored.items()
    }


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        _write_archives(Path(folder))
