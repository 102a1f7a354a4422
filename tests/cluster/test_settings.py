"""`--set` and `--like-kafka`: how they become broker configs, and how a local cluster keeps them."""

from __future__ import annotations

from pathlib import Path

import attrs
import pytest
from click.testing import CliRunner
from confluent_kafka.admin import AdminClient, ConfigResource  # type: ignore[attr-defined]

from raftkafka.broker.config.loader import load_config
from raftkafka.cli.cluster_commands import cluster_group
from raftkafka.cluster.folder.node_files import settings_of, write_node_files
from raftkafka.cluster.layout import ClusterError, ClusterLayout, added_node, existing_layout, new_layout, save_layout
from raftkafka.cluster.options import stored_settings
from raftkafka.cluster.options.settings import node_settings
from raftkafka.cluster.options.stored_settings import with_racks, with_settings, write_racks
from raftkafka.cluster.process_control.processes import ProcessState
from raftkafka.cluster.waiting import TIMEOUT_S
from raftkafka.config.broker import RACK_AWARE_SELECTOR
from raftkafka.testing import Cluster


@pytest.fixture
def layout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ClusterLayout:
    """A stopped cluster that was created with both options."""
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    made = with_settings(new_layout(name="dev", node_count=2, first_port=9092), {"retention.ms": "60000"}, like_kafka=True)
    for node in made.nodes:
        write_node_files(made, node)
    save_layout(attrs.evolve(made, formed=True))
    return existing_layout("dev")


def test_topic_configs_become_the_defaults_of_the_brokers() -> None:
    given = {"max.message.bytes": "500", "min.insync.replicas": "2", "num.partitions": "3"}
    assert node_settings(given, like_kafka=False) == {"message.max.bytes": "500", "min.insync.replicas": "2", "num.partitions": "3"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("key", "value", "message"),
    [
        ("num.partitons", "3", "Did you mean num.partitions?"),
        ("retenton.ms", "3", "Did you mean retention.ms?"),
        ("retention.ms", "soon", "retention.ms"),
        ("num.partitions", "0", "num.partitions"),
        ("broker.session.timeout.ms", "1500", "must be less than broker.session.timeout.ms"),
        ("listeners", "PLAINTEXT://:1", "the cluster chooses"),
        ("leader.replication.throttled.replicas", "*", "kafka-configs"),
        ("broker.rack", "a\nnode.id=7", "control character"),
    ],
)
def test_invalid_setting_is_rejected_with_its_reason(key: str, value: str, message: str) -> None:
    with pytest.raises(ClusterError, match=message):
        node_settings({key: value}, like_kafka=True)


@pytest.mark.slow
def test_node_that_is_added_later_gets_the_same_settings(layout: ClusterLayout) -> None:
    node = added_node(layout, port=9094, roles=("broker",))
    write_node_files(layout.with_node(node), node)
    config = load_config(node.properties_path)
    assert (config.like_kafka, config.group_initial_rebalance_delay_ms, config.static["log.retention.ms"]) == (True, 3_000, "60000")


@pytest.mark.slow
def test_existing_and_added_nodes_get_the_racks_in_turn(layout: ClusterLayout) -> None:
    save_layout(with_racks(layout, "east, west", settings={}))
    layout = existing_layout("dev")
    write_racks(layout)
    layout = layout.with_node(added_node(layout, port=9094, roles=("broker",)))
    write_node_files(layout, layout.nodes[-1])
    configs = [load_config(node.properties_path) for node in layout.nodes]
    assert [config.broker_rack for config in configs] == ["east", "west", "east"]
    assert {config.replica_selector_class for config in configs} == {RACK_AWARE_SELECTOR}
    with pytest.raises(ClusterError, match="only one of them"):
        with_racks(layout, "east", settings={"broker.rack": "north"})
    assert with_racks(layout, None, settings={"broker.rack": "north"}).racks == ()


@pytest.mark.slow
def test_stopped_cluster_changes_its_settings_and_keeps_the_others(layout: ClusterLayout) -> None:
    with_settings(layout, {"broker.rack": "a\\b"}, like_kafka=False)
    config = load_config(layout.nodes[1].properties_path)
    assert (config.like_kafka, config.broker_session_timeout_ms, config.group_initial_rebalance_delay_ms) == (False, 1_000, 0)
    assert (config.broker_rack, config.static["log.retention.ms"]) == ("a\\b", "60000")
    with pytest.raises(ClusterError, match="kafka-configs"):
        with_settings(layout, {"min.insync.replicas": "2"}, like_kafka=None)


@pytest.mark.slow
def test_running_cluster_accepts_only_the_settings_that_it_has(layout: ClusterLayout, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stored_settings, "process_state", lambda _: ProcessState.RUNNING)
    before = settings_of(layout.nodes[0])
    assert with_settings(layout, {"retention.ms": "60000"}, like_kafka=True) == layout
    with pytest.raises(ClusterError, match=r"running with another value of log\.retention\.ms"):
        with_settings(layout, {"retention.ms": "1"}, like_kafka=None)
    assert settings_of(layout.nodes[0]) == before


@pytest.mark.slow
@pytest.mark.parametrize(("text", "exit_code"), [("retention.ms", 2), ("retention.ms=soon", 1)])
def test_invalid_option_creates_no_cluster(text: str, exit_code: int, tmp_path: Path) -> None:
    done = CliRunner().invoke(cluster_group, ["up", "--set", text], env={"RAFTKAFKA_HOME": str(tmp_path)})
    assert (done.exit_code, "retention.ms" in done.output, list(tmp_path.iterdir())) == (exit_code, True, [])


@pytest.mark.slow
@pytest.mark.cluster
def test_test_cluster_takes_both_options() -> None:
    with Cluster(nodes=1, like_kafka=True, settings={"retention.ms": "60000"}) as cluster:
        cluster.create_topic("orders")
        admin = AdminClient(cluster.confluent_config())
        topic, broker = (
            admin.describe_configs([each])[each].result(TIMEOUT_S)
            for each in (ConfigResource("topic", "orders"), ConfigResource("broker", "1"))
        )
        assert (topic["retention.ms"].value, broker["broker.session.timeout.ms"].value) == ("60000", "9000")
