"""Share groups with `read_committed` and `read_uncommitted`, and a transactional producer."""

from __future__ import annotations

from raftkafka.base.ids import NO_TOPIC_ID
from raftkafka.config.topic import LogConfig
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.share.log import ReadBatches
from raftkafka.storage.record_batch import ControlType
from tests.broker.test_transactions import Client
from tests.executed_lines import executed_lines
from tests.share.test_one_node import ACCEPT, Member, configure
from tests.storage.log_world import LogWorld


def member_of(client: Client, group: str, **configs: str) -> Member:
    """Returns a member of a new share group that starts at the earliest offset."""
    client.cluster.request(FindCoordinatorRequest(coordinator_keys=[group]), FindCoordinatorResponse, version=4)
    topic_id = client.cluster.node.components.services.image.topics.by_name["orders"].topic_id
    configure(client.cluster, group, share_auto_offset_reset="earliest", **configs)
    member = Member(client.cluster, topic_id, f"of-{group}", group=group)
    assert member.join("orders") == [0]
    return member


def test_read_committed_hides_aborted_and_open_transactions() -> None:
    client = Client(has_own_epoch=True, share_coordinator_state_topic_num_partitions="1")
    committed = member_of(client, "careful", share_isolation_level="read_committed")
    uncommitted = member_of(client, "hasty")
    assert client.send() == 0  # offset 0, aborted at 1
    assert uncommitted.acquired(wait_ms=1_000) == [(0, 0, 1)]
    assert committed.acquired(wait_ms=1_000) == []
    assert client.end(commits=False) == 0
    assert client.send() == 0  # offset 2, committed at 3
    assert committed.acquired(wait_ms=1_000) == []
    assert client.end() == 0
    assert committed.acquired(wait_ms=1_000) == [(2, 2, 1)]
    assert uncommitted.acquired((0, 0, ACCEPT), wait_ms=1_000) == [(2, 2, 1)]


def test_deleting_a_topic_removes_its_share_counters() -> None:
    client = Client(has_own_epoch=True, share_coordinator_state_topic_num_partitions="1")
    member = member_of(client, "hasty")
    assert client.send() == 0
    assert member.acquired(wait_ms=1_000) == [(0, 0, 1)]
    client.cluster.request(DeleteTopicsRequest(topic_names=["orders"], timeout_ms=1_000), DeleteTopicsResponse, version=5)
    assert client.cluster.node.components.services.share.leader.counts.fetches == {(NO_TOPIC_ID, 0): 1}


def lines_to_hide_aborted(*, read: int, unread: int) -> int:
    """Reads `read` transactions of one producer, every second one aborted, from a log in which `unread` more follow."""
    world = LogWorld(LogConfig())
    for number in range(read + unread):
        world.append(b"job", producer_id=7, producer_epoch=0, base_sequence=number, is_transactional=True)
        world.end_transaction(ControlType.ABORT if number % 2 else ControlType.COMMIT, producer_id=7)
    (data,) = world.log.read(0, max_bytes=1 << 20, end_offset=2 * read).records
    visible = [batch.first_offset for batch in ReadBatches(data, world.log.aborted_transactions).batches if not batch.is_hidden]
    assert visible == list(range(0, 2 * read, 4))
    return executed_lines(lambda: ReadBatches(data, world.log.aborted_transactions))


def test_hiding_aborted_records_is_linear_in_the_batches_read() -> None:
    few = lines_to_hide_aborted(read=40, unread=0)
    assert lines_to_hide_aborted(read=400, unread=0) < 11 * few
    assert lines_to_hide_aborted(read=40, unread=400) < 1.3 * few
