"""Tests that a fault names the roles of its node, and that a short plan gives a node of another cluster the same ones."""

from __future__ import annotations

import attrs
import pytest

from jepsen_like.application.short_plans import plan_text, planned_faults
from raftkafka.cluster.faults.plans import parse_plan
from raftkafka.cluster.faults.role_placement import Placement, RoleAssignment
from raftkafka.cluster.faults.roles import NodeRoles, Role
from raftkafka.cluster.view import NO_QUORUM, ClusterView, PartitionView
from raftkafka.faults.kinds import InvalidFault, Runtime
from raftkafka.faults.parser import parse_fault
from tests.jepsen_like.application.test_short_plans import record

TOPICS = ("__consumer_offsets", "in", "out")


def placement(leaders: list[int], *, controller: int, group: str = "a #b") -> Placement:
    partitions = tuple(
        PartitionView(topic=topic, partition=0, leader_id=leader, replicas=(1, 2, 3), isr=(1, 2, 3))
        for topic, leader in zip(TOPICS, leaders, strict=True)
    )
    view = ClusterView(fenced=dict.fromkeys((1, 2, 3), False), quorum=attrs.evolve(NO_QUORUM, leader_id=controller), partitions=partitions)
    return Placement(view, [Role("group-coordinator", group)])


ORIGINAL = placement([2, 2, 3], controller=2).node_roles()


def test_fault_names_every_role_of_its_node() -> None:
    text = record("pause leader:in:0", 10, nodes=(2,), cluster_roles=ORIGINAL).text_with_roles
    assert text.endswith("node 2 was coordinator of group 'a #b', leader of in-0, active controller")


def test_short_plan_has_the_roles_and_the_node_that_got_the_request() -> None:
    faults = planned_faults([record("kill-undetected all api=OffsetCommit", 10, nodes=(2,), cluster_roles=ORIGINAL)], [])
    [step] = parse_plan(plan_text(faults), runtime=Runtime.APPLICATION)
    assert (step.trial.roles, step.fault.target) == ((ORIGINAL[1],), "n2")


@pytest.mark.parametrize("wanted", ORIGINAL)
@pytest.mark.parametrize("controller", [1, 2, 3])
@pytest.mark.parametrize("leaders", [[1, 1, 1], [3, 1, 2], [2, 2, 3]])
def test_target_gets_exactly_its_roles_in_any_cluster(wanted: NodeRoles, controller: int, leaders: list[int]) -> None:
    assignment = RoleAssignment([wanted], placement(leaders, controller=controller))
    new_leaders = [assignment.replicas.get((topic, 0), [leader])[0] for topic, leader in zip(TOPICS, leaders, strict=True)]
    [target] = assignment.renumbered(parse_fault(f"pause n{wanted.node_id}")).named_nodes
    assert NodeRoles(target, wanted.roles) in placement(new_leaders, controller=controller).node_roles()


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("roles n1", "must come between"),
        ("trial\n0 ms +1 kill n2\nroles n1", "must come between"),
        ("trial\nroles", "not a node with its roles"),
        ("trial\nroles n1 leader:in", "not a node with its roles"),
        ("trial\nroles n1 controller\nroles n2 controller", "repeats a node or a role"),
    ],
)
def test_invalid_roles_are_rejected(text: str, message: str) -> None:
    with pytest.raises(InvalidFault, match=message):
        parse_plan(f"{text}\n0 ms +1 kill n1", runtime=Runtime.APPLICATION)
