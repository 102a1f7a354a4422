"""Tests that formatting gives each directory an identity once, and that startup rejects a directory with the wrong identity."""

import contextlib
import shutil
from pathlib import Path

import attrs
import pytest

from raftkafka.base.ids import DirectoryId, NodeId, id_to_text
from raftkafka.broker.bootstrap.formatting import FormatError, format_directories, inspect_directories
from raftkafka.broker.bootstrap.initial_voters import parse_initial_controllers, standalone, without_voters
from raftkafka.broker.bootstrap.startup_checks import required_identity
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.broker.config.loader import config_from_properties
from raftkafka.raft.store import INITIAL_VOTERS_FILE, encode_initial_voters
from raftkafka.raft.voters import Voter
from raftkafka.storage.directories.meta_properties import METADATA_DIRECTORY
from tests.broker.test_broker_config import GOOD

ONE = NodeId(1)


@pytest.fixture
def config(tmp_path: Path) -> BrokerConfig:
    return config_from_properties(GOOD | {"log.dirs": f"{tmp_path}/a,{tmp_path}/b"})


def test_formatted_directories_have_own_ids_and_one_cluster(config: BrokerConfig) -> None:
    assert format_directories(config, "cluster") == config.log_dirs
    metas = [each.meta for each in inspect_directories(config)]
    assert {meta.cluster_id for meta in metas if meta} == {"cluster"}
    assert len({meta.directory_id for meta in metas if meta}) == 2


def test_formatted_directory_is_never_formatted_again(config: BrokerConfig) -> None:
    format_directories(config, "cluster")
    with pytest.raises(FormatError, match="already formatted"):
        format_directories(config, "cluster")
    assert format_directories(config, "cluster", ignore_formatted=True) == ()


def test_directory_of_another_cluster_is_rejected(config: BrokerConfig) -> None:
    format_directories(config, "one")
    with pytest.raises(FormatError, match="belongs to cluster one"):
        format_directories(config, "two", ignore_formatted=True)


def test_start_needs_every_directory_formatted(config: BrokerConfig) -> None:
    with pytest.raises(FormatError, match="raftkafka storage format"):
        required_identity(config)
    format_directories(attrs.evolve(config, log_dirs=config.log_dirs[:1]), "cluster")
    with pytest.raises(FormatError, match="/b is not formatted"):
        required_identity(config)


def test_startup_continues_without_an_unreadable_directory(config: BrokerConfig, tmp_path: Path) -> None:
    format_directories(config, "cluster")
    (tmp_path / "b").rename(tmp_path / "was-b")
    (tmp_path / "b").write_text("where a directory was")
    identity, failed = required_identity(config)
    assert identity.cluster_id == "cluster"
    assert list(failed) == [f"{tmp_path}/b"]
    with pytest.raises(FormatError, match="cannot be read"):
        required_identity(attrs.evolve(config, metadata_log_dir=f"{tmp_path}/b"))


def test_startup_rejects_the_directory_of_another_node(config: BrokerConfig) -> None:
    format_directories(config, "cluster")
    with pytest.raises(FormatError, match=r"belongs to node 1, but node.id is 7"):
        required_identity(attrs.evolve(config, node_id=7))


def test_log_directory_and_its_copy_are_rejected(config: BrokerConfig, tmp_path: Path) -> None:
    format_directories(config, "cluster")
    shutil.copytree(tmp_path / "a", tmp_path / "copy")
    with pytest.raises(FormatError, match=r"/a and .*/copy have the same directory id"):
        required_identity(attrs.evolve(config, log_dirs=(*config.log_dirs, f"{tmp_path}/copy")))
    required_identity(attrs.evolve(config, metadata_log_dir=f"{tmp_path}/copy"))


@pytest.mark.parametrize(
    ("target", "links", "is_rejected"),
    [
        ("b/orders-0", ["a/orders-0"], True),
        ("a/orders-0", ["b/orders-0"], True),
        ("a/orders-0", ["a/other-0"], True),
        ("elsewhere", ["a/orders-0", "b/orders-0"], True),
        ("elsewhere", ["a/orders-0"], False),
        ("b/moved", ["a/orders-0"], False),
    ],
)
def test_partition_directory_may_have_only_one_name(config, tmp_path, target, links, is_rejected) -> None:
    format_directories(config, "cluster")
    (tmp_path / target).mkdir()
    for link in links:
        (tmp_path / link).symlink_to(tmp_path / target)
    with pytest.raises(FormatError, match="are the same partition directory") if is_rejected else contextlib.nullcontext():
        required_identity(config)


