"""Tests what the cluster commands conclude from the files of damaged nodes. No node runs."""

from __future__ import annotations

from pathlib import Path

import attrs
import pytest

from raftkafka.cluster.damage.replica_damage import damaged_replicas_report
from raftkafka.cluster.display.status import status_of
from raftkafka.cluster.folder.node_files import write_node_files
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout, new_layout
from raftkafka.cluster.start_checks import require_usable_files
from raftkafka.raft.checkpoint import CHECKPOINT_FILE, Checkpoint, append_checkpoint, encode_checkpoint
from raftkafka.raft.frames import encode_file
from raftkafka.raft.messages import Entry, EntryKind
from raftkafka.raft.store import RaftStore, encode_entries
from raftkafka.server.disk import PosixDisk

CHECKPOINT = encode_checkpoint(Checkpoint(epoch=1, sequence=1, end_offset=9))
ENTRIES = [Entry(offset, 1, EntryKind.DATA, b"", True) for offset in range(9)]
SEGMENT = "log-0000000001-00000000000000000000"


@pytest.fixture
def layout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ClusterLayout:
    """A stopped cluster of three voters that have run before."""
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    layout = new_layout(name="dev", node_count=3, first_port=20_092)
    for node in layout.nodes:
        write_node_files(layout, node)
        write_log(node, 9)
        metadata_file(node, "vote").write_bytes(encode_file(1, None))
        append_checkpoint(PosixDisk(str(node.data_dir)), "__cluster_metadata-0", Checkpoint(epoch=1, sequence=1, end_offset=9))
    return attrs.evolve(layout, formed=True)


def write_log(node: NodeLayout, end_offset: int) -> None:
    metadata_file(node, SEGMENT).write_bytes(b"".join(encode_entries(ENTRIES[:end_offset], durable_end_offset=0)))


def metadata_file(node: NodeLayout, name: str) -> Path:
    return node.data_dir / "__cluster_metadata-0" / name


@pytest.mark.parametrize(
    "checkpoint",
    [None, b"", CHECKPOINT[:-1], encode_checkpoint(Checkpoint(epoch=1, sequence=0, end_offset=0))],
    ids=["missing", "empty", "corrupt", "outdated"],
)
def test_node_without_a_metadata_log_starts_only_if_its_checkpoint_reveals_that(layout: ClusterLayout, checkpoint: bytes | None) -> None:
    node = layout.node(2)
    metadata_file(node, SEGMENT).unlink()
    require_usable_files(layout, [node])

    path = node.data_dir / CHECKPOINT_FILE
    path.unlink() if checkpoint is None else path.write_bytes(checkpoint)
    with pytest.raises(ClusterError, match=r"forgotten its votes.*wipe.*records would be lost") as error:
        require_usable_files(layout, [node])
    assert "force" not in str(error.value).lower()


def test_nodes_without_a_metadata_log_start_only_if_another_voter_has_all_their_entries(layout: ClusterLayout) -> None:
    for node_id in (2, 3):
        metadata_file(layout.node(node_id), SEGMENT).unlink()
    require_usable_files(layout, layout.nodes)

    write_log(layout.node(1), 7)
    with pytest.raises(ClusterError, match=r"(?s)node 3 was deleted.*recover-quorum` .* log of node 1.*offset 7 on \(at least 2 entries"):
        require_usable_files(layout, [layout.node(2)])

    metadata_file(layout.node(1), SEGMENT).unlink()
    with pytest.raises(ClusterError, match=r"No voter has a readable metadata log.*clean` deletes the cluster"):
        require_usable_files(layout, [layout.node(2)])


def test_status_gives_one_command_and_forgets_damage_that_was_undone(layout: ClusterLayout) -> None:
    def status() -> tuple[str, list[str]]:
        explanation, _, commands = status_of(layout).text.partition("Run:\n")
        return explanation, [line.split()[-1] for line in commands.splitlines()]

    for node in layout.nodes[:2]:
        write_log(node, 5)
        RaftStore(PosixDisk(str(node.data_dir)), "__cluster_metadata-0").load()
    explanation, commands = status()
    assert "The metadata log of node 1 is damaged: the log ends at offset 5, but was durable up to offset 9\n" in explanation
    assert commands in (["cluster"], ["up"])

    write_log(layout.node(3), 8)
    explanation, commands = status()
    assert explanation.count("This loses the metadata changes from offset 8 on (at least 1 entry)") == 1
    assert commands == ["recover-quorum"]

    for node in layout.nodes:
        write_log(node, 9)
    assert "damaged" not in status()[0]


def test_report_names_the_damaged_replicas_of_the_current_process(layout: ClusterLayout) -> None:
    node = layout.node(1)

    def log(*events: str) -> None:
        with node.log_path.open("a") as file:
            file.writelines(f"2026-01-01T00:00:00.0Z info    [node 1] {event}\n" for event in events)

    started = "started epoch=1 start_offset=0 end_offset=9"
    log(started, "log-incomplete topic=earlier partition=0 reason=x", started)
    assert damaged_replicas_report(node) == ""

    log(*(f"log-incomplete topic=a partition={index} reason='the log is missing'" for index in (0, 0, 1, 2, 3, 4, 10)))
    log("log-truncated partition=b-0 offset=3 removed=2 below_high_watermark=True reason=damaged")
    log("log-truncated partition=b-1 offset=3 removed=2 below_high_watermark=True reason=damaged-epoch")
    log("log-marked-stray directory='/a b/c-1.d-2' new_name='/a b/c-1.d-2.weiZ-_WV-stray' why='the log is damaged'")
    expected = "incomplete or recreated: a-0, a-1, a-2, a-3, a-4 and 1 more; repaired from another replica: b-0; "
    expected += "set aside as a stray log: c-1.d-2. See"
    assert expected in damaged_replicas_report(node)
