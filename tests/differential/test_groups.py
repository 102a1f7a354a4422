"""Random sequences of group requests get the same responses from raftkafka as from Apache Kafka."""

from __future__ import annotations

import pytest

from raftkafka.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from raftkafka.protocol.messages.leave_group import LeaveGroupRequest, MemberIdentity
from tests.differential.group_sequence import PACED, STABLE, TIMEOUT_MS, GroupSequence
from tests.differential.pair import sequence
from tests.differential.share_group_sequence import ShareGroupSequence

pytestmark = [pytest.mark.java, pytest.mark.long, pytest.mark.cluster]

Ports = tuple[int, int]
SEEDS = range(6)
STEPS = 120


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("protocols", ["classic", "consumer", "mixed"])
def test_group_requests(ports: Ports, protocols: str, seed: int) -> None:
    with sequence(ports, seed) as pair:
        group = GroupSequence(pair, classic=protocols != "consumer", consumer=protocols != "classic")
        for _ in range(STEPS):
            group.step()


@pytest.mark.parametrize("seed", SEEDS)
def test_share_group_requests(ports: Ports, seed: int) -> None:
    with sequence(ports, seed) as pair:
        group = ShareGroupSequence(pair)
        for _ in range(STEPS // 2):
            group.step()
        group.leave_all()
        for _ in range(10):
            pair.random.choice([group.alter_offsets, group.describe_offsets, group.describe_offsets, group.delete_offsets])()


@pytest.mark.parametrize("share_group_first", [True, False])
def test_requests_for_a_group_of_another_type(ports: Ports, share_group_first: bool) -> None:
    with sequence(ports, seed=0) as pair:
        shares = ShareGroupSequence(pair)
        others = GroupSequence(pair, classic=False, group_id=shares.group_id)
        if share_group_first:
            shares.heartbeat(is_valid=True)
            for _ in range(STEPS // 2):
                others.step()
        else:
            while not others.members:
                others.step()
            for _ in range(10):
                shares.step()
            shares.alter_offsets()


@pytest.mark.parametrize("by_name", [None, [], ["missing"]])
@pytest.mark.parametrize("regex", ["nothing-.*", "{topic}.*", "(", ""])
def test_regular_expression_changes_the_group_epoch_only_when_it_is_resolved(ports: Ports, regex: str, by_name: list[str] | None) -> None:
    """Kafka resolves an expression in the background, so this sequence is fixed and waits for the result."""
    with sequence(ports, seed=0) as pair:
        topic, group_id = pair.name("orders"), pair.name("group")
        pair.create_topic(topic, 2)

        def heartbeat(member_id: str, epoch: int, expression: str | None) -> int:
            request = ConsumerGroupHeartbeatRequest(
                group_id=group_id,
                member_id=member_id,
                member_epoch=epoch,
                rebalance_timeout_ms=TIMEOUT_MS,
                subscribed_topic_names=by_name,
                subscribed_topic_regex=expression,
                server_assignor="range",
                topic_partitions=[],
            )
            return int(pair.send(request, 1, ignore=PACED).member_epoch)

        expression, describe = regex.format(topic=topic), ConsumerGroupDescribeRequest(group_ids=[group_id])
        epoch = heartbeat("a", 0, expression)
        if topic in expression:
            pair.wait(describe, 1, retry=lambda response: response.groups[0].group_epoch == epoch)
            epoch = heartbeat("a", epoch, None)
            heartbeat("b", 0, expression)
        pair.send(describe, 1)
        heartbeat("a", epoch, "")
        pair.send(describe, 1)


@pytest.mark.parametrize("regex", ["nothing-.*", None])
def test_upgrade_by_a_member_without_topics_keeps_an_outdated_assignment(ports: Ports, regex: str | None) -> None:
    """A classic member has just left, and its partitions stay unassigned in both brokers."""
    with sequence(ports, seed=1) as pair:
        group = GroupSequence(pair)
        _, stays, leaves = group.classic
        for client in (stays, leaves):
            group.join_classic_group(client, group.join_request(client, member_id=""), 9, replaces=False)
            group.observe()
        group.complete_rebalance()
        pair.send(LeaveGroupRequest(group_id=group.group_id, members=[MemberIdentity(group_instance_id=leaves.instance_id)]), 5)
        request = ConsumerGroupHeartbeatRequest(
            group_id=group.group_id,
            member_id="~a",
            member_epoch=0,
            rebalance_timeout_ms=TIMEOUT_MS,
            subscribed_topic_names=[],
            subscribed_topic_regex=regex,
            server_assignor="range",
            topic_partitions=[],
        )
        pair.send(request, 1, ignore=PACED)
        group.joined(stays, pair.send(group.join_request(stays, member_id=stays.member_id), 9))
        group.observe()
        assigned = group.members[stays.member_id].target_assignment.topic_partitions
        assert (group.group.group_state, assigned[0].partitions) == (STABLE, [0, 2])
