"""Tests the snapshot of a cluster and its advice, for every combination of faults on three nodes."""

from __future__ import annotations

import itertools
from collections.abc import Iterator

import attrs
import pytest

from raftkafka.cluster.state.advice import Step, recovery_steps, restart_steps
from raftkafka.cluster.state.nodes import NodeHealth, may_have_quorum
from raftkafka.cluster.state.partitions import PartitionState, ReplicaState
from raftkafka.cluster.state.reports import FolderFindings, NodeResponses
from raftkafka.cluster.state.snapshot import Health, MetadataAge, derive_snapshot
from raftkafka.cluster.view import NO_QUORUM, ClusterView
from tests.cluster.scenes import HEALTHY, NODE_IDS, Scene, partition

LINKS = [frozenset(pair) for pair in itertools.combinations(NODE_IDS, 2)]
CHANGED_TOPIC = FolderFindings(pending_faults=("a reassignment",), has_changed_topics=True)


def faulty_scenes() -> Iterator[Scene]:
    """Yields every combination of processes and network partitions, while the nodes still report a healthy cluster or no controller."""
    for processes in itertools.product(("running", "down", "paused"), repeat=3):
        down, paused = (frozenset(node_id for node_id in NODE_IDS if processes[node_id - 1] == state) for state in ("down", "paused"))
        for is_cut in itertools.product((False, True), repeat=3):
            cuts = frozenset(itertools.compress(LINKS, is_cut))
            if down or paused or cuts:
                yield Scene(down=down, paused=paused, cuts=cuts)
                yield Scene(down=down, paused=paused, cuts=cuts, controller=-1)


def test_healthy_cluster_is_confirmed_and_gets_no_advice() -> None:
    snapshot = HEALTHY.snapshot()
    assert (snapshot.health, snapshot.is_in_sync, snapshot.metadata_age) == (Health.HEALTHY, True, MetadataAge.CURRENT)
    assert [each.in_sync for each in snapshot.partitions] == [NODE_IDS] * 3
    assert recovery_steps(snapshot) == restart_steps(snapshot) == []


@pytest.mark.parametrize("previous", [None, HEALTHY], ids=["first snapshot", "after a healthy one"])
def test_stale_reports_never_make_good_news(previous: Scene | None) -> None:
    for scene in faulty_scenes():
        snapshot = scene.snapshot(previous and previous.snapshot())
        halted = scene.down | scene.paused
        assert snapshot.health in (Health.DEGRADED, Health.UNHEALTHY), scene
        assert not snapshot.is_in_sync, scene
        assert not halted.intersection(snapshot.ids_of(NodeHealth.UP)), scene
        for each in snapshot.partitions:
            assert not halted.intersection([each.leader_id, *each.in_sync]), scene
            if scene.controller < 0 or not may_have_quorum(scene.reports()):
                assert (each.leader_id, each.in_sync, each.state) == (-1, (), PartitionState.OFFLINE), scene
                assert each.is_under_replicated is not False, scene


def test_isolated_node_does_not_bring_its_old_isr_back_when_the_quorum_is_lost() -> None:
    isolated = HEALTHY.isolate(1).settled()
    lost = attrs.evolve(isolated.kill(2), controller=-1)
    for previous, age in ((None, MetadataAge.UNCONFIRMED), (isolated.snapshot(), MetadataAge.LAST_CONFIRMED)):
        snapshot = lost.snapshot(previous)
        assert (snapshot.metadata_age, snapshot.replication.metadata) == (age, isolated.partitions)
        assert snapshot.partitions[0].replicas == (ReplicaState.OUT_OF_SYNC, ReplicaState.OUT_OF_SYNC, ReplicaState.UNKNOWN)
        assert [node.health for node in snapshot.nodes] == [NodeHealth.ISOLATED, NodeHealth.DOWN, NodeHealth.NO_CONTROLLER]


def test_replaced_controller_of_an_external_cluster_is_not_believed() -> None:
    external = attrs.evolve(HEALTHY, is_external=True)
    replaced = external.isolate(1).settled()
    snapshot = derive_snapshot([external.reports()[0], *replaced.reports()[1:]], at_ms=0)
    assert (snapshot.quorum.leader_id, snapshot.partitions[0].in_sync) == (2, (2, 3))
    assert snapshot.nodes[0].health is NodeHealth.NO_CONTROLLER


def test_only_replica_on_the_last_running_node_is_unknown() -> None:
    (only,) = attrs.evolve(HEALTHY.kill(2, 3), partitions=(partition(0, 1, [1], replicas=[1]),)).snapshot().partitions
    assert (only.state, only.is_under_replicated) == (PartitionState.UNKNOWN, None)


def test_leader_that_does_not_respond_is_not_confirmed_although_its_replicas_are_in_sync() -> None:
    snapshot = attrs.evolve(HEALTHY, silent=frozenset({2})).snapshot()
    offline = (PartitionState.OFFLINE, -1)
    assert [(each.state, each.leader_id) for each in snapshot.partitions] == [offline, offline, (PartitionState.HEALTHY, 3)]
    assert snapshot.health is Health.UNHEALTHY
    assert snapshot.is_in_sync, "tests call `wait_until_healthy` while clients are isolated"


