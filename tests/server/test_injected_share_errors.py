"""An injected error of a share request belongs to a partition, and leaves the session and the locks as the real failure would."""

from __future__ import annotations

from pathlib import Path

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.share_fetch import ShareFetchRequest, ShareFetchResponse
from raftkafka.server.fault_injection import FaultInjectingNode, FaultRule
from tests.broker.one_node import OneNode
from tests.share.test_one_node import ACCEPT, Member, configure, write

NOT_LEADER = ErrorCode.NOT_LEADER_OR_FOLLOWER
STORAGE = ErrorCode.KAFKA_STORAGE_ERROR
UNAVAILABLE = ErrorCode.COORDINATOR_NOT_AVAILABLE
ACCEPT_FIRST = (0, 0, ACCEPT)


@pytest.fixture
def member(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Member:
    """A member that has acquired the record at offset 0."""
    monkeypatch.chdir(tmp_path)
    node = OneNode(share_coordinator_state_topic_num_partitions="2")
    node.request(FindCoordinatorRequest(coordinator_keys=["workers"]), FindCoordinatorResponse, version=4)
    member = Member(node, node.create_topic("jobs"), "a")
    configure(node, "workers", share_auto_offset_reset="earliest")
    member.join("jobs")
    write(node, "jobs", [b"first"])
    assert member.acquired() == [(0, 0, 1)]
    return member


def inject_once(member: Member, api_key: int, error: ErrorCode) -> None:
    wrapper = FaultInjectingNode(member.node.node)
    wrapper.components = member.node.node.components
    wrapper.rules[1] = FaultRule(api_key=api_key, error=error, times=1, tally="tally")
    member.node.node = wrapper


def errors_of(response: ShareFetchResponse) -> list[tuple[int, int]]:
    """Returns the errors of the fetch and of the acknowledgements, for each partition."""
    assert response.error_code == ErrorCode.NONE
    return [(each.error_code, each.acknowledge_error_code) for topic in response.responses for each in topic.partitions]


@pytest.mark.parametrize(
    ("error", "errors", "acquired_next"),
    [(NOT_LEADER, (NOT_LEADER, NOT_LEADER), [(0, 0, 2), (1, 1, 1)]), (STORAGE, (STORAGE, 0), [(1, 1, 1)])],
)
def test_failed_fetch_locks_no_records_and_keeps_the_session(member: Member, error: ErrorCode, errors: tuple, acquired_next: list) -> None:
    write(member.node, "jobs", [b"second"])
    inject_once(member, ApiKey.SHARE_FETCH, error)
    assert errors_of(member.fetch(ACCEPT_FIRST)) == [errors]
    assert member.acquired() == acquired_next


def test_error_reaches_a_partition_that_only_the_session_lists(member: Member) -> None:
    inject_once(member, ApiKey.SHARE_FETCH, NOT_LEADER)
    request = ShareFetchRequest(group_id="workers", member_id="a", share_session_epoch=member.session_epoch, max_records=1)
    response = member.node.request(request, ShareFetchResponse, version=2, connection=member.connection)
    assert errors_of(response) == [(NOT_LEADER, 0)]
    assert response.responses[0].partitions[0].current_leader.leader_id == -1


def test_error_of_the_share_coordinator_waits_for_a_fetch_with_acknowledgements(member: Member) -> None:
    inject_once(member, ApiKey.SHARE_FETCH, UNAVAILABLE)
    assert errors_of(member.fetch()) == []
    assert errors_of(member.fetch(ACCEPT_FIRST)) == [(0, UNAVAILABLE)]


def test_acknowledgement_can_be_retried_after_a_failed_write(member: Member) -> None:
    inject_once(member, ApiKey.SHARE_ACKNOWLEDGE, UNAVAILABLE)
    assert member.acknowledge(ACCEPT_FIRST) == UNAVAILABLE
    assert member.acknowledge(ACCEPT_FIRST) == ErrorCode.NONE


@pytest.mark.parametrize("error", [NOT_LEADER, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION])
def test_record_is_redelivered_at_once_after_an_error_of_a_former_leader(member: Member, error: ErrorCode) -> None:
    inject_once(member, ApiKey.SHARE_ACKNOWLEDGE, error)
    assert member.acknowledge(ACCEPT_FIRST) == error
    assert member.acquired() == [(0, 0, 2)]


def test_error_of_a_partition_does_not_hide_a_wrong_session_epoch(member: Member) -> None:
    inject_once(member, ApiKey.SHARE_FETCH, NOT_LEADER)
    member.session_epoch += 1
    response = member.fetch()
    assert (response.error_code, response.responses) == (ErrorCode.INVALID_SHARE_SESSION_EPOCH, [])


def test_any_other_error_rejects_the_whole_request(member: Member) -> None:
    inject_once(member, ApiKey.SHARE_FETCH, ErrorCode.GROUP_AUTHORIZATION_FAILED)
    assert member.fetch(ACCEPT_FIRST).error_code == ErrorCode.GROUP_AUTHORIZATION_FAILED
    assert member.acknowledge(ACCEPT_FIRST) == ErrorCode.NONE