def add_metadata_log(directory: Path) -> None:
    (directory / METADATA_DIRECTORY).mkdir(exist_ok=True)
    (directory / METADATA_DIRECTORY / "snapshot").touch()


def test_voter_starts_no_empty_metadata_log_beside_its_own(config: BrokerConfig, tmp_path: Path) -> None:
    format_directories(config, "cluster")
    add_metadata_log(tmp_path / "b")
    with pytest.raises(FormatError, match=r"/b has the metadata log, but the node would start an empty one in .*/a\. Set metadata"):
        required_identity(config)
    add_metadata_log(tmp_path / "a")
    required_identity(config)


def test_observer_may_fetch_the_metadata_log_into_another_directory(config: BrokerConfig, tmp_path: Path) -> None:
    format_directories(config, "cluster", initial=without_voters())
    add_metadata_log(tmp_path / "b")
    required_identity(config)


def test_corrupt_meta_properties_is_reported_with_its_path(config: BrokerConfig, tmp_path: Path) -> None:
    format_directories(config, "cluster")
    (tmp_path / "a" / "meta.properties").write_text("version=1\n")
    with pytest.raises(FormatError, match=r"/a/meta\.properties: .*Restore the file"):
        required_identity(config)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_meta_properties_survives_reencoding_by_an_editor(config: BrokerConfig, tmp_path: Path, encoding: str) -> None:
    format_directories(config, "cluster")
    before = required_identity(config)
    path = tmp_path / "a" / "meta.properties"
    path.write_bytes(path.read_text().replace("\n", "\r\n").encode(encoding))
    assert required_identity(config) == before


def test_meta_properties_of_a_newer_version_is_rejected(config: BrokerConfig, tmp_path: Path) -> None:
    """The error must not suggest reformatting the directory."""
    format_directories(config, "cluster")
    path = tmp_path / "a" / "meta.properties"
    path.write_text(path.read_text().replace("version=1", "version=2"))
    for read in (required_identity, inspect_directories):
        with pytest.raises(FormatError) as rejected:
            read(config)
        words = "meta.properties was written by a newer version of raftkafka (format 2; this one reads up to 1)."
        assert str(rejected.value) == f"{tmp_path / 'a'}: {words}"


def test_initial_voters_are_written_once_with_the_directory_that_they_name(config: BrokerConfig, tmp_path: Path) -> None:
    initial = parse_initial_controllers(f"1@h:9093:{id_to_text(b'1' * 16)},2@[::1]:9094:{id_to_text(b'2' * 16)}", node_id=ONE, listener="C")
    format_directories(config, "cluster", initial=initial)
    assert next(each.meta.directory_id for each in inspect_directories(config) if each.meta) == b"1" * 16
    written = (tmp_path / "a" / METADATA_DIRECTORY / INITIAL_VOTERS_FILE).read_bytes()
    assert written == encode_initial_voters(initial.voters)
    assert initial.voters[NodeId(2)] == Voter(directory_id=b"2" * 16, endpoints=(("C", "::1", 9094),))
    format_directories(config, "cluster", ignore_formatted=True, initial=without_voters())
    assert (tmp_path / "a" / METADATA_DIRECTORY / INITIAL_VOTERS_FILE).read_bytes() == written


def test_node_outside_the_initial_voters_gets_a_new_directory_id(config: BrokerConfig) -> None:
    initial = parse_initial_controllers(f"2@h:1:{id_to_text(b'2' * 16)}", node_id=ONE, listener="C")
    assert initial.directory_id is None
    format_directories(config, "cluster", initial=initial)
    assert next(each.meta.directory_id for each in inspect_directories(config) if each.meta) != b"2" * 16


def test_standalone_controller_is_the_only_voter(config: BrokerConfig) -> None:
    alone = standalone(config, DirectoryId(b"d" * 16))
    assert list(alone.voters) == [config.node_id]
    assert alone.voters[config.node_id].endpoints[0][0] == "CONTROLLER"