def test_empty_metadata_without_a_controller_does_not_prove_that_there_are_no_topics() -> None:
    assert not attrs.evolve(HEALTHY.kill(2, 3), partitions=()).snapshot().has_metadata
    assert attrs.evolve(HEALTHY, partitions=()).snapshot().health is Health.HEALTHY


def test_client_that_may_not_describe_the_quorum_believes_a_broker_with_a_session() -> None:
    view = ClusterView(fenced=dict.fromkeys(NODE_IDS, False), quorum=attrs.evolve(NO_QUORUM, is_hidden=True))
    responses = NodeResponses(accepts_connections=True, view=view, partitions=HEALTHY.partitions)
    reports = [attrs.evolve(report, responses=responses) for report in attrs.evolve(HEALTHY, is_external=True).reports()]
    assert derive_snapshot(reports, at_ms=0).health is Health.HEALTHY


def test_unchanged_partition_states_are_reused() -> None:
    first = HEALTHY.snapshot()
    assert HEALTHY.snapshot(first).replication is first.replication
    assert HEALTHY.kill(3).snapshot(first).replication is not first.replication


def after(scene: Scene, step: Step) -> Scene:
    """Returns the effect of a command, and fails where the real command would."""
    findings = scene.findings
    if step.target == "heal":
        if not step.skips_topics:
            assert not (findings.has_changed_topics and scene.down | scene.paused), "a topic may need every node"
            findings = attrs.evolve(findings, pending_faults=(), has_changed_topics=False)
        return attrs.evolve(scene, cuts=frozenset(), findings=findings)
    if step.target == "resume":
        assert step.node_id in scene.paused
        return attrs.evolve(scene, paused=scene.paused - {step.node_id})
    if step.target == "kill":
        assert step.node_id is not None and step.node_id in findings.deleted_logs
        return attrs.evolve(scene.kill(step.node_id), findings=attrs.evolve(findings, deleted_logs={}))
    assert not (scene.cuts or scene.paused or findings.deleted_logs), "the nodes would not become ready"
    assert step.target == "cluster" or (step.target == "start" and step.node_id in scene.down)
    return attrs.evolve(scene, down=frozenset() if step.target == "cluster" else scene.down - {step.node_id})


@pytest.mark.parametrize(
    "findings",
    [FolderFindings(), FolderFindings(pending_faults=("a fault",)), CHANGED_TOPIC, FolderFindings(deleted_logs={3: "a log was deleted"})],
    ids=["only nodes", "pending fault", "changed topic", "deleted log"],
)
def test_advice_removes_every_combination_of_faults(findings: FolderFindings) -> None:
    for faulty in (HEALTHY, *faulty_scenes()):
        if not faulty.down.intersection(findings.deleted_logs):
            scene = attrs.evolve(faulty, findings=findings)
            for step in recovery_steps(scene.snapshot()):
                scene = after(scene, step)
            assert attrs.evolve(scene, controller=1) == HEALTHY, faulty


def test_node_that_cannot_start_is_not_started_but_the_others_are() -> None:
    scene = attrs.evolve(HEALTHY.kill(1, 2, 3), findings=FolderFindings(start_errors={2: "it has forgotten its votes"}))
    assert recovery_steps(scene.snapshot()) == [Step("start", 1), Step("start", 3)]


def test_topic_is_not_restored_while_a_node_cannot_start() -> None:
    scene = attrs.evolve(HEALTHY.kill(1, 2), findings=attrs.evolve(CHANGED_TOPIC, start_errors={2: "it has forgotten its votes"}))
    assert recovery_steps(scene.snapshot()) == [Step("start", 1)]


def test_one_command_is_advised_if_the_intact_voters_are_too_few() -> None:
    def steps(findings: FolderFindings) -> list[Step]:
        snapshot = attrs.evolve(HEALTHY.kill(1, 2), findings=findings).snapshot()
        return [*recovery_steps(snapshot), *restart_steps(snapshot)]

    assert steps(FolderFindings(rejoining=(1, 2))) == [Step("cluster")]
    assert steps(FolderFindings(rejoining=(1, 2), needs_consent=True)) == [Step("recover-quorum")]
    assert steps(FolderFindings(rejoining=(1, 2), needs_consent=True, has_readable_metadata=False)) == []


def test_node_with_an_offline_log_is_restarted_after_the_other_nodes_have_returned() -> None:
    scene = attrs.evolve(HEALTHY.kill(3).settled(), partitions=(attrs.evolve(partition(0, 1, [1]), offline=(2, 3)),))
    assert recovery_steps(scene.snapshot()) == [Step("start", 3), Step("stop", 2), Step("start", 2)]


def test_restart_is_the_last_resort_without_a_known_cause() -> None:
    snapshot = attrs.evolve(HEALTHY, controller=-1).snapshot()
    assert (recovery_steps(snapshot), restart_steps(snapshot)) == ([], [Step("cluster-down"), Step("cluster")])
