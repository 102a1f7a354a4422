"""Tests what the cluster commands conclude from the files of damaged nodes. No node runs."""

from __future__ import annotations

from pathlib import Path

import attrs
import pytest

from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout, new_layout
from raftkafka.cluster.node_files import write_node_files
from raftkafka.cluster.replica_damage import damaged_replicas_report
from raftkafka.cluster.start_checks import require_usable_files
from raftkafka.cluster.status import status_of
from raftkafka.raft.checkpoint import CHECKPOINT_FILE, Checkpoint, encode_checkpoint

CHECKPOINT = encode_checkpoint(Checkpoint(epoch=1, sequence=1, end_offset=9))
SEGMENT = "log-0000000001-00000000000000000000"


@pytest.fixture
def layout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ClusterLayout:
    """A stopped cluster of three voters that have run before."""
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    layout = new_layout(name="dev", node_count=3, first_port=20_092)
    for node in layout.nodes:
        write_node_files(layout, node)
        metadata_file(node, SEGMENT).touch()
        metadata_file(node, "vote").touch()
        (node.data_dir / CHECKPOINT_FILE).write_bytes(CHECKPOINT)
    return attrs.evolve(layout, formed=True)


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


@pytest.mark.parametrize("other_is_rejoining", [False, True])
def test_node_without_a_metadata_log_needs_an_intact_majority(layout: ClusterLayout, other_is_rejoining: bool) -> None:
    metadata_file(layout.node(2), SEGMENT).unlink()
    if other_is_rejoining:
        metadata_file(layout.node(3), "rejoining").write_text("vote is missing\n")
    else:
        metadata_file(layout.node(3), SEGMENT).unlink()
    with pytest.raises(ClusterError, match=r"node 2, 3 was deleted.*cannot form a majority again. Copy the log of an intact voter"):
        require_usable_files(layout, [layout.node(2)])


def test_status_starts_the_intact_voters_first_or_says_that_they_are_too_few(layout: ClusterLayout) -> None:
    metadata_file(layout.node(1), "rejoining").write_text("vote is missing\n")
    metadata_file(layout.node(2), "rejoining").touch()  # A node empties the file when it has rejoined.
    text = status_of(layout).text
    assert "The metadata log of node 1 is damaged: vote is missing\n" in text
    assert [line[-1] for line in text.partition("Run:\n")[2].splitlines()] == ["2", "3", "1"]

    metadata_file(layout.node(2), "rejoining").write_text("vote is damaged\n")
    assert "The intact voters are not a majority" in status_of(layout).text


def test_report_names_the_damaged_replicas_of_the_current_process(layout: ClusterLayout) -> None:
    node = layout.node(1)

    def log(*events: str) -> None:
        with node.log_path.open("a") as file:
            file.writelines(f"2026-01-01T00:00:00.0Z info    [node 1] {event}\n" for event in events)

    started = "started epoch=1 start_offset=0 end_offset=9"
    log(started, "log-incomplete topic=earlier partition=0 reason=x", started)
    assert damaged_replicas_report(node) == ""

    log(*(f"log-incomplete topic=a partition={index} reason='the log is missing'" for index in (0, 0, 1, 2, 3, 4, 10)))
    log("log-patched topic=b partition=0 offsets=3-4 source=2")
    log("log-marked-stray directory='/a b/c-1.d-2' new_name='/a b/c-1.d-2.weiZ-_WV-stray' why='the log is damaged'")
    expected = "incomplete or recreated: a-0, a-1, a-2, a-3, a-4 and 1 more; repaired from another replica: b-0; "
    expected += "set aside as a stray log: c-1.d-2. See"
    assert expected in damaged_replicas_report(node)
